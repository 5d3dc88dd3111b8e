/** Derives node health from heartbeats, and computes the eviction rate of each zone. */
import { findCondition, wellKnownLabels, type Node } from '@naru/api';

type NodeCondition = NonNullable<NonNullable<Node['status']>['conditions']>[number];

/** A node's last heartbeat, and when it was observed on this process's monotonic clock. */
export interface NodeHealth {
  readonly heartbeat: string;
  readonly probedMs: number;
}

/** Updates a node's health. `probedMs` advances only when the status heartbeat or the Lease's renew time changes. */
export function observeHealth(
  old: NodeHealth | undefined,
  node: Node,
  renewTime: string | undefined,
  nowMs: number,
): NodeHealth {
  const beats = (node.status?.conditions ?? []).map(({ lastHeartbeatTime }) => lastHeartbeatTime ?? '').sort();
  const heartbeat = `${beats.at(-1) ?? ''} ${renewTime ?? ''}`;
  return old !== undefined && old.heartbeat === heartbeat ? old : { heartbeat, probedMs: nowMs };
}

/** Conditions that become Unknown when the kubelet stops reporting. */
const kubeletConditions = ['Ready', 'MemoryPressure', 'DiskPressure', 'PIDPressure'] as const;

/** Sets the kubelet's conditions to Unknown once the grace period has expired. Returns undefined if nothing changes. */
export function planConditions(
  node: Node,
  health: NodeHealth,
  options: { readonly graceMs: number; readonly startupGraceMs: number; readonly nowMs: number; readonly now: string },
): readonly NodeCondition[] | undefined {
  const present = node.status?.conditions ?? [];
  const graceMs = findCondition(present, 'Ready') === undefined ? options.startupGraceMs : options.graceMs;
  if (options.nowMs - health.probedMs <= graceMs) return undefined;
  const known = new Set(present.map(({ type }) => type));
  const next: NodeCondition[] = present.map((condition) =>
    (kubeletConditions as readonly string[]).includes(condition.type) && condition.status !== 'Unknown'
      ? {
          ...condition,
          status: 'Unknown',
          reason: 'NodeStatusUnknown',
          message: 'Kubelet stopped posting node status.',
          lastTransitionTime: options.now,
        }
      : condition,
  );
  const { creationTimestamp } = node.metadata;
  for (const type of kubeletConditions)
    if (!known.has(type))
      next.push({
        type,
        status: 'Unknown',
        reason: 'NodeStatusNeverUpdated',
        message: 'Kubelet never posted node status.',
        ...(creationTimestamp === undefined ? {} : { lastHeartbeatTime: creationTimestamp }),
        lastTransitionTime: options.now,
      });
  const changed = next.length !== present.length || next.some((condition, i) => condition !== present[i]);
  return changed ? next : undefined;
}

type ZoneState = 'Initial' | 'Normal' | 'PartialDisruption' | 'FullDisruption';

/** Fraction of unready nodes at which a zone counts as partially disrupted (upstream's default). */
const UNHEALTHY_ZONE_THRESHOLD = 0.55;
/**
 * A partially disrupted zone is evicted at the secondary rate if it is larger than this, else not at all (upstream's defaults).
 */
const LARGE_CLUSTER_SIZE = 50;
const SECONDARY_EVICTION_RATE = 0.01;

export function zoneOf({ metadata }: Node): string {
  const { labels } = metadata;
  const region = labels?.[wellKnownLabels.region] ?? '';
  const zone = labels?.[wellKnownLabels.zone] ?? '';
  return region === '' && zone === '' ? '' : `${region}:\0:${zone}`;
}

function zoneState(nodes: readonly Node[]): ZoneState {
  const notReady = nodes.filter(({ status }) => findCondition(status?.conditions, 'Ready')?.status !== 'True').length;
  if (notReady > 0 && notReady === nodes.length) return 'FullDisruption';
  if (notReady > 2 && notReady / nodes.length >= UNHEALTHY_ZONE_THRESHOLD) return 'PartialDisruption';
  return 'Normal';
}

/** Whether no node is ready. A partitioned control plane is then more likely than the failure of every node. */
export const isFullyDisrupted = (nodes: readonly Node[]): boolean => zoneState(nodes) === 'FullDisruption';

/** The eviction rate of each zone, in nodes per second. All rates are 0 if the cluster is fully disrupted. */
export function planEvictionRates(nodes: readonly Node[], rate: number): ReadonlyMap<string, number> {
  const zones = Map.groupBy(nodes, zoneOf);
  const states = new Map([...zones].map(([zone, members]) => [zone, zoneState(members)] as const));
  const all = isFullyDisrupted(nodes);
  return new Map(
    [...zones].map(([zone, members]) => {
      if (all) return [zone, 0];
      if (states.get(zone) !== 'PartialDisruption') return [zone, rate];
      return [zone, members.length > LARGE_CLUSTER_SIZE ? SECONDARY_EVICTION_RATE : 0];
    }),
  );
}
