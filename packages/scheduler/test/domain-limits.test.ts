// Passing over whole domains, and taking their sums from the cache, must give the answers of a walk over all nodes.
import assert from 'node:assert/strict';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled } from '@naru/testkit/scale';
import type { ScheduleResult } from '../src/framework/framework.ts';
import type { Plugin } from '../src/framework/plugin.ts';
import { newPodInfo, type PodInfo } from '../src/framework/pod-info.ts';
import { newCache, newFramework, newNode, newPod, newProfile } from './fixtures.ts';

interface Wishes {
  readonly app: string;
  readonly together: readonly string[];
  readonly spread: readonly string[];
}

/** No node here has taints, but a constraint that honours them is counted node by node. */
function podOf(
  name: string,
  { app, together, spread }: Wishes,
  nodeTaintsPolicy: 'Honor' | 'Ignore' = 'Ignore',
): PodInfo {
  const labelSelector = { matchLabels: { app } };
  const terms = together.map((topologyKey) => ({ topologyKey, labelSelector }));
  const spec = {
    affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } },
    topologySpreadConstraints: spread.map((topologyKey) => ({
      topologyKey,
      labelSelector,
      nodeTaintsPolicy,
      maxSkew: 1,
      whenUnsatisfiable: 'DoNotSchedule' as const,
    })),
  };
  return newPodInfo(newPod({ name, labels: { app }, requests: { cpu: '1' }, spec }));
}

const withoutLimits = (plugin: Plugin): Plugin => ({
  ...plugin,
  preFilter(pod, snapshot) {
    const result = plugin.preFilter?.(pod, snapshot) ?? { kind: 'filter', state: undefined };
    return result.kind === 'filter' ? { ...result, limits: [] } : result;
  },
});

const answerOf = (result: ScheduleResult): unknown =>
  result.kind === 'fits' ? [result.nodeName, result.feasible.map(({ name }) => name), result.diagnose()] : result;

const keys = fc.subarray(['zone', 'rack']);
const node = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const domain = fc.constantFrom('1', '2', '3');
const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ app: fc.constantFrom('web', 'db'), together: keys, spread: keys }) },
  {
    weight: 4,
    arbitrary: fc.record({ name: node, labels: fc.record({ zone: domain, rack: domain }, { requiredKeys: [] }) }),
  },
  { weight: 1, arbitrary: fc.record({ removed: node }) },
);

await t.test(
  'limiting the search to topology domains gives the same nodes and reasons as a full scan, while nodes change',
  async (t) => {
    const outcomes = { fits: 0, unschedulable: 0 };
    fc.assert(
      fc.property(fc.array(step, { minLength: 30 }), (history) => {
        const cache = newCache();
        const quick = newFramework();
        const thorough = newFramework(newProfile({ filters: quick.profile.filters.map(withoutLimits) }));
        for (const [i, each] of history.entries())
          if ('removed' in each) cache.removeNode(each.removed);
          else if ('labels' in each) cache.setNode(newNode(each));
          else {
            const pod = podOf(`p${i}`, each);
            const result = quick.schedule(pod, cache);
            assert.deepEqual(answerOf(result), answerOf(thorough.schedule(podOf(`p${i}`, each, 'Honor'), cache)));
            outcomes[result.kind]++;
            if (result.kind === 'fits') cache.assumePod(pod, result.nodeName);
          }
      }),
      propertyRuns(60),
    );
    t.ok(Math.min(outcomes.fits, outcomes.unschedulable) > scaled(100), 'both outcomes were compared');
  },
);

await t.test("filters run only in the zone of a pod's peers", async (t) => {
  const cache = newCache();
  for (let i = 0; i < 50; i++) cache.setNode(newNode({ name: `n${i}`, labels: { zone: `z${i % 10}` } }));
  const wishes = { app: 'web', together: ['zone'], spread: [] };
  cache.setPod(podOf('first', wishes), 'n3');
  const filtered: string[] = [];
  const witness: Plugin = { name: 'Witness', events: [], filter: (_pod, { name }) => void filtered.push(name) };
  newFramework(newProfile({ filters: [witness, ...newProfile().filters] })).schedule(podOf('second', wishes), cache);
  t.strictSame(filtered, ['n3', 'n13', 'n23', 'n33', 'n43']);
});
