import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseFlags } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { defaultConfig, parseConfig } from '../src/config/config.ts';
import { flags, toOptions } from '../src/flags.ts';
import type { Profile } from '../src/framework/framework.ts';
import { invalidConfigs, notPortableConfigs, orderedConfigs, validConfigs } from './config-cases.ts';
import { appSelector, cacheOf, infoOf, newFramework } from './fixtures.ts';

const head = 'apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n';

await t.test('without a file everything is upstream’s default', (t) => {
  const config = defaultConfig();
  t.match(config.leaderElection, { leaderElect: true, leaseDurationMs: 15_000, resourceName: 'kube-scheduler' });
  const [profile] = config.profiles;
  t.equal(profile?.schedulerName, 'default-scheduler');
  t.same(
    profile?.filters.map(({ name }) => name),
    [
      'NodeUnschedulable',
      'NodeName',
      'TaintToleration',
      'NodeAffinity',
      'NodePorts',
      'NodeResourcesFit',
      'VolumeRestrictions',
      'NodeVolumeLimits',
      'VolumeBinding',
      'VolumeZone',
      'PodTopologySpread',
      'InterPodAffinity',
      'DynamicResources',
      'NodeDeclaredFeatures',
    ],
  );
  t.same(Object.fromEntries(profile?.scorers.map(({ plugin, weight }) => [plugin.name, weight]) ?? []), {
    TaintToleration: 3,
    NodeAffinity: 2,
    PodTopologySpread: 2,
    InterPodAffinity: 2,
    DynamicResources: 2,
    NodeResourcesFit: 1,
    NodeResourcesBalancedAllocation: 1,
    ImageLocality: 1,
    VolumeBinding: 1,
  });
  t.end();
});

await t.test('a section that is left empty has the defaults', (t) => {
  t.same(parseConfig(`${head}leaderElection:\nprofiles:\n`).leaderElection, defaultConfig().leaderElection);
  t.end();
});

await t.test('a file sets leader election, backoff, profiles, plugins and weights', (t) => {
  const config = parseConfig(`${head}
clientConnection: { kubeconfig: /etc/scheduler.conf }
leaderElection: { leaderElect: false, leaseDuration: 30s }
podInitialBackoffSeconds: 2
percentageOfNodesToScore: 30
profiles:
  - schedulerName: packer
    plugins:
      score:
        disabled: [{ name: PodTopologySpread }]
        enabled: [{ name: NodeResourcesFit, weight: 7 }]
      multiPoint: { disabled: [{ name: InterPodAffinity }] }
    pluginConfig:
      - { name: NodeResourcesFit, args: { scoringStrategy: { type: MostAllocated } } }
  - { schedulerName: default-scheduler, percentageOfNodesToScore: 50 }
`);
  t.equal(config.kubeconfig, '/etc/scheduler.conf');
  t.match(config.leaderElection, { leaderElect: false, leaseDurationMs: 30_000, renewDeadlineMs: 10_000 });
  t.equal(config.podInitialBackoffMs, 2000);
  const [packer, plain] = config.profiles;
  t.same([packer?.percentageOfNodesToScore, plain?.percentageOfNodesToScore], [30, 50]);
  const scorers = packer?.scorers.map(({ plugin, weight }) => `${plugin.name}=${weight}`);
  t.ok(scorers?.includes('NodeResourcesFit=7'));
  t.notOk(scorers?.some((each) => /Spread|InterPod/u.test(each)));
  t.notOk(packer?.filters.some(({ name }) => name === 'InterPodAffinity'));
  t.ok(packer?.filters.some(({ name }) => name === 'PodTopologySpread'));
  t.end();
});

await t.test('preemption, pod affinity and balancing can be configured, and plugins be disabled', (t) => {
  const config = parseConfig(`${head}
profiles:
  - plugins:
      postFilter: { disabled: [{ name: DefaultPreemption }] }
      filter: { disabled: [{ name: VolumeBinding }, { name: DynamicResources }] }
      score: { disabled: [{ name: '*' }], enabled: [{ name: ImageLocality, weight: 5 }] }
    pluginConfig:
      - { name: InterPodAffinity, args: { hardPodAffinityWeight: 0 } }
      - { name: NodeResourcesBalancedAllocation, args: { resources: [{ name: cpu }, { name: example.com/gpu }] } }
`);
  const [profile] = config.profiles;
  t.equal(profile?.preempts, false);
  t.equal(profile?.filters.length, 12);
  t.same(
    profile?.scorers.map(({ plugin, weight }) => `${plugin.name}=${weight}`),
    ['ImageLocality=5'],
  );
  t.equal(defaultConfig().profiles[0]?.preempts, true);
  t.end();
});

