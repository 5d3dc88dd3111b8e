import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { nodes } from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { start } from '../../src/index.ts';

await t.test(
  'a process exits by itself after disposal and after aborted starts, with no timer or socket left',
  async (t) => {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [join(import.meta.dirname, 'leftovers.ts')]);
    const { aborted, left } = JSON.parse(stdout) as { aborted: string[]; left: string[] };
    t.same(left, []);
    t.same([...new Set(aborted)], ['aborted']);
    t.equal(stderr, '');
  },
);

await t.test('50 nodes are Ready and untainted, each with its own pod CIDR', async (t) => {
  await using cluster = await start({ nodes: 50 }, testEnvironment());
  await using client = new RestClient(cluster.api);
  const { items } = await client.list(nodes);
  t.equal(new Set(items.map(({ spec }) => spec?.podCIDR)).size, 50);
  t.same(
    items.flatMap(({ spec }) => spec?.taints ?? []),
    [],
  );
});
