import t from '@naru/testkit/tap';
import { Readiness, type StoreGrace } from '../src/health/readiness.ts';

const running = (role: string) => ({ role, state: 'running' });
const exited = { role: 'kv', state: 'exited', exit: 'exit status 1' };
const starting = { role: 'kv', state: 'starting' };
const [kv, apiserver] = [running('kv'), running('apiserver')];
const grace: StoreGrace = { isBusy: () => false, deadlineMs: Infinity };

async function isReady(processes: Parameters<Readiness['update']>[0], nodes: readonly string[], options = grace) {
  const readiness = new Readiness(2, async () => await Promise.resolve(nodes), options);
  await readiness.update(processes);
  return readiness.seconds !== undefined;
}

await t.test('a machine is ready with all nodes and processes, or without a minority of failed members', async (t) => {
  const nodes = ['node-1', 'node-2'];
  t.equal(await isReady([kv, kv, kv, apiserver], nodes), true);
  t.equal(await isReady([kv, kv, kv, apiserver], ['node-1']), false, 'a node is missing');
  t.equal(await isReady([kv, kv, kv, { ...exited, role: 'scheduler' }], nodes), false, 'a component is missing');
  t.equal(await isReady([kv, kv, exited, apiserver], nodes), true);
  t.equal(await isReady([kv, exited, exited, apiserver], nodes), false, 'the store has no quorum');
  t.equal(await isReady([exited, apiserver], nodes, { ...grace, hasRemoteMembers: true }), true);
});

await t.test('it waits for a member that is starting or being replaced, until the deadline', async (t) => {
  const nodes = ['node-1', 'node-2'];
  t.equal(await isReady([kv, kv, starting, apiserver], nodes), false);
  t.equal(await isReady([kv, kv, exited, apiserver], nodes, { ...grace, isBusy: () => true }), false);
  t.equal(await isReady([kv, kv, starting, apiserver], nodes, { ...grace, deadlineMs: -1 }), true);
});