await t.test('arguments of plugins take effect', (t) => {
  const profileWith = (name: string, args: string) =>
    parseConfig(`${head}\nprofiles: [{ pluginConfig: [{ name: ${name}, args: ${args} }] }]`).profiles[0] as Profile;
  const nodes = [
    { name: 'a', labels: { disk: 'ssd' }, allocatable: { cpu: '4', memory: '4Gi', 'example.com/gpu': '1' } },
    { name: 'b', allocatable: { cpu: '4', memory: '4Gi' } },
  ];
  const place = (profile: Profile, requests: Record<string, string>) =>
    newFramework(profile).schedule(
      infoOf({ requests }),
      cacheOf(nodes, [{ nodeName: 'a', requests: { cpu: '2', memory: '2Gi' } }]),
    );

  const ssd = '{ matchExpressions: [{ key: disk, operator: In, values: [ssd] }] }';
  const required = `requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [${ssd}] }`;
  const enforced = profileWith('NodeAffinity', `{ addedAffinity: { ${required} } }`);
  t.match(place(enforced, {}), { kind: 'fits', nodeName: 'a' });
  const away = newFramework(enforced).schedule(infoOf(), cacheOf([{ name: 'b' }]));
  const reasons = ["node(s) didn't match scheduler-enforced node affinity"];
  t.match(away, { diagnosis: { rejections: new Map([['b', { code: 'UnschedulableAndUnresolvable', reasons }]]) } });

  const gpu = { 'example.com/gpu': '2' };
  t.match(place(profileWith('NodeResourcesFit', '{}'), gpu), { kind: 'unschedulable' });
  for (const ignored of ['ignoredResources: [example.com/gpu]', 'ignoredResourceGroups: [example.com]'])
    t.match(place(profileWith('NodeResourcesFit', `{ ${ignored} }`), gpu), { kind: 'fits' }, ignored);

  const line = '[{ utilization: 0, score: 0 }, { utilization: 100, score: 10 }]';
  const packing = `{ scoringStrategy: { type: RequestedToCapacityRatio, requestedToCapacityRatio: { shape: ${line} } } }`;
  const packer = profileWith('NodeResourcesFit', packing);
  const fit = packer.scorers.find(({ plugin }) => plugin.name === 'NodeResourcesFit')?.plugin;
  const cache = cacheOf(nodes, [{ nodeName: 'a', requests: { cpu: '2', memory: '2Gi' } }]);
  const pod = infoOf({ requests: { cpu: '1', memory: '1Gi' } });
  const scores = cache.nodes.map((node) => fit?.score?.(pod, node, fit.preScore?.(pod, cache.nodes, cache)));
  t.same(scores, [75, 25]);

  const preemption = { minCandidateNodesPercentage: 0, minCandidateNodesAbsolute: 7 };
  t.same(profileWith('DefaultPreemption', JSON.stringify(preemption)).preemption, preemption);
  t.throws(
    () => profileWith('NodeResourcesFit', '{ scoringStrategy: { type: RequestedToCapacityRatio } }'),
    /shape: at least one/u,
  );
  t.throws(() => profileWith('DefaultPreemption', '{ minCandidateNodesPercentage: 101 }'), /valid range \[0, 100\]/u);
  t.end();
});

await t.test('files are accepted and refused as by kube-scheduler', (t) => {
  for (const [name, text] of Object.entries(validConfigs)) t.doesNotThrow(() => parseConfig(text), name);
  for (const [name, [text, field]] of Object.entries(invalidConfigs))
    t.throws(() => parseConfig(text), { name: 'UsageError', message: containing(field) }, name);
  t.end();
});

