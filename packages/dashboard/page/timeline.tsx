/** The store's members and the probe writes on one time axis, to scale. */
import type { JSX } from 'preact';
import type { Incident, Interval, Milestone, Timeline } from '../src/protocol.ts';
import { usePage } from './context.ts';
import { formatClock, formatDuration, formatOffset, percent } from './format.ts';
import type { Messages } from './messages-en.ts';
import { StateBadge, StateIcon } from './state-badge.tsx';

const TICKS_MAX = 7;
/** Markers that are closer than this share of the width are drawn on separate rows. */
const MARKER_SPACING = 0.028;
/** A span narrower than this share of the width has no room for its label. */
const LABEL_WIDTH_MIN = 0.09;

function ticksOf({ fromMs, toMs }: Interval, zeroMs: number): number[] {
  const rough = (toMs - fromMs) / TICKS_MAX;
  const step =
    [1, 2, 5, 10].map((each) => each * 10 ** Math.floor(Math.log10(rough))).find((each) => each >= rough) ?? rough;
  const first = Math.ceil((fromMs - zeroMs) / step);
  return Array.from({ length: Math.floor((toMs - zeroMs) / step) - first + 1 }, (_, i) => (first + i) * step);
}

/** The times from a leader's failure to its successor's election, unless the quorum was lost in between. */
function electionsOf(milestones: readonly Milestone[]): Interval[] {
  const relevant = milestones.filter((each) =>
    each.kind === 'failed' ? each.wasLeader : ['elected', 'quorumLost'].includes(each.kind),
  );
  return relevant.flatMap(({ kind, atMs }, i) => {
    const next = relevant[i + 1];
    return kind === 'failed' && next?.kind === 'elected' ? [{ fromMs: atMs, toMs: next.atMs }] : [];
  });
}

interface ChartProps {
  readonly timeline: Timeline;
  /** The time that the axis calls 0. */
  readonly zeroMs: number;
  readonly zeroLabel?: string;
  readonly milestones?: readonly Milestone[];
  readonly gaps?: readonly Interval[];
}

export function TimelineChart({
  timeline,
  zeroMs,
  zeroLabel = '0',
  milestones = [],
  gaps = [],
}: ChartProps): JSX.Element {
  const { t } = usePage();
  const shareOf = (ms: number): number => Math.max(0, ms - timeline.fromMs) / (timeline.toMs - timeline.fromMs);
  const widthOf = ({ fromMs, toMs }: Interval): number => shareOf(toMs) - shareOf(fromMs);
  const place = (span: Interval) => ({ left: percent(shareOf(span.fromMs)), width: percent(widthOf(span)) });
  const elections = electionsOf(milestones);
  const rowEnds: number[] = [];
  const markers = milestones.map(({ atMs, kind }) => {
    const share = shareOf(atMs);
    const free = rowEnds.findIndex((end) => share - end > MARKER_SPACING);
    const row = free === -1 ? rowEnds.length : free;
    rowEnds[row] = share;
    return { kind, share, row };
  });
  const acknowledged = timeline.writes
    .filter((each) => each.acknowledged)
    .map(({ toMs }) => `M${(1000 * shareOf(toMs)).toFixed(1)} 2v6`);
  return (
    <div class="timeline" style={{ '--marker-rows': rowEnds.length }}>
      <div class="markers" aria-hidden="true">
        {elections.map((span) => (
          <span key={span.fromMs} class="election-span" style={place(span)}>
            {(elections.length === 1 || widthOf(span) > LABEL_WIDTH_MIN / 2) && <b>{t.election}</b>}
          </span>
        ))}
        {markers.map(({ kind, share, row }, i) => (
          <span key={i} class={`marker ${kind}`} style={{ left: percent(share), '--row': row }}>
            <b>{i + 1}</b>
          </span>
        ))}
      </div>
      {timeline.members.map(({ name, spans }) => (
        <div class="lane" key={name}>
          <span class="lane-name">{name}</span>
          <div class="track">
            {spans.map((span, i) => {
              const label = span.state === 'leader' ? t.leaderOfTerm(span.term) : t.memberStates[span.state];
              return (
                <span key={i} class={`span ${span.state}`} style={place(span)} title={label}>
                  {widthOf(span) > LABEL_WIDTH_MIN / 4 && <StateIcon state={span.state} />}
                  {widthOf(span) > LABEL_WIDTH_MIN && label}
                </span>
              );
            })}
          </div>
        </div>
      ))}
      <div class="lane">
        <span class="lane-name">{t.writes}</span>
        <div class="track writes">
          {timeline.writes
            .filter((each) => !each.acknowledged)
            .map((span) => (
              <span key={span.fromMs} class="span down" style={place(span)} title={t.legendFailed}>
                {widthOf(span) > LABEL_WIDTH_MIN && t.legendFailed}
              </span>
            ))}
          <svg viewBox="0 0 1000 10" preserveAspectRatio="none" aria-hidden="true">
            <path d={acknowledged.join('')} />
          </svg>
          {gaps.map((gap) => (
            <span key={gap.fromMs} class="gap-label" style={place(gap)}>
              {widthOf(gap) > LABEL_WIDTH_MIN / 2 && <b>{formatDuration(gap.toMs - gap.fromMs)}</b>}
            </span>
          ))}
        </div>
      </div>
      <div class="axis" aria-hidden="true">
        {ticksOf(timeline, zeroMs).map((offset) => (
          <span key={offset} style={{ left: percent(shareOf(zeroMs + offset)) }}>
            {offset === 0 ? zeroLabel : formatOffset(offset)}
          </span>
        ))}
      </div>
    </div>
  );
}

