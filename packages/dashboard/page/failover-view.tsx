import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { StoreActions } from './actions.tsx';
import type { Cluster } from './cluster.ts';
import { usePage } from './context.ts';
import { StateBadge } from './state-badge.tsx';
import { IncidentCard, TimelineChart } from './timeline.tsx';
import type { Incident } from '../src/protocol.ts';

export function LastMinute({
  cluster,
  children,
}: {
  readonly cluster: Cluster;
  readonly children?: JSX.Element;
}): JSX.Element {
  const { t } = usePage();
  const { recent, controlPlane } = cluster;
  const { durability } = controlPlane;
  return (
    <section class="card">
      <header>
        <h2>{t.lastMinute}</h2>
        <StateBadge state={durability.lost === 0 ? 'ready' : 'failing'} text={t.durability(durability)} />
        {children}
      </header>
      <p class="hint">{t.failoverHint}</p>
      <TimelineChart timeline={recent} zeroMs={recent.toMs} zeroLabel={t.now} />
    </section>
  );
}

/** An incident that has ended does not change, so it is rendered once. */
export function MemoizedIncident({ incident }: { readonly incident: Incident }): JSX.Element {
  return useMemo(() => <IncidentCard incident={incident} />, [incident]);
}

export function FailoverView({ cluster }: { readonly cluster: Cluster }): JSX.Element {
  const { t } = usePage();
  return (
    <>
      <LastMinute cluster={cluster}>
        <StoreActions view={cluster.controlPlane} />
      </LastMinute>
      {cluster.incidents.length === 0 && <p class="empty">{t.noIncidents}</p>}
      {cluster.incidents.map((each) => (
        <MemoizedIncident key={each.id} incident={each} />
      ))}
    </>
  );
}
