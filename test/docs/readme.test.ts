// The README's tour without Docker, on process pods. This is the default suite's only cluster of real processes. To save time, it has one API
// server and one node; test/e2e/long/tour.test.ts starts the same command with two of each.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ProcessCluster } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { onPath } from '../../scripts/programs.ts';
import { failOver } from '../e2e/failover.ts';
import { codeOf, commandsOf } from '../e2e/manual.ts';
import { quote, ShellSession } from '../e2e/shell-session.ts';

const [start = '', useKubeconfig = '', ...queries] = await commandsOf('README.md', 'Run it without Docker');
const shell = new ShellSession({
  cwd: join(import.meta.dirname, '..', '..'),
  env: { ...process.env, npm_config_update_notifier: 'false', NO_PROXY: '127.0.0.1', no_proxy: '127.0.0.1' },
});

await using cluster = await ProcessCluster.create();

await t.test('naru status exits with status 1 if no cluster is running', slow, async (t) => {
  t.match(await cluster.naruResult('status'), { code: 1, stderr: /^naru: no cluster is running in /u });
});

const flags = `--runtime process --apiservers 1 --nodes 1 --port-base ${cluster.portBase} --data-dir ${quote(cluster.dataDir)}`;
const terminal = shell.open(`${start} -- ${flags}`);
await using _ = { [Symbol.asyncDispose]: async () => await terminal.interrupt() };

/** Sends the request of the README's curl command, for a machine without curl. */
async function likeCurl(command: string): Promise<string> {
  const pem = await readFile(join(cluster.dataDir, 'admin.pem'));
  const dispatcher = new Agent({ pipelining: 0, connect: { ca: pem, cert: pem, key: pem } });
  return await (await request(command.split(' ').at(-1) ?? '', { dispatcher })).body.text();
}

await t.test('npm start reports each phase until the cluster is ready', async (t) => {
  t.equal(start, 'npm start');
  await terminal.sees(/Ctrl-C stops the cluster/u);
  t.match(
    terminal.shown.replaceAll(/ \(\d.*\)$/gmu, ''),
    /generating certificates\n[^]* {2}store ready\n[^]* {2}API ready\n[^]* {2}nodes ready\ndashboard: http:\S+\nready in /u,
  );
});

await t.test('kubectl and curl list the nodes', async (t) => {
  t.match(queries, [/^kubectl /u, /^curl /u]);
  await shell.type(useKubeconfig.replace('$PWD/.naru', quote(cluster.dataDir)));
  const hasCurl = (await onPath('curl')) !== undefined;
  for (const query of queries) {
    const command = query.replace('https://127.0.0.1:6443', cluster.server).replaceAll('.naru', quote(cluster.dataDir));
    const output = command.startsWith('curl ') && !hasCurl ? await likeCurl(command) : await shell.type(command);
    t.match(output, /\bnode-1\b/u, query);
  }
});

const skip = (await onPath('curl')) === undefined && 'curl is not installed';
await t.test("the form for Windows' curl lists the nodes without a client certificate", { skip }, async (t) => {
  // After the line that sets KUBECONFIG, both shells have the same syntax.
  const [, ...lines] = (await codeOf('README.md', 'powershell')).trim().split('\n');
  const script = lines
    .join(' && ')
    .replace('curl.exe', 'curl --noproxy localhost')
    .replace('6443', new URL(cluster.server).port);
  t.match(
    await shell.type(`(cd ${quote(cluster.dataDir)} && export KUBECONFIG=admin.kubeconfig && ${script})`),
    /"node-1"/u,
  );
});

await t.test("writes continue after the store's leader is killed", async (t) => await failOver(t, cluster));

await t.test('Ctrl-C stops the cluster', async (t) => {
  await terminal.interrupt();
  t.match(terminal.shown, /^stopping…$/mu);
  await t.rejects(request(cluster.server), { code: 'ECONNREFUSED' });
});
