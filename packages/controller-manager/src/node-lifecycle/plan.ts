/** Derives node health from heartbeats, and computes the eviction rate of each zone. */
import { findCondition, wellKnownLabels, type Node } from '@naru/api';

type NodeCondition = NonNullable<NonNullable<Node['status']>['conditions']>[number];

/** A node's last heartbeat, and when it was observed on this process's monotonic clock. */
export interface NodeHealth {
  readonly heartbeat: string;
  readonly probedMs: number;
}

export const readyOf = ({ status }: Node): NodeCondition | undefined => findCondition(status?.conditions, 'Ready');

/**
 * Updates a node's health. `probedMs` advances only when the Ready condition's heartbeat or the Lease's renew time changes. Other
 * conditions do not count, because agents such as node-problem-detector keep reporting after the kubelet has died.
 */
export function observeHealth(
  old: NodeHealth | undefined,
  node: Node,
  renewTime: string | undefined,
  nowMs: number,
): NodeHealth {
  const heartbeat = `${readyOf(node)?.lastHeartbeatTime ?? ''} ${renewTime ?? ''}`;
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
  const ready = readyOf(node);
  const graceMs = ready === undefined ? options.startupGraceMs : options.graceMs;
  if (ready?.status === 'Unknown' || options.nowMs - health.probedMs <= graceMs) return undefined;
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
  return next;
}

interface EvictionLimits {
  /** In nodes per second and zone. */
  readonly nodeEvictionRatePerSecond: number;
  /** The rate of a partially disrupted zone that has more than `largeClusterSizeThreshold` nodes. A smaller one evicts nothing. */
  readonly secondaryNodeEvictionRatePerSecond: number;
  readonly largeClusterSizeThreshold: number;
  /** The fraction of unready nodes at which a zone is partially disrupted. */
  readonly unhealthyZoneThreshold: number;
}

/** Nodes with this label do not count for the state of their zone. Their pods are still evicted. */
const EXCLUDE_DISRUPTION_LABEL = 'node.kubernetes.io/exclude-disruption';

export function zoneOf({ metadata: { labels = {} } }: Node): string {
  const region = labels[wellKnownLabels.betaRegion] ?? labels[wellKnownLabels.region] ?? '';
  const zone = labels[wellKnownLabels.betaZone] ?? labels[wellKnownLabels.zone] ?? '';
  return region === '' && zone === '' ? '' : `${region}:\0:${zone}`;
}

function countNodes(nodes: readonly Node[]): { readonly size: number; readonly notReady: number } {
  const counted = nodes.filter(({ metadata }) => metadata.labels?.[EXCLUDE_DISRUPTION_LABEL] === undefined);
  return { size: counted.length, notReady: counted.filter((node) => readyOf(node)?.status !== 'True').length };
}

/** Whether no node is ready. A partitioned control plane is then more likely than the failure of every node. */
export function isFullyDisrupted(nodes: readonly Node[]): boolean {
  const { size, notReady } = countNodes(nodes);
  return size > 0 && notReady === size;
}

function evictionRateOf(zone: readonly Node[], limits: EvictionLimits): number {
  const { size, notReady } = countNodes(zone);
  const isPartiallyDisrupted = notReady > 2 && notReady < size && notReady / size >= limits.unhealthyZoneThreshold;
  if (!isPartiallyDisrupted) return limits.nodeEvictionRatePerSecond;
  return size > limits.largeClusterSizeThreshold ? limits.secondaryNodeEvictionRatePerSecond : 0;
}

/** The eviction rate of each zone, in nodes per second. All rates are 0 if the cluster is fully disrupted. */
export function planEvictionRates(nodes: readonly Node[], limits: EvictionLimits): ReadonlyMap<string, number> {
  const isStopped = isFullyDisrupted(nodes);
  return new Map(
    [...Map.groupBy(nodes, zoneOf)].map(([zone, members]) => [zone, isStopped ? 0 : evictionRateOf(members, limits)]),
  );
}
