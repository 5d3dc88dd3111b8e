/** One pod's life as a sequence diagram. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Actor, Cause, PodLife, PodSummary, ProcessView, Stage, Step } from '../src/protocol.ts';
import { ActionButton, deletePodAction, DeployButton } from './actions.tsx';
import { listOf, useFetched, type Cluster } from './cluster.ts';
import { usePage } from './context.ts';
import { formatClock, formatOffset, formatPreciseClock, percent } from './format.ts';
import { StateBadge, StateIcon } from './state-badge.tsx';

const LISTED_MAX = 40;

/** The writers come first, so that every write flows from left to right. */
const actors: readonly Actor[] = ['client', 'controller', 'scheduler', 'kubelet'];
const [API_LANE, STORE_LANE, LANES] = [actors.length, actors.length + 1, actors.length + 2];
const stages: readonly Stage[] = ['created', 'bound', 'started', 'ready', 'endpoints'];

const between = (from: number, to: number) => ({
  left: percent((from + 0.5) / LANES),
  width: percent((to - from) / LANES),
});

const describe = ({ reason, message }: Cause): string => [reason, message].filter(Boolean).join(': ');

function StepRow({ step, zeroMs }: { readonly step: Step; readonly zeroMs: number }): JSX.Element {
  const { t } = usePage();
  const { kind, atMs, approximate, author, verb, object, revision, detail, changes, omitted } = step;
  const request = t.request(verb, object.kind);
  const subject = detail ?? (object.kind === 'Pod' && kind !== 'requested' ? undefined : object.name);
  return (
    <li class={`step ${kind} ${object.kind === 'Event' ? 'minor' : ''}`} data-step={kind}>
      <details>
        <summary>
          <time>
            {approximate === true && '≈'}
            {formatOffset(atMs - zeroMs)}
          </time>
          <span class="lanes">
            {author !== undefined && (
              <span class={`arrow ${author.actor}`} style={between(actors.indexOf(author.actor), API_LANE)}>
                <span>{request}</span>
              </span>
            )}
            <span class="arrow to-store" style={between(API_LANE, STORE_LANE)}>
              <span>
                <i>{t.stored}, </i>
                {t.revision(revision)}
              </span>
            </span>
          </span>
          <span class="step-text">
            <strong>{t.steps[kind]}</strong>
            <small class="detail">
              {author === undefined ? t.unknownAuthor : t.by(author.name)}
              {subject !== undefined && ` · ${subject}`}
            </small>
          </span>
        </summary>
        <div class="diff">
          <p>
            <time>{approximate === true ? formatClock(atMs) : formatPreciseClock(atMs)}</time> {request} {object.name}
          </p>
          {changes.map(({ path, before, after }, i) => (
            <div key={i}>
              {before !== undefined && <del>{`− ${path}: ${before}`}</del>}
              {after !== undefined && <ins>{`+ ${path}: ${after}`}</ins>}
            </div>
          ))}
          {changes.length === 0 && <p>{t.noChanges}</p>}
          {omitted > 0 && <p>{t.omitted(omitted)}</p>}
        </div>
      </details>
    </li>
  );
}

function Sequence({ steps }: { readonly steps: readonly Step[] }): JSX.Element {
  const { t } = usePage();
  const zeroMs = steps[0]?.atMs ?? 0;
  return (
    <div class="sequence">
      <div class="lane-heads" aria-hidden="true">
        <time>{steps.length > 0 && formatClock(zeroMs)}</time>
        <span class="lanes">
          {actors.map((each) => (
            <b key={each} class={each}>
              {t.actors[each]}
            </b>
          ))}
          <b>{t.apiServer}</b>
          <b>{t.store}</b>
        </span>
      </div>
      <ol>
        {steps.map((step) => (
          <StepRow key={`${step.revision} ${step.kind}`} step={step} zeroMs={zeroMs} />
        ))}
      </ol>
    </div>
  );
}

/** The process that must act next, if it is not running. */
function blockerOf(
  { waiting }: PodLife,
  pod: PodSummary | undefined,
  processes: readonly ProcessView[],
): ProcessView | undefined {
  if (waiting === undefined) return undefined;
  const needed = processes.filter(({ role, node }) =>
    waiting.stage === 'bound' ? role === 'scheduler' : role !== 'kube-proxy' && node === pod?.node,
  );
  return needed.find(({ state }) => state !== 'running');
}