await t.test('zero values mean the defaults, and entries without effect cause a warning', (t) => {
  const { kubeconfig, leaderElection } = parseConfig(validConfigs.zeroValues);
  t.strictSame([kubeconfig, leaderElection], [undefined, defaultConfig().leaderElection]);
  t.match(parseConfig(validConfigs.noProfiles).profiles, [{ schedulerName: 'default-scheduler' }]);
  const cache = cacheOf([{ name: 'a' }, { name: 'b' }], [{ nodeName: 'b', requests: { cpu: '2' } }]);
  for (const text of [validConfigs.zeroWeight, validConfigs.noResources]) {
    const [profile] = parseConfig(text).profiles;
    t.match(newFramework(profile).schedule(infoOf(), cache), { nodeName: 'b' }, 'MostAllocated still scores CPU');
  }
  const { scorers = [] } = parseConfig(validConfigs.entryWithoutWeight).profiles[0] ?? {};
  t.equal(scorers.find(({ plugin }) => plugin.name === 'TaintToleration')?.weight, 1);
  t.same(parseConfig(validConfigs.removedPluginDisabled).warnings, [
    'profiles[0].plugins.multiPoint.disabled: plugin "CinderLimits" does not exist',
  ]);
  t.same(parseConfig(validConfigs.argsOfOtherPlugin).warnings, [
    'profiles[0].pluginConfig: plugin "Coscheduling" takes no configuration',
  ]);
  t.end();
});

await t.test('a file that only kube-scheduler refuses causes a warning, and its mistake has no effect', (t) => {
  for (const [name, [text, field]] of Object.entries(notPortableConfigs)) {
    const { warnings = [] } = parseConfig(text);
    t.ok(
      warnings.some((each) => each.includes(`${field}: not portable: kube-scheduler refuses`)),
      name,
    );
  }
  const profiles = (name: keyof typeof notPortableConfigs) => parseConfig(notPortableConfigs[name][0]).profiles;
  const summary = ([profile]: readonly Profile[]) => ({
    ...profile,
    filters: profile?.filters.map(({ name }) => name).toSorted(),
    scorers: profile?.scorers.map(({ plugin, weight }) => [plugin.name, weight]),
  });
  const defaults = summary(defaultConfig().profiles);
  for (const name of [
    'noQueueSort',
    'noBinder',
    'filterAsScore',
    'scoreAsFilter',
    'permitPlugin',
    'repeatedPlugin',
    'repeatedInMultiPoint',
  ] as const)
    t.strictSame(summary(profiles(name)), defaults, name);
  t.strictSame(summary(profiles('noPlugins')), { ...defaults, filters: [], scorers: [], preempts: false });
  t.same(
    profiles('unnamedProfile').map(({ schedulerName }) => schedulerName),
    ['a', 'default-scheduler'],
  );
  t.equal(profiles('unusedPercentage')[0]?.percentageOfNodesToScore, 1);
  t.end();
});

await t.test('filters run in the configured order, and a weight may be negative', (t) => {
  const filters = (text: string) => parseConfig(text).profiles[0]?.filters.map(({ name }) => name) ?? [];
  t.same(filters(orderedConfigs.movedFirst).slice(0, 3), ['VolumeZone', 'NodePorts', 'NodeUnschedulable']);
  t.equal(filters(orderedConfigs.movedLast).at(-1), 'NodeName');
  t.same(filters(orderedConfigs.onlyListed), ['NodePorts', 'NodeName']);
  t.equal(filters(orderedConfigs.movedInMultiPoint).at(-1), 'TaintToleration');
  t.match(parseConfig(validConfigs.negativeWeight).profiles[0]?.scorers[1], { weight: -1 });
  t.end();
});

await t.test('a default constraint honors its nodeTaintsPolicy', (t) => {
  const labels = { app: 'web' };
  const nodes = [{ name: 'a' }, { name: 'b', spec: { taints: [{ key: 't', effect: 'NoSchedule' }] } }];
  const cache = cacheOf(nodes, [{ nodeName: 'a', labels }], { defaultSelector: appSelector });
  const outcome = (text: string) =>
    newFramework(parseConfig(text).profiles[0]).schedule(infoOf({ labels }), cache).kind;
  t.equal(outcome(validConfigs.taintsPolicy), 'fits');
  t.equal(outcome(validConfigs.taintsPolicy.replace('Honor', 'Ignore')), 'unschedulable');
  t.end();
});

