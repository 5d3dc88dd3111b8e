import { spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { bundleOf, makeBundles } from '@naru/bundler';

const root = join(import.meta.dirname, '..', '..');
await makeBundles(root);
const dir = await mkdtemp(join(tmpdir(), 'naru-test-'));
t.teardown(async () => await rm(dir, { recursive: true, force: true }));
process.env['TMPDIR'] = dir;
process.env['NODE_COMPILE_CACHE'] ??= join(root, '.cache', 'compile');

/** The command lines of the processes that name the temporary directory. */
async function clusterProcesses(): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/u.test(name));
  const lines = await Promise.all(
    pids.map(async (pid) => await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
  );
  return lines.filter((line) => line.includes(dir));
}

await t.test(
  'two clusters with { processes: true } run concurrently, survive faults, and leave no process or file',
  async (t) => {
    const source = `import { startCluster } from '${pathToFileURL(bundleOf(root, 'index')).href}';
    const cluster = await startCluster({ processes: true, nodes: 0, log: 'info', controllers: ['*', '-serviceaccount'] });
    console.log(JSON.stringify([cluster.server, await cluster.list('ServiceAccount')]));
    await cluster.waitFor('Pod/none', () => true, { timeout: '10m' });`;
    const other = spawn(process.execPath, ['--input-type=module', '--eval', source]);
    t.teardown(() => void other.kill('SIGKILL'));
    let log = '';
    other.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
    const printed = Promise.race([once(other.stdout, 'data'), once(other, 'close').then(() => [log])]);
    await using cluster = await startCluster({ processes: true });
    const [otherServer, otherAccounts] = JSON.parse(String((await printed)[0])) as unknown[];
    t.not(otherServer, cluster.server);
    t.strictSame(otherAccounts, []);

    // The guard process inherits stderr, so the pipe closes when it has cleaned up.
    other.kill('SIGKILL');
    await once(other, 'close');
    t.match(log, /"name":"kv-raft"/u);
    t.equal((await readdir(dir)).length, 1, "the killed process's directory is gone");
    t.equal((await clusterProcesses()).filter((line) => line.includes('kv-raft.mjs')).length, 3);

    const running = cluster.waitFor('Pod/a', ({ status }) => status.phase === 'Running', { timeout: '3m' });
    const [leader = '', ...rest] = await cluster.kill('kv-leader');
    t.match([leader, rest.length], [/^kv-[123]$/u, 0]);
    await cluster.failNode('node-1');
    const pod = '{ apiVersion: v1, kind: Pod, metadata: { name: a }, spec: { containers: [{ name: a, image: a }] } }';
    await eventually(async () => await cluster.apply(pod), { deadlineMs: 60_000 });
    t.strictSame(await cluster.restart(leader), [leader]);
    t.equal((await cluster.get('Pod/a')).status.phase, 'Pending');
    await cluster.recoverNode('node-1');
    t.equal((await running).spec.nodeName, 'node-1');
    await cluster.failPod('Pod/a', { exitCode: 3 });
    const restarted = await cluster.waitFor('Pod/a', ({ status }) => status.containerStatuses[0].restartCount === 1);
    t.equal(restarted.status.containerStatuses[0].lastState.terminated.exitCode, 3);

    const kubeconfig = join(t.testdir(), 'kubeconfig');
    await writeFile(kubeconfig, await cluster.kubeconfigFor({ user: 'ada' }));
    await using client = new RestClient(await loadKubeconfig(kubeconfig));
    await t.rejects(client.raw('GET', '/api/v1/nodes'), { code: 403, message: /User "ada"/u });
    const { cert, caBundle } = await cluster.webhookCertificate();
    const serving = new X509Certificate(cert);
    t.ok(
      serving.checkIP('127.0.0.1') && serving.verify(new X509Certificate(Buffer.from(caBundle, 'base64')).publicKey),
    );
    await t.rejects(cluster.advance('1h'), { message: 'advance() is not available with { processes: true }' });
    await t.rejects(cluster.snapshot(), { message: 'snapshot() is not available with { processes: true }' });
    await t.rejects(cluster.kill('kv-9'), { message: /^unknown process or node: kv-9/u });
    await t.rejects(cluster.failNode('kv-1'), { message: 'the cluster has no node "kv-1"' });

    await cluster.stop();
    t.strictSame([await clusterProcesses(), await readdir(dir)], [[], []]);
  },
);

await t.test('a component that rejects its flags fails the start with its message', async (t) => {
  await t.rejects(startCluster({ controllers: ['ferry'], processes: true }), {
    name: 'ClusterError',
    message: /"ferry" is not in the list/u,
  });
});
