import type { Deed } from './cluster-processes.ts';

/** An observed change of a Lease's holder or of a node's readiness. */
export interface Change {
  readonly process: string;
  readonly value: string;
  readonly at: number;
}

/** A fault's effect lasts while its process is down or paused, and until the other processes have noticed. */
const LATE_MS = 90_000;

const excuses = (deeds: readonly Deed[], process: string, from: number, to: number): boolean =>
  deeds.some((each) => each.process === process && each.at > from && each.at <= to);

/** A Lease changes its holder, and a leader loses its Lease, only if that process was stopped, paused or partitioned. */
export function checkHolders(holders: readonly Change[], lost: readonly Change[], deeds: readonly Deed[]): string[] {
  const problems: string[] = [];
  const current = new Map<string, Change>();
  for (const change of holders) {
    const before = current.get(change.process);
    if (before !== undefined && !excuses(deeds, change.process, before.at, change.at))
      problems.push(`the Lease of ${change.process} went from ${before.value} to ${change.value} by itself`);
    current.set(change.process, change);
  }
  for (const { process, at } of lost)
    if (!excuses(deeds, process, at - LATE_MS, at)) problems.push(`${process} lost its Lease by itself`);
  return problems;
}

/** A ready node stays ready until its kubelet is stopped, paused or partitioned. */
export function checkNodes(changes: readonly Change[], deeds: readonly Deed[]): string[] {
  const last = new Map<string, string>();
  return changes.flatMap(({ process, value, at }) => {
    const before = last.get(process);
    last.set(process, value);
    return before !== 'True' || excuses(deeds, process, at - LATE_MS, at)
      ? []
      : [`the node of ${process} became Ready=${value} by itself`];
  });
}
