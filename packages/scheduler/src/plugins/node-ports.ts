import { HostPorts } from '../framework/host-ports.ts';
import { unschedulable, type Plugin } from '../framework/plugin.ts';

/** Rejects nodes on which one of the pod's host ports is already in use. */
export const nodePorts: Plugin = {
  name: 'NodePorts',
  events: [
    {
      kind: 'AssignedPodDelete',
      hint(pod, event) {
        if (event.kind !== 'AssignedPodDelete' || event.pod.hostPorts.length === 0) return false;
        const wanted = new HostPorts();
        wanted.add(pod.hostPorts, 1);
        return wanted.conflictsWith(event.pod.hostPorts);
      },
    },
    { kind: 'NodeAdd' },
  ],
  preFilter(pod) {
    return pod.hostPorts.length === 0 ? { kind: 'skip' } : { kind: 'filter', state: undefined };
  },
  filter(pod, node) {
    return node.usedPorts.conflictsWith(pod.hostPorts)
      ? unschedulable("node(s) didn't have free ports for the requested pod ports")
      : undefined;
  },
};
