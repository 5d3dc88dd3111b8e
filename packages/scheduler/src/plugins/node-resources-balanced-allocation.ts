import { deviceCounter, type DeviceCounter } from '../devices/extended-resources.ts';
import { MAX_NODE_SCORE, type Plugin } from '../framework/plugin.ts';
import { amountOf } from '../framework/resources.ts';

/** Prefers nodes on which the pod makes the utilization of the resources more even. Scores range from 50 to 100. */
export function nodeResourcesBalancedAllocation(
  names: readonly string[] = ['cpu', 'memory'],
): Plugin<undefined, DeviceCounter> {
  return {
    name: 'NodeResourcesBalancedAllocation',
    events: [],
    preScore(pod, _nodes, { devices }) {
      return names.some((name) => amountOf(pod.requests, name) > 0) ? deviceCounter(pod, devices) : undefined;
    },
    score(pod, node, countDevices) {
      const before: number[] = [];
      const after: number[] = [];
      for (const name of names) {
        const devices = countDevices(node, name);
        const total = devices?.total ?? amountOf(node.allocatable, name);
        if (total === 0) continue;
        const used = devices?.used ?? amountOf(node.requested, name);
        before.push(Math.min(1, used / total));
        after.push(Math.min(1, (used + amountOf(pod.requests, name)) / total));
      }
      const half = MAX_NODE_SCORE / 2;
      return half + Math.trunc((half + balanceOf(after) - balanceOf(before)) / 2);
    },
  };
}

const balanceOf = (fractions: readonly number[]): number =>
  Math.trunc((1 - standardDeviation(fractions)) * MAX_NODE_SCORE);

function standardDeviation(values: readonly number[]): number {
  const [first = 0, second = 0] = values;
  if (values.length < 2) return 0;
  if (values.length === 2) return Math.abs(first - second) / 2;
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
  return Math.sqrt(values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / values.length);
}
