/** Desired and actual state of the workloads, and the path of traffic to them. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type {
  EndpointSliceSummary,
  IngressRoute,
  IngressSummary,
  PodSummary,
  ServiceSummary,
  Summary,
  WorkloadSummary,
} from '../src/protocol.ts';
import { ExampleActions } from './actions.tsx';
import { listOf, type Cluster, type Objects } from './cluster.ts';
import { usePage } from './context.ts';
import { formatCount } from './format.ts';
import { PodChips, PodLegend, useLimit } from './pod-chips.tsx';
import { StateBadge, StateIcon } from './state-badge.tsx';

const ROWS_SHOWN_MAX = 30;
const ENDPOINTS_SHOWN_MAX = 12;
/** Besides the ReplicaSets that have pods, this many of the latest revisions are shown. */
const REVISIONS_SHOWN = 2;

function ObjectLink({ object: { uid, kind, name } }: { readonly object: Summary }): JSX.Element {
  const { select } = usePage();
  return (
    <span class="object">
      <small>{kind}</small>
      <button type="button" class="link" onClick={() => select({ uid })}>
        {name}
      </button>
    </span>
  );
}

function Counts({ counts }: { readonly counts: readonly (readonly [string, number])[] }): JSX.Element {
  return (
    <span class="counts">
      {counts.map(([label, count]) => (
        <span key={label}>
          <b>{formatCount(count)}</b>
          <small>{label}</small>
        </span>
      ))}
    </span>
  );
}

interface WorkloadProps {
  readonly workload: WorkloadSummary;
  readonly replicaSets: readonly WorkloadSummary[];
  readonly podsOf: (owner: string) => readonly PodSummary[];
}

function Workload({ workload, replicaSets, podsOf }: WorkloadProps): JSX.Element {
  const { t } = usePage();
  const { kind, uid, namespace, desired, ready, updated, complete, revision } = workload;
  const current = replicaSets.find((each) => each.revision === revision) ?? workload;
  // The controller reports a failure only after the progress deadline, which is ten minutes by default.
  const failure = complete
    ? undefined
    : (podsOf(current.uid).find(({ state }) => state === 'failing')?.status ?? workload.failure);
  const state = complete ? 'ready' : failure === undefined ? 'catchingUp' : 'failing';
  const shown = replicaSets
    .toSorted((a, b) => b.revision - a.revision)
    .filter((each, i) => i < REVISIONS_SHOWN || each.desired > 0 || podsOf(each.uid).length > 0);
  return (
    <div class="workload" data-workload={`${namespace}/${workload.name}`}>
      <div class="box">
        <div class="box-title">
          <ObjectLink object={workload} />
          <StateBadge state={state} text={t.rolloutStates[state]} />
        </div>
        <small>{namespace}</small>
        {failure !== undefined && <p class="notice failing">{failure}</p>}
        <Counts
          counts={[
            [t.desired, desired],
            [t.ready, ready],
            ...(kind === 'ReplicaSet' ? [] : [[t.upToDate, updated] as const]),
          ]}
        />
      </div>
      <div class="branches">
        {kind !== 'Deployment' && (
          <div class="branch">
            <PodChips pods={podsOf(uid)} />
          </div>
        )}
        {shown.map((each) => (
          <div class="branch" key={each.uid} data-revision={each.revision}>
            <div class={`box replica-set ${each.revision === revision ? 'current' : ''}`}>
              <span class="version">
                <b>v{each.revision}</b>
                {each.revision === revision && <small>{t.currentRevision}</small>}
              </span>
              <span class="grow">
                <ObjectLink object={each} />
                <small>{each.images.join(', ')}</small>
              </span>
              <Counts
                counts={[
                  [t.desired, each.desired],
                  [t.ready, each.ready],
                ]}
              />
            </div>
            <PodChips pods={podsOf(each.uid)} />
          </div>
        ))}
      </div>
    </div>
  );
}

function Workloads({ objects }: { readonly objects: Objects }): JSX.Element {
  const { t } = usePage();
  const all = listOf(objects, 'Deployment', 'ReplicaSet', 'StatefulSet', 'DaemonSet');
  const ownerOf = ({ owner = '' }: Summary): string => (objects.has(owner) ? owner : '');
  const workloads = Map.groupBy(all, (each) =>
    objects.get(ownerOf(each))?.kind === 'Deployment' ? ownerOf(each) : '',
  );
  const pods = Map.groupBy(listOf(objects, 'Pod'), (each) =>
    objects.get(ownerOf(each))?.kind === 'Node' ? '' : ownerOf(each),
  );
  const podsOf = (owner: string): readonly PodSummary[] => pods.get(owner) ?? [];
  const [shown, more] = useLimit(workloads.get('') ?? [], ROWS_SHOWN_MAX);
  return (
    <section class="card from-api">
      <header>
        <h2>{t.workloads}</h2>
        <p class="hint">{t.workloadsHint}</p>
      </header>
      {shown.map((each) => (
        <Workload key={each.uid} workload={each} replicaSets={workloads.get(each.uid) ?? []} podsOf={podsOf} />
      ))}
      {more}
      {podsOf('').length > 0 && (
        <div class="other-pods">
          <strong>{t.otherPods}</strong>
          <PodChips pods={podsOf('')} />
        </div>
      )}
      {all.length + pods.size === 0 ? <p class="empty">{t.noWorkloads}</p> : <PodLegend />}
    </section>
  );
}

