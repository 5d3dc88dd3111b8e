import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });

/** Creates a ConfigMap, exits with $STATUS if that fails, and otherwise runs for ever. It appends its PID and its kubeconfig's path to $LOG. */
const PROGRAM = `
import { appendFileSync } from 'node:fs';
import { loadKubeconfig, RestClient } from '@naru/client';
appendFileSync(process.env.LOG, process.pid + ' ' + process.env.KUBECONFIG + '\\n');
const client = new RestClient(await loadKubeconfig(process.env.KUBECONFIG));
const body = { metadata: { name: 'made' } };
console.error('starting');
await client.raw('POST', '/api/v1/namespaces/default/configmaps', { body }).catch((error) => {
  if (error.code === 409) return;
  console.error(new Error(error.message), '\\n' + 'a long shutdown\\n'.repeat(500));
  process.exit(Number(process.env.STATUS));
});
setInterval(() => {}, 1000);`;

/** The shell stays the program's parent, as `go run` does. */
const operatorOf = (log: string, status = 2): { command: string[]; env: Record<string, string>; cwd: string } => ({
  command: ['sh', '-c', '"$0" --input-type=module -e "$1"; exit', process.execPath, PROGRAM],
  env: { LOG: log, STATUS: String(status) },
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

const scenario = async (): Promise<unknown> => await cluster.waitFor('ConfigMap/made');

await t.test('a crash is a failure, which is printed at once and has its whole output in a file', async (t) => {
  const operator = operatorOf(join(t.testdir(), 'log'));
  const printed: string[] = [];
  t.capture(process.stderr, 'write', (text: unknown) => printed.push(String(text)) > 0);
  const options = { operator, scenario, patience: 1000, budget: { failures: 1 } };
  const { failures, summary } = await cluster.explore({ ...options, faults: ['refuse'] });
  const [{ reason, output, outputFile = '', replay } = assert.fail(summary)] = failures;
  t.teardown(() => rmSync(outputFile, { force: true }));
  t.match(reason, /^the operator crashed: sh exited with status 2;/u);
  t.match(output, /^Error: Internal error occurred: injected fault\n {4}at /u);
  t.match(readFileSync(outputFile, 'utf8'), /^starting\n.*\n(?:a long shutdown\n){500}/su);
  t.match(
    printed.filter((each) => !/^explore: \d+ of \d+ trials, /u.test(each)),
    [
      /^explore: Failed: creating ConfigMap\/made was refused with 500\n/u,
      /^explore: 1 of 1 trials failed\.\nNot tried: .*1 fault beyond the failure limit /u,
    ],
  );
  const again = await cluster.explore({ ...options, replay });
  rmSync(again.failures[0]?.outputFile ?? '');
  t.match(again.failures, [{ reason }]);
});

await t.test('a command that exits on purpose is started again, and nothing of it is left', async (t) => {
  const log = join(t.testdir(), 'log');
  const operator = { ...operatorOf(log), allowedExitCodes: [2] };
  const faults = ['refuse', 'lose-response'] as const;
  const report = await cluster.explore({ operator, scenario, faults, patience: 1000, onProgress: () => undefined });
  t.match(report, { ok: true, trials: 3, failures: [] });
  await untilEnded(log);
  t.strictSame(
    startsIn(log).filter(([, kubeconfig = '']) => existsSync(kubeconfig)),
    [],
  );
});

await t.test('an exit at a failed request of the start is no crash', async (t) => {
  const operator = operatorOf(join(t.testdir(), 'log'), 1);
  const faults = ['refuse', 'lose-response'] as const;
  const report = await cluster.explore({ operator, scenario, faults, patience: 1000, onProgress: () => undefined });
  t.match(report, { ok: true, trials: 3 });
  t.strictSame([report.failures, report.unconfirmed], [[], []]);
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

await t.test('a killed test leaves neither its command nor its kubeconfig', async (t) => {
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
  await t.resolves(eventually(() => !startsIn(log).some(([, kubeconfig = '']) => existsSync(kubeconfig))));
});
