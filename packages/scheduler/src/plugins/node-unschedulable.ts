import { isTolerated, wellKnownTaints } from '@naru/api';
import { changesTolerations } from '../framework/cluster-event.ts';
import { unresolvable, type Plugin } from '../framework/plugin.ts';

const taintOfCordon = { key: wellKnownTaints.unschedulable, effect: 'NoSchedule' };

/** Rejects cordoned nodes, unless the pod tolerates the unschedulable taint. */
export const nodeUnschedulable: Plugin = {
  name: 'NodeUnschedulable',
  events: [
    { kind: 'NodeAdd', hint: (_pod, event) => event.kind === 'NodeAdd' && event.node.spec?.unschedulable !== true },
    {
      kind: 'NodeUpdate',
      hint: (_pod, event) =>
        event.kind === 'NodeUpdate' &&
        event.old.spec?.unschedulable === true &&
        event.node.spec?.unschedulable !== true,
    },
    { kind: 'PodUpdate', hint: (_pod, event) => changesTolerations(event) },
  ],
  filter(pod, node) {
    if (!node.unschedulable || isTolerated(pod.pod.spec?.tolerations, taintOfCordon)) return undefined;
    return unresolvable('node(s) were unschedulable');
  },
};
