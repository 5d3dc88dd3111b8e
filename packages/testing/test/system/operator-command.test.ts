import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });

/** Creates a ConfigMap, exits if that fails, and otherwise runs for ever. It appends its PID and its kubeconfig's path to $LOG. */
const PROGRAM = `
import { appendFileSync } from 'node:fs';
import { loadKubeconfig, RestClient } from '@naru/client';
appendFileSync(process.env.LOG, process.pid + ' ' + process.env.KUBECONFIG + '\\n');
const client = new RestClient(await loadKubeconfig(process.env.KUBECONFIG));
const body = { metadata: { name: 'made' } };
await client.raw('POST', '/api/v1/namespaces/default/configmaps', { body }).catch((error) => {
  if (error.code !== 409) throw error;
});
setInterval(() => {}, 1000);`;

/** The shell stays the program's parent, as `go run` does. */
const operatorOf = (log: string): { command: string[]; env: Record<string, string>; cwd: string } => ({
  command: ['sh', '-c', '"$0" --input-type=module -e "$1"; exit', process.execPath, PROGRAM],
  env: { LOG: log },
  cwd: import.meta.dirname,
});
const startsIn = (log: string): string[][] =>
  readFileSync(log, 'utf8')
    .trim()
    .split('\n')
    .map((line) => line.split(' '));

async function untilEnded(log: string): Promise<void> {
  await eventually(() => {
    for (const [pid] of startsIn(log))
      assert.ok(!existsSync(`/proc/${pid}`) || readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z '));
  });
}

await t.test('a command that exits after a fault is started again, and nothing of it is left', async (t) => {
  const log = join(t.testdir(), 'log');
  const scenario = async (): Promise<unknown> => await cluster.waitFor('ConfigMap/made');
  const report = await cluster.explore({ operator: operatorOf(log), scenario, patience: 1000 });
  t.match(report, { ok: true, trials: 4, failures: [] });
  await untilEnded(log);
  t.strictSame(
    startsIn(log).filter(([, kubeconfig = '']) => existsSync(kubeconfig)),
    [],
  );
});

await t.test('a command that cannot run is reported with its output', async (t) => {
  for (const [operator, message] of [
    [
      { command: ['./no-such-manager'] },
      /^\.\/no-such-manager exited with status 127\n.*no-such-manager.* (?:not found|No such file)/u,
    ],
    [{ command: ['sh', '-c', 'echo "bad $0" >&2; exit 3', '$flag; *'] }, /exited with status 3\nbad \$flag; \*$/u],
    // Long output is cut at the start of a line.
    [{ command: ['sh', '-c', 'seq 100000 101000; exit 1'] }, /status 1\n(?:\d{6}\n){100,300}101000$/u],
    [{ command: ['true'], cwd: '/no/such' }, /could not start in \/no\/such/u],
  ] as const)
    await t.rejects(cluster.runOperator({ operator }), { message });
  await t.rejects(cluster.runOperator({ operator: { command: ['sleep', '60'] }, timeout: 1000 }), {
    message: /within 1000 ms|more than 1000 ms/u,
  });
});

await t.test('a command ends with its cluster', async (t) => {
  const log = join(t.testdir(), 'log');
  const own = await startCluster({ nodes: 0 });
  await own.runOperator({ operator: operatorOf(log) });
  await own.stop();
  await t.resolves(untilEnded(log));
});

await t.test('a command ends when the test is killed', async (t) => {
  const log = join(t.testdir(), 'log');
  const script = `
    import { startCluster } from '@naru/naru';
    await (await startCluster({ nodes: 0 })).runOperator({ operator: ${JSON.stringify(operatorOf(log))} });
    process.kill(process.pid, 'SIGKILL');`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
    cwd: import.meta.dirname,
    stdio: 'inherit',
  });
  t.strictSame(await once(child, 'exit'), [null, 'SIGKILL']);
  await t.resolves(untilEnded(log));
  for (const [, kubeconfig = ''] of startsIn(log)) rmSync(kubeconfig);
});
