import { join } from 'node:path';
import { ProcessCluster } from '@naru/testkit';
import { newestRelease } from '../../scripts/releases.ts';
import type { Bench } from '../bench.ts';
import { print } from '../machine.ts';
import type { Row, Target } from '../row.ts';
import { compareFailovers, compareIdle, comparePods, compareStarts, type Comparison } from './commit-comparison.ts';
import { deployHollowPods } from './hollow-pods.ts';
import { measurePodWork } from './pod-work.ts';
import { measureSecrets } from './secrets.ts';
import { measureCreates, measurePuts } from './writes.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 18_200;

/** How long and how often. */
interface Effort {
  readonly rounds: number;
  readonly idleSeconds: number;
  readonly kills: number;
  readonly loadSeconds: number;
  readonly pods: number;
  readonly manyPods: number;
}

const full: Effort = { rounds: 5, idleSeconds: 60, kills: 10, loadSeconds: 10, pods: 1000, manyPods: 8000 };
const quick: Effort = { rounds: 1, idleSeconds: 10, kills: 2, loadSeconds: 2, pods: 100, manyPods: 800 };

type Measure = (cluster: ProcessCluster, effort: Effort) => Promise<readonly Row[]>;

const below = (bound: number): Target => ({ kind: 'below', bound });

const againstCommit: Readonly<Record<string, (comparison: Comparison) => Promise<readonly Row[]>>> = {
  start: compareStarts,
  pods: comparePods,
  idle: async (each) => await compareIdle(each, []),
  compact: async (each) => await compareIdle(each, ['--compact', '--nodes=1']),
  failover: compareFailovers,
};

/** In turn on one cluster as `naru up` makes it. */
const onDefaultCluster = {
  apply: async (cluster) => {
    const manifest = join(root, 'examples', 'hello.yaml');
    const started = performance.now();
    await cluster.kubectl('apply', '-f', manifest);
    await cluster.kubectl('wait', '--for=jsonpath={.status.readyReplicas}=3', 'deployment/hello', '--timeout=60s');
    const ours = (performance.now() - started) / 1000;
    await cluster.kubectl('delete', '-f', manifest);
    return [{ work: 'kubectl apply of hello.yaml, until 3 pods are Ready', unit: 's', ours, must: below(3) }];
  },
  creates: async (cluster, { loadSeconds }) => await measureCreates(cluster, loadSeconds),
  puts: async (cluster, { loadSeconds }) => await measurePuts(cluster, loadSeconds),
} as const satisfies Readonly<Record<string, Measure>>;

/** Each on a new cluster of hollow nodes. */
const onHollowCluster = {
  'pod-work': async (cluster, { pods }) => await measurePodWork(cluster, pods),
  'many-pods': async (cluster, { manyPods }) => {
    const { readySeconds, goneSeconds } = await deployHollowPods(cluster, manyPods);
    const work = `Deployment of ${manyPods.toLocaleString('en')} hollow pods, all Running`;
    return [
      { work, unit: 's', ours: readySeconds, must: below(90), aim: below(40) },
      { work: '  all deleted', unit: 's', ours: goneSeconds },
    ];
  },
} as const satisfies Readonly<Record<string, Measure>>;

const names: readonly string[] = [
  ...Object.keys(againstCommit),
  ...Object.keys(onDefaultCluster),
  'secrets',
  ...Object.keys(onHollowCluster),
];

const usage = `usage: npm run bench -- cluster [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Measures whole clusters started by naru up.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds, and a tenth of the pods.
--commit: the commit to compare with; default: ${newestRelease.version}, the last release.
`;

/** How fast and how large a cluster of real processes is. */
export const clusterBench: Bench = {
  names,
  usage,
  sides: { ours: 'naru', theirs: 'other commit' },
  takesCommit: true,
  async measure({ quick: isQuick, only, commit = newestRelease.version }, rows) {
    const effort = isQuick ? quick : full;
    const measure = async (cluster: ProcessCluster, [name, work]: readonly [string, Measure]): Promise<void> => {
      print(`measuring ${name}`);
      rows.push(...(await work(cluster, effort)));
    };
    const wanted = (measures: Readonly<Record<string, Measure>>): readonly (readonly [string, Measure])[] =>
      Object.entries(measures).filter(([name]) => only.includes(name));
    for (const [name, compare] of Object.entries(againstCommit)) {
      if (!only.includes(name)) continue;
      print(`measuring ${name}`);
      rows.push(...(await compare({ root, commit, portBase: PORT_BASE, ...effort })));
    }
    const onDefault = wanted(onDefaultCluster);
    if (onDefault.length > 0) {
      // The first start compiles and certifies; what is measured is one as a user has from then on.
      await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE });
      await cluster.naru('down');
      await cluster.up();
      for (const each of onDefault) await measure(cluster, each);
    }
    if (only.includes('secrets')) rows.push(...(await measureSecrets({ root, portBase: PORT_BASE })));
    for (const each of wanted(onHollowCluster)) {
      await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags: ['--runtime=hollow'] });
      await measure(cluster, each);
    }
  },
};
