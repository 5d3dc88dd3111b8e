import { findUntoleratedTaint, tolerationFinder, type Toleration } from '@naru/api';
import { changesTolerations } from '../framework/cluster-event.ts';
import { normalizeScores, unresolvable, type Plugin, type QueueingHint } from '../framework/plugin.ts';

const nowTolerated: QueueingHint = (pod, event) => {
  const tolerations = pod.pod.spec?.tolerations;
  if (event.kind === 'NodeAdd') return findUntoleratedTaint(event.node.spec?.taints ?? [], tolerations) === undefined;
  return (
    event.kind === 'NodeUpdate' &&
    findUntoleratedTaint(event.old.spec?.taints ?? [], tolerations) !== undefined &&
    findUntoleratedTaint(event.node.spec?.taints ?? [], tolerations) === undefined
  );
};

/** Rejects nodes with untolerated taints, and scores nodes lower for untolerated PreferNoSchedule taints. */
export const taintToleration: Plugin<undefined, readonly Toleration[]> = {
  name: 'TaintToleration',
  events: [
    { kind: 'NodeAdd', hint: nowTolerated },
    { kind: 'NodeUpdate', hint: nowTolerated },
    { kind: 'PodUpdate', hint: (_pod, event) => changesTolerations(event) },
  ],
  filter(pod, node) {
    if (node.taints.length === 0) return undefined;
    const taint = findUntoleratedTaint(node.taints, pod.pod.spec?.tolerations);
    // The reason omits the taint, so that all such nodes are counted together in the failure message.
    return taint === undefined ? undefined : unresolvable('node(s) had untolerated taint(s)');
  },
  preScore(pod) {
    return (pod.pod.spec?.tolerations ?? []).filter(
      ({ effect }) => effect === undefined || effect === '' || effect === 'PreferNoSchedule',
    );
  },
  score(_pod, node, tolerations) {
    if (node.taints.length === 0) return 0;
    const tolerationOf = tolerationFinder(node.taints, tolerations);
    let intolerable = 0;
    for (const taint of node.taints)
      if (taint.effect === 'PreferNoSchedule' && tolerationOf(taint) === undefined) intolerable++;
    return intolerable;
  },
  normalizeScores(scores) {
    normalizeScores(scores, { reverse: true });
  },
};
