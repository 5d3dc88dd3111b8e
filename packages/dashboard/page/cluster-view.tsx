/** The architecture: the store, the API servers and their clients. */
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Amounts, ControlPlaneView, MemberView, NodeSummary, PodSummary, ProcessView } from '../src/protocol.ts';
import { DeployButton, findExample, StoreActions } from './actions.tsx';
import { listOf, type Cluster } from './cluster.ts';
import { usePage } from './context.ts';
import { LastMinute, MemoizedIncident } from './failover-view.tsx';
import { formatBytes, formatCount, percent } from './format.ts';
import { PodChips, useLimit } from './pod-chips.tsx';
import { StateBadge, StateIcon, type State } from './state-badge.tsx';

const NODES_SHOWN_MAX = 12;
const loopRoles: readonly string[] = ['controller-manager', 'scheduler'];
const noPods: readonly PodSummary[] = [];

interface BoxProps {
  readonly name: string;
  readonly state: State;
  readonly stateText: string;
  readonly children?: ComponentChildren;
}

function ProcessBox({ name, state, stateText, children }: BoxProps): JSX.Element {
  const { select } = usePage();
  return (
    <button type="button" class={`box ${state}`} data-process={name} onClick={() => select({ process: name })}>
      <span class="box-title">
        <strong>{name}</strong>
        <StateBadge state={state} text={stateText} />
      </span>
      {children}
    </button>
  );
}

function ProcessChip({ process: { name, state } }: { readonly process: ProcessView }): JSX.Element {
  const { t, select } = usePage();
  const label = `${name}: ${t.processStates[state]}`;
  return (
    <button
      type="button"
      class={`chip process ${state}`}
      data-process={name}
      aria-label={label}
      onClick={() => select({ process: name })}
    >
      <StateIcon state={state} />
      <span>{state === 'running' ? name : label}</span>
    </button>
  );
}

function MemberBox({ member }: { readonly member: MemberView }): JSX.Element {
  const { t } = usePage();
  const { name, state, term, commitIndex, lag, alarms } = member;
  const figures = [
    [t.term, term],
    [t.commit, commitIndex],
    [t.lag, lag],
  ] as const;
  return (
    <ProcessBox name={name} state={state} stateText={t.memberStates[state]}>
      <span class="figures">
        {figures.map(([label, value]) => (
          <span key={label}>
            <small>{label}</small> {commitIndex === 0 ? '–' : formatCount(value)}
          </span>
        ))}
      </span>
      {alarms.map((alarm) => (
        <StateBadge key={alarm} state="failing" text={alarm} />
      ))}
    </ProcessBox>
  );
}

function LoopBox({ process, view }: { readonly process: ProcessView; readonly view: ControlPlaneView }): JSX.Element {
  const { t } = usePage();
  const lease = view.leases.find(({ role, holder }) => role === process.role && holder !== '');
  const ageMs = Math.max(0, (view.stale?.sinceMs ?? view.nowMs) - (lease?.renewedMs ?? 0));
  const left = lease === undefined ? 0 : 1 - ageMs / lease.durationMs;
  const text = lease === undefined ? t.noLease : left <= 0 ? t.leaseExpired : t.lease(`${Math.round(ageMs / 1000)} s`);
  return (
    <ProcessBox name={process.name} state={process.state} stateText={t.processStates[process.state]}>
      <span class="gauge from-api" title={lease?.holder ?? ''}>
        <small>{text}</small>
        <span class="bar">
          <span style={{ width: percent(left) }} />
        </span>
      </span>
    </ProcessBox>
  );
}

interface GaugeProps {
  readonly label: string;
  readonly share: number;
  readonly suffix: string;
  readonly amount: string;
}

function Gauge({ label, share, suffix, amount }: GaugeProps): JSX.Element {
  return (
    <span class="gauge" title={amount}>
      <small>{`${label} ${Math.ceil(100 * Math.min(1, share || 0))}%${suffix}`}</small>
      <span class="bar">
        <span style={{ width: percent(share || 0) }} />
      </span>
    </span>
  );
}

interface NodeProps {
  readonly node: NodeSummary;
  readonly pods: readonly PodSummary[];
  readonly usage: Amounts | undefined;
  readonly processes: readonly ProcessView[];
}

function NodeCard({ node, pods, usage, processes }: NodeProps): JSX.Element {
  const { t, select } = usePage();
  const { uid, name, zone, ready, cordoned, allocatable } = node;
  const chips = useMemo(() => <PodChips pods={pods} />, [pods]);
  const requested = (field: keyof Amounts): number => pods.reduce((sum, { requests }) => sum + requests[field], 0);
  const { milliCpu, memoryBytes } = usage ?? { milliCpu: requested('milliCpu'), memoryBytes: requested('memoryBytes') };
  const suffix = usage === undefined ? ` ${t.requested}` : '';
  return (
    <div class={`box node ${ready ? 'running' : 'notReady'}`}>
      <div class="box-title from-api">
        <button type="button" class="link" onClick={() => select({ uid })}>
          {name}
        </button>
        <small>
          {zone === '' ? '' : `${zone} · `}
          {t.pods(pods.length)}
        </small>
        <StateBadge state={ready ? 'running' : 'notReady'} text={ready ? t.nodeReady : t.nodeNotReady} />
        {cordoned && <StateBadge state="paused" text={t.cordoned} />}
      </div>
      <div class="gauges from-api">
        <Gauge label={t.cpu} share={milliCpu / allocatable.milliCpu} suffix={suffix} amount={`${milliCpu}m`} />
        <Gauge
          label={t.memory}
          share={memoryBytes / allocatable.memoryBytes}
          suffix={suffix}
          amount={formatBytes(memoryBytes)}
        />
      </div>
      <div class="chips">
        {processes.map((each) => (
          <ProcessChip key={each.name} process={each} />
        ))}
      </div>
      {pods.length > 0 && <div class="node-pods from-api">{chips}</div>}
    </div>
  );
}

