import assert from 'node:assert/strict';
import { makeBundles } from '@naru/bundler';
import { messageOf } from '@naru/component/message-of';
import { ProcessCluster } from '@naru/testkit';
import { LimitedCluster, secrets } from '../../test/robustness/limited-cluster.ts';
import { MemoryCgroup, whyNoMemoryCgroup } from '../../test/robustness/memory-cgroup.ts';
import { print } from '../machine.ts';
import { notMeasured, type Row } from '../row.ts';

interface Options {
  readonly root: string;
  readonly portBase: number;
}

interface Shape {
  readonly name: string;
  readonly limitMib: number;
  readonly flags: readonly string[];
  readonly secretsMin: number;
}

export const compactShape: Shape = {
  name: 'compact in 512 MiB',
  limitMib: 512,
  flags: ['--compact', '--nodes=1'],
  secretsMin: 489,
};
const defaultShape: Shape = { name: 'default in 1 GiB', limitMib: 1024, flags: [], secretsMin: 400 };

async function fillAndRestart({ limitMib, flags }: Shape, options: Options) {
  await using cgroup = new MemoryCgroup(limitMib);
  await using cluster = await ProcessCluster.create(options);
  const api = new LimitedCluster(cluster, cgroup);
  await api.up(flags);
  await api.ok('POST', '/api/v1/namespaces', { metadata: { name: 'fill' } });
  const { created, refusals } = await api.createUntilRefused(secrets);
  for (const refusal of refusals) assert.match(refusal, /the cluster is full/u);
  const fillMib = cgroup.takePeakMib();
  await cluster.naru('down');
  await api.up();
  assert.equal(await api.count(secrets.path), created, 'the restart changed the number of Secrets');
  assert.equal(cgroup.oomKills, 0, 'the kernel killed a process');
  return { created, fillMib, restartMib: cgroup.takePeakMib() };
}

/** How many large Secrets a cluster accepts within a memory limit, and still lists after a restart. */
export async function measureSecrets(options: Options, shapes = [compactShape, defaultShape]): Promise<readonly Row[]> {
  const obstacle = whyNoMemoryCgroup();
  if (obstacle !== false) return [notMeasured(`${secrets.name} that fit`, obstacle)];
  // Bundling must not count against the limits.
  await makeBundles(options.root, () => undefined);
  const rows: Row[] = [];
  for (const shape of shapes) {
    const work = `${secrets.name} that fit: ${shape.name}`;
    print(`measuring ${work}`);
    const row = { work, unit: 'Secrets', must: { kind: 'above', bound: shape.secretsMin } } as const;
    try {
      const { created, fillMib, restartMib } = await fillAndRestart(shape, options);
      rows.push(
        { ...row, ours: created },
        { work: '  peak memory while they are created', unit: 'MiB', ours: fillMib },
        { work: '  peak memory of a restart and a list', unit: 'MiB', ours: restartMib },
      );
    } catch (error) {
      print(`${work}: FAILED: ${messageOf(error)}`);
      rows.push({ ...row, ours: Number.NaN });
    }
  }
  return rows;
}
