// The role label of host nodes, on machines that are namespaces without a route out.
import assert from 'node:assert/strict';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensureKubectl } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';

await requireContainerd(t);
await ensureKubectl();
const names = ['first', 'second', 'worker'];
const { machines } = await startMachines(t, names);

/** The columns NAME and ROLES of `kubectl get nodes`. */
async function roles(): Promise<Record<string, string>> {
  const table = await machines.kubectl('first', 'get', 'nodes', '--no-headers');
  return Object.fromEntries(
    Array.from(table.matchAll(/^(\S+) +\S+ +(\S+)/gmu), ([, name = '', role = '']) => [name, role]),
  );
}

async function join(machine: string, ...flags: readonly string[]): Promise<void> {
  const [, args = ''] = /naru (join .*)$/mu.exec(await machines.naru('first', 'token', 'create', ...flags)) ?? [];
  await machines.naru(machine, ...args.split(' '), '--detach');
}

await t.test('the Nodes of control-plane machines have their role, also after they are deleted', async (t) => {
  for (const each of names) await machines.boot(each);
  await machines.naru('first', 'up', '--host-node', '--kv=1', '--apiservers=1', '--detach');
  t.same(await roles(), { first: 'control-plane' });
  await machines.naru('first', 'upgrade');
  await join('second', '--control-plane');
  await join('worker');
  const expected = { first: 'control-plane', second: 'control-plane', worker: '<none>' };
  t.same(await roles(), expected);
  t.notMatch(await machines.kubectl('first', 'get', 'nodes', '-o', 'jsonpath={..taints}'), /node-role/u);
  await machines.kubectl('first', 'delete', 'nodes', '--all');
  await t.resolves(eventually(async () => assert.deepEqual(await roles(), expected), { deadlineMs: 120_000 }));
});
