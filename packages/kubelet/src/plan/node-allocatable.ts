/** Node allocatable: the part of a node's capacity that is left for pods (pkg/kubelet/cm). */
import { newQuantity, parseQuantity, zeroQuantity, type Quantity } from '@naru/api';
import type { Signal, Threshold } from './eviction.ts';

export const reservableResources = ['cpu', 'memory', 'ephemeral-storage', 'pid'] as const;
/** The sum of `--system-reserved` and `--kube-reserved`, as quantities. */
export type Reserved = Readonly<Partial<Record<(typeof reservableResources)[number], string>>>;

export interface Reservation {
  readonly reserved?: Reserved | undefined;
  /** Eviction thresholds. The hard ones for memory and the node's disk are not allocatable. */
  readonly thresholds?: readonly Threshold[] | undefined;
}

const signals: Readonly<Record<string, Signal>> = {
  memory: 'memory.available',
  'ephemeral-storage': 'nodefs.available',
};

/** Subtracts the reservation from each resource of `capacity`, down to zero at most. */
export function allocatable(
  capacity: Readonly<Record<string, string>>,
  { reserved = {}, thresholds = [] }: Reservation,
): Record<string, string> {
  const amounts = new Map(Object.entries(reserved));
  return Object.fromEntries(
    Object.entries(capacity).map(([name, text]) => {
      const total = parseQuantity(text);
      const hard = thresholds.find(({ signal, graceMs }) => signal === signals[name] && graceMs === 0);
      const left = total.sub(parseQuantity(amounts.get(name) ?? 0)).sub(amountOf(hard, total));
      return [name, left.sign < 0 ? '0' : left.toString()];
    }),
  );
}

function amountOf(threshold: Threshold | undefined, capacity: Quantity): Quantity {
  if (threshold === undefined) return zeroQuantity;
  if (!threshold.value.endsWith('%')) return parseQuantity(threshold.value);
  // Upstream keeps a percentage as a float32.
  return newQuantity(Math.floor(capacity.value() * Math.fround(Number.parseFloat(threshold.value) / 100)));
}
