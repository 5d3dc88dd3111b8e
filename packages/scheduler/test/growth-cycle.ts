import type { Node, Pod, Stored } from '@naru/api';
import type { Measure } from '@naru/testkit';
import type { ClusterEvent } from '../src/framework/cluster-event.ts';
import { fitErrorMessage } from '../src/framework/diagnosis.ts';
import type { DeviceSnapshot } from '../src/framework/plugin.ts';
import { newPodInfo } from '../src/framework/pod-info.ts';
import { preempt } from '../src/framework/preemption.ts';
import { newCache, newFramework, newNode } from './fixtures.ts';

const noClaims: Partial<DeviceSnapshot> = { claim: () => undefined, providerOf: () => undefined };

export interface Cycle {
  readonly pod: Stored<Pod>;
  /** Runs on the node already, with a lower priority. */
  readonly neighbor?: Stored<Pod>;
  readonly node?: Stored<Node>;
}

/** Measures the cache, a scheduling cycle with preemption, and each plugin's filter, score and queueing hints. */
export async function measureCycle(cycle: Cycle, measure: Measure): Promise<void> {
  const { neighbor = cycle.pod, node = newNode({ name: 'node' }) } = cycle;
  const cache = newCache({ devices: noClaims as DeviceSnapshot });
  const framework = newFramework();
  const pod = await measure('pod info', () => newPodInfo(cycle.pod));
  const other = { ...newPodInfo(neighbor), uid: 'neighbor', priority: -1 };
  await measure('cache', () => {
    cache.setNode(node);
    cache.setPod(other, node.metadata.name);
  });
  await measure('schedule', () => {
    const result = framework.schedule(pod, cache);
    if (result.kind === 'fits') return;
    fitErrorMessage(result.diagnosis);
    preempt(framework, pod, result.diagnosis, cache, []);
  });
  // A cycle ends at the first rejection, and does not score a single node.
  await measure('filters', () => {
    const prepared = framework.prepare(pod, cache);
    if (prepared.kind === 'rejected') return;
    for (const info of cache.nodes) for (const each of prepared.filters) framework.filter(pod, info, [each]);
  });
  await measure('scores', () => framework.score(pod, cache.nodes, cache));
  const events: ClusterEvent[] = [
    { kind: 'AssignedPodAdd', pod: other },
    { kind: 'AssignedPodUpdate', pod: other, old: pod },
    { kind: 'AssignedPodDelete', pod: other },
    { kind: 'PodUpdate', pod, old: other },
    { kind: 'NodeAdd', node },
    { kind: 'NodeUpdate', node, old: newNode({ name: node.metadata.name }) },
  ];
  for (const plugin of framework.profile.filters)
    await measure(`hints of ${plugin.name}`, () => {
      for (const { kind, hint } of plugin.events)
        for (const event of events) if (event.kind === kind) hint?.(pod, event);
    });
  await measure('removal', () => cache.removePod(other.uid));
}