await t.test('an invalid configuration is rejected with a message that names the problem', (t) => {
  const cases: readonly [string, string, RegExp][] = [
    ['an unknown field', `${head}leaderElecton: {}`, /unknown field "leaderElecton"/u],
    ['an unknown field within', `${head}profiles: [{ plugin: {} }]`, /unknown field "profiles\[0\]\.plugin"/u],
    [
      'a wrong type',
      `${head}leaderElection: { leaderElect: 'yes' }`,
      /leaderElection\.leaderElect: must be a boolean/u,
    ],
    [
      'a bad duration',
      `${head}leaderElection: { leaseDuration: soon }`,
      /leaderElection\.leaseDuration: must be a duration/u,
    ],
    ['another kind', 'apiVersion: kubescheduler.config.k8s.io/v1\nkind: Pod', /kind: "Pod" is not/u],
    ['another version', 'apiVersion: v1\nkind: KubeSchedulerConfiguration', /apiVersion: "v1" is not/u],
    [
      'an unknown plugin',
      `${head}profiles: [{ plugins: { score: { enabled: [{ name: Nope }] } } }]`,
      /plugin "Nope" does not exist/u,
    ],
    [
      'two profiles of one name',
      `${head}profiles: [{ schedulerName: a }, { schedulerName: a }]`,
      /schedulerName: Duplicate value/u,
    ],
    [
      'a plugin that is absent',
      `${head}profiles: [{ plugins: { filter: { enabled: [{ name: EBSLimits }] } } }]`,
      /profiles\[0\]\.plugins\.filter: plugin "EBSLimits" does not exist/u,
    ],
    [
      'arguments of a plugin',
      `${head}profiles: [{ pluginConfig: [{ name: InterPodAffinity, args: { weight: 1 } }] }]`,
      /unknown field "profiles\[0\]\.pluginConfig\[0\]\.args\.weight"/u,
    ],
    [
      'a value out of range',
      `${head}profiles: [{ pluginConfig: [{ name: InterPodAffinity, args: { hardPodAffinityWeight: 101 } }] }]`,
      /hardPodAffinityWeight: not in valid range/u,
    ],
    [
      'a default constraint',
      `${head}profiles: [{ pluginConfig: [{ name: PodTopologySpread, args: { defaultingType: List, defaultConstraints: [{ maxSkew: 0 }] } }] }]`,
      /defaultConstraints\[0\]\.maxSkew/u,
    ],
    [
      'an extender without weight',
      `${head}extenders: [{ urlPrefix: 'http://127.0.0.1:1', prioritizeVerb: score }]`,
      /extenders\[0\]\.weight: must have a positive weight/u,
    ],
    [
      'two extenders that bind',
      `${head}extenders: [{ urlPrefix: 'http://a', bindVerb: bind }, { urlPrefix: 'http://b', bindVerb: bind }]`,
      /extenders: found 2 extenders implementing bind/u,
    ],
    [
      'an extender’s managed resource is not an extended resource',
      `${head}extenders: [{ urlPrefix: 'http://a', managedResources: [{ name: cpu }] }]`,
      /managedResources\[0\]\.name: "cpu" is an invalid extended resource name/u,
    ],
    [
      'an unknown field of an extender',
      `${head}extenders: [{ url: 'http://a' }]`,
      /unknown field "extenders\[0\]\.url"/u,
    ],
    ['no YAML', `${head}a: [`, /^--config: /u],
    ['a list', '[]', /must be an object/u],
  ];
  for (const [name, text, message] of cases) t.throws(() => parseConfig(text), { name: 'UsageError', message }, name);
  t.end();
});

await t.test('a usage error names the flag or the field', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-scheduler-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  const file = join(dir, 'config.yaml');
  await writeFile(file, `${head}bogus: 1\n`);
  const cases: readonly [string[], RegExp][] = [
    [[], /required flag: --kubeconfig/u],
    [[`--config=${file}`], /unknown field "bogus"/u],
    [['--master=http://127.0.0.1:1', '--healthz-bind-address=nowhere'], /--healthz-bind-address/u],
  ];
  for (const [args, message] of cases)
    await t.rejects(toOptions(parseFlags(flags, args), testEnvironment()), { name: 'UsageError', message });
});
