import type { Rejection } from './plugin.ts';

/** Explains why a pod fits on no node. */
export interface Diagnosis {
  readonly numAllNodes: number;
  /** Set if a PreFilter plugin rejected the pod before any node was evaluated. */
  readonly preFilterMessage?: string;
  readonly rejections: ReadonlyMap<string, Rejection>;
  /** The reason reported for nodes that are missing from `rejections`. */
  readonly absentReason?: string;
  /** The plugins that rejected the pod on at least one node. */
  readonly plugins: ReadonlySet<string>;
}

/** Formats upstream's FitError message, such as `0/3 nodes are available: 3 Insufficient cpu. preemption: …`. */
export function fitErrorMessage(diagnosis: Diagnosis, postFilterMessage = ''): string {
  const { numAllNodes, preFilterMessage, rejections, absentReason } = diagnosis;
  if (numAllNodes === 0) return 'no nodes available to schedule pods';
  let text = `0/${numAllNodes} nodes are available:`;
  if (preFilterMessage === undefined) {
    const histogram = new Map<string, number>();
    for (const { reasons } of rejections.values())
      for (const reason of reasons) histogram.set(reason, (histogram.get(reason) ?? 0) + 1);
    const absent = numAllNodes - rejections.size;
    if (absent > 0 && absentReason !== undefined)
      histogram.set(absentReason, (histogram.get(absentReason) ?? 0) + absent);
    const lines = [...histogram].map(([reason, count]) => `${count} ${reason}`).sort();
    if (lines.length > 0) text += ` ${lines.join(', ')}.`;
  } else text += ` ${preFilterMessage}.`;
  return postFilterMessage === '' ? text : `${text} ${postFilterMessage}`;
}