function titleOf({ milestones }: Incident, t: Messages): string {
  const memberOf = (kind: Milestone['kind']): string | undefined => {
    const found = milestones.findLast((each) => each.kind === kind);
    return found !== undefined && 'member' in found ? found.member : undefined;
  };
  const quorum = milestones.findLast(({ kind }) => kind.startsWith('quorum'))?.kind;
  if (quorum !== undefined) return quorum === 'quorumLost' ? t.incidentQuorum : t.incidentQuorumRestored;
  const [failed, elected, returned] = [memberOf('failed'), memberOf('elected'), memberOf('caughtUp')];
  if (elected !== undefined)
    return failed === undefined || failed === elected
      ? t.incidentElected(elected)
      : t.incidentFailover(failed, elected);
  if (failed !== undefined) return t.incidentFailed(failed);
  return returned === undefined ? t.incidentElection : t.incidentReturned(returned);
}

export function IncidentCard({ incident }: { readonly incident: Incident }): JSX.Element {
  const { t } = usePage();
  const { startMs, timeline, milestones, gaps, durability } = incident;
  return (
    <section class="card incident" data-ongoing={incident.ongoing}>
      <header>
        <h2>{titleOf(incident, t)}</h2>
        <time>{formatClock(startMs)}</time>
        <span class="results">
          {gaps.map(({ fromMs, toMs, ongoing }) => (
            <StateBadge
              key={fromMs}
              state={ongoing ? 'failing' : 'paused'}
              text={(ongoing ? t.gapOngoing : t.gap)(formatDuration(toMs - fromMs))}
            />
          ))}
          <StateBadge state={durability.lost === 0 ? 'ready' : 'failing'} text={t.durability(durability)} />
        </span>
      </header>
      <TimelineChart timeline={timeline} zeroMs={startMs} milestones={milestones} gaps={gaps} />
      <ol class="milestones">
        {milestones.map((each, i) => (
          <li key={i} class={each.kind}>
            <b>{i + 1}</b>
            <span>
              {t.milestone(each)} {each.atMs !== startMs && <time>{formatOffset(each.atMs - startMs)}</time>}
            </span>
          </li>
        ))}
        <li class="tick-legend">{t.legendWrite}</li>
      </ol>
    </section>
  );
}
