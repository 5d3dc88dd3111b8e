/** Topology-aware routing (KEP-2433): assigns a Service's endpoints to zones in proportion to the zones' allocatable CPU. */
import { isConditionTrue, tryParseQuantity, wellKnownLabels, type Node, type Service } from '@naru/api';

/** An endpoint may receive this much more than an even share of the traffic (upstream's value). */
const OVERLOAD_MAX = 0.2;
const controlPlaneLabels = [wellKnownLabels.controlPlaneRole, 'node-role.kubernetes.io/master'];

/** Whether an annotation asks for topology-aware routing. The deprecated annotation has precedence. */
export function isTopologyAware({ metadata: { annotations = {} } }: Service): boolean {
  const mode =
    annotations['service.kubernetes.io/topology-aware-hints'] ?? annotations['service.kubernetes.io/topology-mode'];
  return mode === 'Auto' || mode === 'auto';
}

/** A node's contribution to its zone's capacity; undefined if it is not ready or belongs to the control plane. */
export function zoneCapacityOf({
  metadata: { labels = {} },
  status,
}: Node): { readonly zone: string; readonly milliCpu: number } | undefined {
  if (!isConditionTrue(status?.conditions, 'Ready') || controlPlaneLabels.some((name) => name in labels))
    return undefined;
  const milliCpu = tryParseQuantity(status?.allocatable?.['cpu'] ?? 0)?.milliValue() ?? 0;
  return { zone: labels[wellKnownLabels.zone] ?? '', milliCpu };
}

/** A ready endpoint. */
interface Placement {
  readonly zone: string | undefined;
  /** The zone that the endpoint is hinted for so far. */
  readonly hint: string | undefined;
}

/** The zone to hint for each endpoint, or upstream's message about the safeguard that rules hints out. */
type ZoneAssignment = { readonly zones: readonly string[] } | { readonly problem: string };

/** Keeps the present hints as long as they overload no zone, so that a small change of capacity writes no slice. */
export function assignZones(endpoints: readonly Placement[], nodes: readonly Node[]): ZoneAssignment {
  const shares = cpuShares(nodes);
  if (shares.length < 2)
    return { problem: 'Insufficient Node information: allocatable CPU or zone not specified on one or more nodes' };
  const counts = `(${endpoints.length} endpoints, ${shares.length} zones)`;
  if (endpoints.length < shares.length) return { problem: `Insufficient number of endpoints ${counts}` };
  const quotas = shares.map(({ zone, share }) => {
    const proportional = share * endpoints.length;
    const minimum = Math.ceil(proportional * (1 / (1 + OVERLOAD_MAX)));
    return { zone, minimum, desired: Math.max(proportional, minimum) };
  });
  if (sum(quotas.map(({ minimum }) => minimum)) > endpoints.length)
    return {
      problem: `Unable to allocate minimum required endpoints to each zone without exceeding overload threshold ${counts}`,
    };
  const zones = endpoints.map(({ zone }) => zone ?? '');
  if (zones.includes('')) return { problem: 'One or more endpoints do not have a zone specified' };

  const hints = endpoints.map(({ hint }) => hint ?? '');
  const isBalanced =
    hints.every((hint) => quotas.some(({ zone }) => zone === hint)) &&
    quotas.every(({ zone, minimum }) => count(hints, zone) >= minimum);
  if (isBalanced) return { zones: hints };

  // Each endpoint starts in its own zone. Then the largest surplus fills the largest deficit, one endpoint at a time.
  const balances = quotas.map(({ zone, desired }) => ({ zone, surplus: count(zones, zone) - desired }));
  for (;;) {
    const giver = balances.reduce((a, b) => (b.surplus > a.surplus ? b : a));
    const receiver = balances.reduce((a, b) => (b.surplus < a.surplus ? b : a));
    const gaps = [giver.surplus, -receiver.surplus];
    if (Math.max(...gaps) < 1 || Math.min(...gaps) < 0.5) return { zones };
    zones[zones.indexOf(giver.zone)] = receiver.zone;
    giver.surplus--;
    receiver.surplus++;
  }
}

/** Each zone's share of the allocatable CPU. Empty if a node that counts lacks a zone or CPU. */
function cpuShares(nodes: readonly Node[]): readonly { readonly zone: string; readonly share: number }[] {
  const capacities = nodes.flatMap((node) => zoneCapacityOf(node) ?? []);
  if (capacities.some(({ zone, milliCpu }) => zone === '' || milliCpu === 0)) return [];
  const cpuOf = (some: typeof capacities): number => sum(some.map(({ milliCpu }) => milliCpu));
  const total = cpuOf(capacities);
  return [...Map.groupBy(capacities, ({ zone }) => zone)].map(([zone, some]) => ({ zone, share: cpuOf(some) / total }));
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
const count = (zones: readonly string[], zone: string): number => zones.filter((each) => each === zone).length;
