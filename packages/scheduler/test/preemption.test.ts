import t from '@naru/testkit/tap';
import { Framework } from '../src/framework/framework.ts';
import type { PodInfo } from '../src/framework/pod-info.ts';
import { preempt } from '../src/framework/preemption.ts';
import { cacheOf, infoOf, newProfile } from './fixtures.ts';

const together = (app: string) => ({
  requiredDuringSchedulingIgnoredDuringExecution: [
    { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app } } },
  ],
});

const frameworkWith = (nominated: Readonly<Record<string, readonly PodInfo[]>>, profile = newProfile()): Framework =>
  new Framework(profile, { random: () => 0, nominations: { podsFor: (name) => nominated[name] ?? [] } });

await t.test('pods that are nominated for a node count for affinity and spreading', async (t) => {
  const nodes = [{ name: 'a' }, { name: 'b' }];
  const web = infoOf({ name: 'nominated', labels: { app: 'web' }, priority: 10 });
  const placesOf = (pod: PodInfo, nominated: PodInfo): string[] => {
    const framework = frameworkWith({ a: [nominated] });
    const cache = cacheOf(nodes);
    const prepared = framework.prepare(pod, cache);
    if (prepared.kind === 'rejected') return [];
    return cache.nodes
      .filter((node) => framework.filterWithNominated(pod, node, prepared.filters) === undefined)
      .map(({ name }) => name);
  };
  const apart = infoOf({ labels: { app: 'web' }, spec: { affinity: { podAntiAffinity: together('web') } } });
  t.same(placesOf(apart, web), ['b']);
  const shy = infoOf({ name: 'shy', priority: 10, spec: { affinity: { podAntiAffinity: together('web') } } });
  t.same(placesOf(apart, shy), ['b'], "the nominated pod's own anti-affinity counts too");
  const spread = infoOf({
    labels: { app: 'web' },
    spec: {
      topologySpreadConstraints: [
        {
          maxSkew: 1,
          topologyKey: 'kubernetes.io/hostname',
          whenUnsatisfiable: 'DoNotSchedule',
          labelSelector: { matchLabels: { app: 'web' } },
        },
      ],
    },
  });
  t.same(placesOf(spread, web), ['b']);
  t.same(placesOf(spread, infoOf({ name: 'other', priority: 10 })), ['a', 'b']);
});

await t.test('preemption prepares its filters once, however many victims there are', async (t) => {
  const pods = ['a', 'b', 'c'].flatMap((nodeName) =>
    Array.from({ length: 20 }, (_, i) => ({
      name: `${nodeName}${i}`,
      nodeName,
      labels: { app: 'small' },
      requests: { cpu: '200m' },
      priority: i === 0 ? 5 : 0,
    })),
  );
  const cache = cacheOf([{ name: 'a' }, { name: 'b' }, { name: 'c' }], pods);
  let prepared = 0;
  const profile = newProfile();
  const [first, ...others] = profile.filters;
  if (first === undefined) throw new Error('no filter');
  const counting = {
    ...first,
    preFilter: (...args: Parameters<NonNullable<typeof first.preFilter>>) => {
      prepared++;
      return first.preFilter?.(...args) ?? ({ kind: 'filter', state: undefined } as const);
    },
  };
  const framework = frameworkWith({}, { ...profile, filters: [counting, ...others] });
  const pod = infoOf({
    requests: { cpu: '1' },
    priority: 10,
    spec: { affinity: { podAntiAffinity: together('none') } },
  });
  const result = framework.schedule(pod, cache);
  if (result.kind !== 'unschedulable') throw new Error(result.kind);
  prepared = 0;
  const before = cache.nodes.map((node) => [node.requested.milliCpu, node.pods.size]);
  const preemption = preempt(framework, pod, result.diagnosis, cache, []);
  t.equal(prepared, 1);
  t.equal(preemption.kind === 'nominated' && preemption.victims.length, 5);
  t.same(
    cache.nodes.map((node) => [node.requested.milliCpu, node.pods.size]),
    before,
    'the cache is unchanged',
  );
});

await t.test('removing a victim also removes its anti-affinity', async (t) => {
  const guard = { nodeName: 'a', name: 'guard', spec: { affinity: { podAntiAffinity: together('web') } } };
  const cache = cacheOf([{ name: 'a' }], [guard, { nodeName: 'a', name: 'bystander' }]);
  const framework = frameworkWith({});
  const pod = infoOf({ labels: { app: 'web' }, priority: 10 });
  const result = framework.schedule(pod, cache);
  if (result.kind !== 'unschedulable') throw new Error(result.kind);
  t.match(preempt(framework, pod, result.diagnosis, cache, []), { nodeName: 'a', victims: [{ name: 'guard' }] });
  t.same(framework.schedule(pod, cache).kind, 'unschedulable', 'the dry run does not change the cache');
});
