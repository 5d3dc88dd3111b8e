import { join } from 'node:path';
import { ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import type { Bench } from '../bench.ts';
import { median, print } from '../machine.ts';
import type { Row, Target } from '../row.ts';
import { measureFailover } from './failover.ts';
import { deployHollowPods } from './hollow-pods.ts';
import { measureIdle } from './idle.ts';
import { measureCreates, measurePuts } from './writes.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 18_200;

/** How long and how often. */
interface Effort {
  readonly starts: number;
  readonly idleSeconds: number;
  readonly kills: number;
  readonly loadSeconds: number;
  readonly pods: number;
  readonly manyPods: number;
}

const full: Effort = { starts: 5, idleSeconds: 60, kills: 10, loadSeconds: 10, pods: 1000, manyPods: 8000 };
const quick: Effort = { starts: 1, idleSeconds: 10, kills: 2, loadSeconds: 2, pods: 100, manyPods: 800 };

type Measure = (cluster: ProcessCluster, effort: Effort) => Promise<readonly Row[]>;

const below = (bound: number): Target => ({ kind: 'below', bound });

/** In turn on one cluster as `naru up` makes it. */
const onDefaultCluster = {
  start: async (cluster, { starts }) => {
    const seconds: number[] = [];
    for (let i = 0; i < starts; i++) {
      await cluster.naru('down');
      await cluster.up();
      seconds.push((await new ControlClient(cluster.dataDir).status()).readySeconds ?? Number.NaN);
    }
    return [
      {
        work: 'naru up, existing data directory, until ready',
        unit: 's',
        ours: median(seconds),
        must: below(3),
        aim: below(2),
      },
    ];
  },
  idle: async (cluster, { idleSeconds }) => await measureIdle(cluster, idleSeconds),
  apply: async (cluster) => {
    const manifest = join(root, 'examples', 'hello.yaml');
    const started = performance.now();
    await cluster.kubectl('apply', '-f', manifest);
    await cluster.kubectl('wait', '--for=jsonpath={.status.readyReplicas}=3', 'deployment/hello', '--timeout=60s');
    const ours = (performance.now() - started) / 1000;
    await cluster.kubectl('delete', '-f', manifest);
    return [{ work: 'kubectl apply of hello.yaml, until 3 pods are Ready', unit: 's', ours, must: below(3) }];
  },
  failover: async (cluster, { kills }) => await measureFailover(cluster, kills),
  creates: async (cluster, { loadSeconds }) => await measureCreates(cluster, loadSeconds),
  puts: async (cluster, { loadSeconds }) => await measurePuts(cluster, loadSeconds),
} as const satisfies Readonly<Record<string, Measure>>;

/** Each on a new cluster of hollow nodes. */
const onHollowCluster = {
  pods: async (cluster, { pods }) => {
    const { readySeconds, goneSeconds } = await deployHollowPods(cluster, pods);
    const work = `Deployment of ${pods.toLocaleString('en')} hollow pods`;
    return [
      { work: `${work}, all Running`, unit: 's', ours: readySeconds, must: below(8), aim: below(5) },
      { work: `${work}, all deleted`, unit: 's', ours: goneSeconds, must: below(8), aim: below(5) },
    ];
  },
  'many-pods': async (cluster, { manyPods }) => {
    const { readySeconds, goneSeconds } = await deployHollowPods(cluster, manyPods);
    const work = `Deployment of ${manyPods.toLocaleString('en')} hollow pods, all Running`;
    return [
      { work, unit: 's', ours: readySeconds, must: below(90), aim: below(40) },
      { work: '  all deleted', unit: 's', ours: goneSeconds },
    ];
  },
} as const satisfies Readonly<Record<string, Measure>>;

const names: readonly string[] = [...Object.keys(onDefaultCluster), ...Object.keys(onHollowCluster)];

const usage = `usage: npm run bench -- cluster [--quick] [--only NAME[,NAME…]]

Measures whole clusters started by naru up.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds, and a tenth of the pods.
`;

/** How fast and how large a cluster of real processes is. */
export const clusterBench: Bench = {
  names,
  usage,
  sides: { ours: 'naru' },
  async measure({ quick: isQuick, only }, rows) {
    const effort = isQuick ? quick : full;
    const measure = async (cluster: ProcessCluster, [name, work]: readonly [string, Measure]): Promise<void> => {
      print(`measuring ${name}`);
      rows.push(...(await work(cluster, effort)));
    };
    const wanted = (measures: Readonly<Record<string, Measure>>): readonly (readonly [string, Measure])[] =>
      Object.entries(measures).filter(([name]) => only.includes(name));
    const onDefault = wanted(onDefaultCluster);
    if (onDefault.length > 0) {
      // The first start compiles and certifies; what is measured is one as a user has from then on.
      await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE });
      await cluster.naru('down');
      await cluster.up();
      for (const each of onDefault) await measure(cluster, each);
    }
    for (const each of wanted(onHollowCluster)) {
      await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags: ['--runtime=hollow'] });
      await measure(cluster, each);
    }
  },
};