function Life({
  life,
  uid,
  cluster,
}: {
  readonly life: PodLife;
  readonly uid: string;
  readonly cluster: Cluster;
}): JSX.Element {
  const { t, select } = usePage();
  const { namespace, name, deleted, fromStart, steps, reached, waiting, failure } = life;
  const found = cluster.objects.get(uid);
  const pod = found?.kind === 'Pod' ? found : undefined;
  const blocker = blockerOf(life, pod, cluster.controlPlane.processes);
  const isStuck = waiting?.reason !== undefined || blocker !== undefined;
  const sequence = useMemo(() => <Sequence steps={steps} />, [steps]);
  return (
    <section class="card life">
      <header>
        <h2>{name}</h2>
        <small>{namespace}</small>
        {pod !== undefined && <StateBadge state={pod.state} text={t.podStates[pod.state]} />}
        {pod !== undefined && <code>{`${pod.readyContainers} ${pod.status}`}</code>}
        {!deleted && (
          <div class="actions">
            <button type="button" onClick={() => select({ uid })}>
              {t.details}
            </button>
            <ActionButton label={t.deletePod} action={deletePodAction(life, cluster.example)} tone="danger" />
          </div>
        )}
      </header>
      {deleted ? (
        <p class="notice">{t.podDeleted}</p>
      ) : (
        <ol class="stages">
          {stages.map((stage) => {
            const isNext = stage === waiting?.stage;
            const state = reached.includes(stage) ? 'ready' : !isNext ? 'pending' : isStuck ? 'failing' : 'starting';
            return (
              <li key={stage}>
                <StateBadge state={state} text={t.stages[stage]} />
              </li>
            );
          })}
        </ol>
      )}
      {waiting !== undefined && (
        <p class={`notice waiting ${isStuck ? 'failing' : ''}`}>
          <strong>
            {isStuck ? `${t.stoppedAt}. ${t.waitingFor[waiting.stage]}.` : `${t.waitingFor[waiting.stage]}…`}
          </strong>
          {blocker !== undefined && <span>{t.blockedBy(blocker.name, t.processStates[blocker.state])}</span>}
          {waiting.reason !== undefined && <span>{describe(waiting)}</span>}
        </p>
      )}
      {failure !== undefined && (
        <p class="notice failed">
          <strong>{t.podFailed}</strong>
          <span>{describe(failure)}</span>
        </p>
      )}
      <p class="hint">{t.podHint}</p>
      {!fromStart && <p class="notice">{t.notFromStart}</p>}
      {sequence}
    </section>
  );
}

export function PodView({
  cluster,
  uid,
}: {
  readonly cluster: Cluster;
  readonly uid: string | undefined;
}): JSX.Element {
  const { t, showPod } = usePage();
  const { objects, example, version } = cluster;
  const [filter, setFilter] = useState('');
  const pods = useMemo(() => listOf(objects, 'Pod').toSorted((a, b) => b.createdMs - a.createdMs), [objects]);
  const { value: life, error } = useFetched<PodLife>(uid === undefined ? undefined : `pods/${uid}/life`, version);
  const newest = pods[0]?.uid;
  useEffect(() => {
    if (uid === undefined && newest !== undefined) location.replace(`#/pod/${newest}`);
  }, [uid, newest]);
  const list = useMemo(() => {
    const matching = pods.filter(({ namespace, name }) => `${namespace}/${name}`.includes(filter.trim()));
    return (
      <ul>
        {matching.slice(0, LISTED_MAX).map((each) => (
          <li key={each.uid}>
            <button
              type="button"
              aria-current={each.uid === uid}
              title={t.podStates[each.state]}
              onClick={() => showPod(each.uid)}
            >
              <StateIcon state={each.state} />
              <span>
                {each.name}
                <small>{each.namespace}</small>
              </span>
            </button>
          </li>
        ))}
        {matching.length > LISTED_MAX && <li class="hint">… {t.pods(matching.length)}</li>}
      </ul>
    );
  }, [pods, filter, uid, t, showPod]);
  if (pods.length === 0 && life === undefined)
    return (
      <div class="card empty">
        <p>{t.noPods}</p>
        <DeployButton example={example} />
      </div>
    );
  return (
    <div class="pod-view from-api">
      <nav class="card pod-list" aria-label={t.podList}>
        <h2>{t.podList}</h2>
        <input
          type="search"
          aria-label={t.podFilter}
          placeholder={t.podFilter}
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        {list}
      </nav>
      {life !== undefined && uid !== undefined && <Life life={life} uid={uid} cluster={cluster} />}
      {life === undefined && error !== undefined && <p class="card empty">{t.podDeleted}</p>}
    </div>
  );
}