function Nodes({ cluster: { objects, example, controlPlane: view } }: { readonly cluster: Cluster }): JSX.Element {
  const { t } = usePage();
  const { nodes, podsByNode, hasExample } = useMemo(
    () => ({
      nodes: listOf(objects, 'Node'),
      podsByNode: Map.groupBy(listOf(objects, 'Pod'), ({ node }) => node),
      hasExample: findExample(objects, example) !== undefined,
    }),
    [objects, example],
  );
  const [shown, more] = useLimit(nodes, NODES_SHOWN_MAX);
  const waiting = podsByNode.get('') ?? noPods;
  const waitingChips = useMemo(() => <PodChips pods={waiting} />, [waiting]);
  return (
    <section class="tier nodes">
      <header>
        <h2>{t.nodes}</h2>
        <p class="hint">{t.nodesHint}</p>
        {view.stale !== undefined && <StateBadge state="notReady" text={t.staleTag} />}
        {!hasExample && <DeployButton example={example} />}
      </header>
      <div class="boxes">
        {shown.map((node) => (
          <NodeCard
            key={node.uid}
            node={node}
            pods={podsByNode.get(node.name) ?? noPods}
            usage={Object.hasOwn(view.usage, node.name) ? view.usage[node.name] : undefined}
            processes={view.processes.filter((each) => each.node === node.name)}
          />
        ))}
        {waiting.length > 0 && (
          <div class="box pending from-api">
            <strong>{t.unscheduled}</strong>
            {waitingChips}
          </div>
        )}
      </div>
      {nodes.length === 0 && view.stale === undefined && <p class="hint">{t.noNodes}</p>}
      {more}
    </section>
  );
}

function Link({ label, isBroken }: { readonly label: string; readonly isBroken: boolean }): JSX.Element {
  return (
    <div class={`link-line ${isBroken ? 'broken' : ''}`} aria-hidden="true">
      <small>{label}</small>
      <span>{isBroken && <StateIcon state="down" />}</span>
    </div>
  );
}

export function ClusterView({ cluster }: { readonly cluster: Cluster }): JSX.Element {
  const { t } = usePage();
  const view = cluster.controlPlane;
  const { members, processes, hasQuorum, memoryUse } = view;
  const up = members.filter(({ state }) => !['down', 'paused', 'starting'].includes(state)).length;
  const apiServers = processes.filter(({ role }) => role === 'apiserver');
  const hasApi = apiServers.some(({ state }) => state === 'running' || state === 'notReady');
  const addOns = processes.filter(
    ({ role, node }) => node === undefined && !['kv', 'apiserver', ...loopRoles].includes(role),
  );
  const latest = cluster.incidents.find(({ gaps }) => gaps.length > 0);
  return (
    <>
      <div class="card architecture">
        <section class="tier store">
          <header>
            <h2>{t.store}</h2>
            <p class="hint">{t.storeHint}</p>
          </header>
          <div class="boxes">
            {members.map((each) => (
              <MemberBox key={each.name} member={each} />
            ))}
          </div>
          <p class="quorum">
            {!hasQuorum && <StateBadge state="down" text={t.noQuorum} />}
            <small>{t.quorum(up, members.length, Math.floor(members.length / 2) + 1)}</small>
          </p>
          <StoreActions view={view} />
        </section>
        <Link label={t.storeLink} isBroken={!hasQuorum || !hasApi} />
        <section class="tier api">
          <header>
            <h2>{t.apiServers}</h2>
            <p class="hint">{t.apiHint}</p>
          </header>
          <div class="boxes">
            {apiServers.map(({ name, state, replicas }) => (
              <ProcessBox key={name} name={name} state={state} stateText={t.processStates[state]}>
                {replicas !== undefined && <small>× {replicas}</small>}
              </ProcessBox>
            ))}
          </div>
          {memoryUse !== undefined && (
            <Gauge
              label={t.memoryBudget}
              share={memoryUse.usedBytes / memoryUse.budgetBytes}
              suffix=""
              amount={`${formatBytes(memoryUse.usedBytes)} / ${formatBytes(memoryUse.budgetBytes)}`}
            />
          )}
        </section>
        <Link label={t.clientLink} isBroken={!hasApi} />
        <section class="tier loops">
          <header>
            <h2>{t.controllers}</h2>
            <p class="hint">{t.controllersHint}</p>
          </header>
          <div class="boxes">
            {processes
              .filter(({ role }) => loopRoles.includes(role))
              .map((each) => (
                <LoopBox key={each.name} process={each} view={view} />
              ))}
          </div>
          {addOns.length > 0 && (
            <div class="chips">
              <small>{t.addOns}</small>
              {addOns.map((each) => (
                <ProcessChip key={each.name} process={each} />
              ))}
            </div>
          )}
        </section>
        <Link label={t.clientLink} isBroken={!hasApi} />
        <Nodes cluster={cluster} />
      </div>
      {latest === undefined ? <LastMinute cluster={cluster} /> : <MemoizedIncident incident={latest} />}
    </>
  );
}