interface Route {
  readonly namespace: string;
  readonly name: string;
  readonly ingresses: readonly (IngressRoute & { readonly ingress: IngressSummary })[];
  readonly service: ServiceSummary | undefined;
  readonly endpoints: EndpointSliceSummary['endpoints'];
}

/** One route for each Service that exists or that an Ingress names. Those with an Ingress come first. */
function routesOf(objects: Objects): Route[] {
  const keyOf = ({ namespace, service }: { readonly namespace: string; readonly service: string }): string =>
    `${namespace}/${service}`;
  const paths = listOf(objects, 'Ingress').flatMap((ingress) =>
    ingress.routes.map((route) => ({ ...route, ingress, namespace: ingress.namespace })),
  );
  const ingresses = Map.groupBy(paths, keyOf);
  const slices = Map.groupBy(listOf(objects, 'EndpointSlice'), keyOf);
  const services = new Map(listOf(objects, 'Service').map((each) => [`${each.namespace}/${each.name}`, each]));
  return [...new Set([...ingresses.keys(), ...services.keys()])].map((key) => {
    const [namespace = '', name = ''] = key.split('/');
    const endpoints = slices.get(key)?.flatMap((each) => each.endpoints) ?? [];
    return { namespace, name, ingresses: ingresses.get(key) ?? [], service: services.get(key), endpoints };
  });
}

function RouteRow({ route, objects }: { readonly route: Route; readonly objects: Objects }): JSX.Element {
  const { t, select } = usePage();
  const { namespace, name, ingresses, service } = route;
  const [endpoints, more] = useLimit(route.endpoints, ENDPOINTS_SHOWN_MAX);
  const isBroken = ingresses.some(({ ingress, problem }) => problem !== undefined || !ingress.hasAddress);
  return (
    <div class="route" data-route={`${namespace}/${name}`}>
      <div class={`box ${ingresses.length === 0 ? 'absent' : ''}`}>
        {ingresses.map(({ ingress, host, path, port, problem }, i) => (
          <div key={i}>
            <ObjectLink object={ingress} />
            <code>{host + path}</code>
            {ingress.hasAddress && problem !== undefined && (
              <StateBadge state="failing" text={t.routeProblems[problem](port)} />
            )}
            {!ingress.hasAddress && <StateBadge state="notReady" text={t.noAddress} />}
          </div>
        ))}
        {ingresses.length === 0 && <small>{t.noIngress}</small>}
      </div>
      <span class={`flow ${ingresses.length === 0 ? 'absent' : isBroken ? 'broken' : ''}`} />
      <div class={`box ${service === undefined ? 'down' : ''}`}>
        {service === undefined ? (
          <StateBadge state="failing" text={`${t.noService}: ${name}`} />
        ) : (
          <ObjectLink object={service} />
        )}
        <small>{[namespace, service?.type, ...(service?.addresses ?? [])].filter(Boolean).join(' · ')}</small>
      </div>
      <span class="flow" />
      <div class="chips" role="group" aria-label={t.endpoints}>
        {endpoints.map(({ address, ready, podUid = '' }, i) => {
          const pod = objects.get(podUid);
          const state = ready ? 'ready' : pod?.kind === 'Pod' && pod.state !== 'ready' ? pod.state : 'notReady';
          const title = `${pod?.name ?? address}: ${ready ? t.nodeReady : t.nodeNotReady}`;
          return (
            <button
              type="button"
              key={i}
              class={`chip pod ${state}`}
              title={title}
              disabled={pod === undefined}
              onClick={() => select({ uid: podUid })}
            >
              <StateIcon state={state} />
              <span>{address}</span>
            </button>
          );
        })}
        {more}
        {endpoints.length === 0 && <small>{t.noEndpoints}</small>}
      </div>
    </div>
  );
}

function Traffic({ objects }: { readonly objects: Objects }): JSX.Element {
  const { t } = usePage();
  const [routes, more] = useLimit(routesOf(objects), ROWS_SHOWN_MAX);
  return (
    <section class="card from-api">
      <header>
        <h2>{t.traffic}</h2>
        <p class="hint">{t.trafficHint}</p>
      </header>
      {routes.map((each) => (
        <RouteRow key={`${each.namespace}/${each.name}`} route={each} objects={objects} />
      ))}
      {more}
    </section>
  );
}

export function WorkloadsView({ cluster: { objects, example } }: { readonly cluster: Cluster }): JSX.Element {
  const { t } = usePage();
  return useMemo(
    () => (
      <>
        <section class="card">
          <header>
            <h2>{t.example}</h2>
            <p class="hint">{t.exampleHint(example.namespace)}</p>
            <ExampleActions objects={objects} example={example} />
          </header>
        </section>
        <Workloads objects={objects} />
        <Traffic objects={objects} />
      </>
    ),
    [objects, example, t],
  );
}
