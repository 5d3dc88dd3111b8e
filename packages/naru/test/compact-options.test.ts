import t from '@naru/testkit/tap';
import { describeCluster, placeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { compactConflict } from '../src/machine/validate-options.ts';

const conflictOf = (options: SavedOptions): string | undefined => compactConflict(placeCluster(options));

await t.test('--compact implies one store member and one API server, and is saved', async (t) => {
  const dataDir = t.testdir();
  await saveOptions(await resolveOptions(dataDir, { compact: true }));
  const saved = await resolveOptions(dataDir, {});
  t.match(saved, { compact: true, kv: 1, apiservers: 1 });
  t.equal(conflictOf(saved), undefined);
  t.match(conflictOf({ ...saved, etcd: { servers: ['http://127.0.0.1:1'] } }), /external etcd/u);
  t.match(conflictOf({ ...saved, machine: { name: 'b', address: '127.0.0.2', labels: [] } }), /other machines/u);
});

await t.test('an existing cluster can become compact only if it has one store member', async (t) => {
  const dataDir = t.testdir();
  const options = await resolveOptions(dataDir, {});
  await saveOptions(options);
  t.match(conflictOf(await resolveOptions(dataDir, { compact: true })), /3 store members/u);
  await saveOptions({ ...options, kv: 1 });
  t.equal(conflictOf(await resolveOptions(dataDir, { compact: true })), undefined);
});

await t.test('a container node keeps its own processes', async (t) => {
  const { processes } = describeCluster(
    await resolveOptions(t.testdir(), { compact: true, nodes: 1, runtime: 'containerd' }),
  );
  t.same(
    processes.filter(({ compact }) => compact !== true).map(({ name }) => name),
    ['containerd-1', 'kubelet-1', 'kube-proxy-1'],
  );
});

await t.test('a cluster with a machine list or several API servers cannot be compact', async (t) => {
  const options = await resolveOptions(t.testdir(), { compact: true });
  const self = { name: 'a', address: '127.0.0.1', server: 'https://127.0.0.1:6443', members: [] };
  t.equal(conflictOf({ ...options, machines: { self, others: [] } }), 'a control plane that is open to other machines');
  t.equal(conflictOf({ ...options, apiservers: 2 }), '2 API servers (--apiservers)');
});
