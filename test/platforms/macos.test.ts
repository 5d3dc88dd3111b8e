/** `naru up` under the limits of macOS, which macos-preload.ts imposes on every process. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually, reservePortBase, runProgram, type Result } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { processStartTime } from '../../packages/naru/src/host/processes/process-table.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { pretendPlatform } from '../e2e/other-platform.ts';

const root = join(import.meta.dirname, '..', '..');
const main = join(root, 'packages', 'naru', 'src', 'main.ts');
const wait = { deadlineMs: 120_000 };

using ports = await reservePortBase();
await using home = await mkdtempDisposable(join(tmpdir(), 'naru-macos-'));
const dataDir = join(home.path, 'Application Support', 'long'.repeat(20));
const violations = join(home.path, 'violations');
writeFileSync(violations, '');
const env = {
  HOME: home.path,
  TMPDIR: home.path,
  MACOS_VIOLATIONS: violations,
  NODE_OPTIONS: `--import=${import.meta.resolve('./macos-preload.ts')}`,
};

const attempt = async (line: string, dir = dataDir): Promise<Result> =>
  await runProgram(process.execPath, [main, ...line.split(' '), `--data-dir=${dir}`], {
    env,
    allowFailure: true,
    timeoutMs: 300_000,
  });

async function naru(line: string): Promise<string> {
  const { code, stdout, stderr } = await attempt(line);
  assert.equal(code, 0, stdout + stderr + readFileSync(violations, 'utf8'));
  return stdout;
}

const kubectl = async (line: string): Promise<string> =>
  (await runProgram('kubectl', line.split(' '), { cwd: root, env: { PATH: process.env['PATH'], HOME: home.path } }))
    .stdout;

/** @returns a function that counts the supervisor's processes that still run */
async function killSupervisor(): Promise<() => Promise<number>> {
  const { supervisorPid, processes } = await new ControlClient(dataDir).status();
  process.kill(supervisorPid, 'SIGKILL');
  await eventually(async () => (await processStartTime(supervisorPid)) === undefined);
  return async () =>
    (await Promise.all(processes.map(async ({ pid = 0 }) => await processStartTime(pid)))).filter(Boolean).length;
}

await using _cluster = {
  async [Symbol.asyncDispose]() {
    await attempt('reset');
  },
};

await t.test('what needs Linux is refused, with the alternatives', async (t) => {
  for (const line of ['up --runtime=process', 'up --runtime=containerd', 'up --apiservers=2'])
    t.match(await attempt(line), { code: 2, stderr: /Linux; use .*--runtime docker/u });
  t.match(await attempt('upgrade'), { code: 1, stderr: /requires Linux; run .* down/u });
  const onWindows = [...pretendPlatform('win32'), main, 'up', `--data-dir=${dataDir}`];
  t.match(await runProgram(process.execPath, onWindows, { allowFailure: true }), {
    code: 1,
    stdout: /runs Windows.*--runtime docker.*WSL 2.*startCluster\(\)/su,
  });
  t.notOk(existsSync(dataDir));
});

await t.test('the default cluster has hollow nodes, metrics and a dashboard', async (t) => {
  const output = await naru(`up --detach --port-base=${ports.portBase}`);
  t.match(output, /kill kv-leader.*Runtime: hollow.*To run images, .*naru\S* doctor$/msu);
  t.equal((await fetch(/dashboard: (\S+)/u.exec(output)?.[1] ?? '')).status, 200);
  await naru('kubeconfig merge');
  await kubectl('apply -f examples/hello.yaml');
  await kubectl('rollout status deployment/hello');
  await kubectl('logs deployment/hello');
  await eventually(async () => assert.match(await kubectl('top nodes'), /node-1 +\d+m.*\nnode-2 +\d+m/u), wait);
  t.match(await kubectl('get --raw /api/v1/nodes/node-1/proxy/stats/summary'), /"podRef"/u);
  t.match(await naru('status'), /kubelet-2 +kubelet +\d+ +running +0 +\d+ MiB/u);
  t.match(await naru('logs kv-1'), /listening/u);
});

await t.test('the store fails over, and a node and the API server restart', async (t) => {
  t.match(await naru('kill kv-leader'), /^killed kv-\d/u);
  await eventually(async () => await kubectl('label --overwrite namespace default after=failover'), wait);
  t.equal(await naru('kill node-2'), 'killed kubelet-2\n');
  await naru('restart node-2');
  await naru('restart apiserver-1');
  await eventually(async () => await kubectl('get --raw /api/v1/nodes/node-2/proxy/healthz'), wait);
});

await t.test("up and down end a killed supervisor's processes, but not from a copy of the directory", async (t) => {
  const running = await killSupervisor();
  t.match((await attempt('status')).stderr, /9 of its processes still run/u);
  const copy = join(home.path, 'copy');
  for (const file of ['cluster.json', 'processes.json']) cpSync(join(dataDir, file), join(copy, file));
  t.match((await attempt('down', copy)).stderr, /no cluster is running/u);
  t.match(await naru('up --detach --nodes=17'), /killed processes left over/u);
  t.equal(await running(), 0);
  t.match(await kubectl('get namespaces -l after=failover'), /default/u);
  t.equal(await kubectl('get --raw /api/v1/nodes/node-17/proxy/healthz'), 'ok');
  const runningAgain = await killSupervisor();
  await naru('down');
  t.equal(await runningAgain(), 0);
});

await t.test('a reset stops the cluster, and removes its files and its context', async (t) => {
  t.match(await naru('up --detach --nodes=1'), /drained and removed node-2, .* and 11 more/u);
  await naru('reset');
  t.notOk(existsSync(dataDir));
  t.equal(await kubectl('config get-contexts -o name'), '');
  t.equal(readFileSync(violations, 'utf8'), '');
});
