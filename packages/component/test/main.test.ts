import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { eventually, freePort } from '@naru/testkit';

const sleeper = join(import.meta.dirname, 'fixtures', 'sleeper.ts');

interface Run {
  readonly child: ChildProcess;
  output: string;
  readonly exit: Promise<number | null>;
}

function start(...args: readonly string[]): Run {
  return watch(spawn(process.execPath, [sleeper, ...args], { stdio: ['ignore', 'pipe', 'pipe'] }));
}

function watch(child: ChildProcess): Run {
  const run = { child, output: '', exit: new Promise<number | null>((resolve) => child.on('close', resolve)) };
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => (run.output += text));
  }
  return run;
}

async function listening(run: Run): Promise<number> {
  return await new Promise((resolve, reject) => {
    run.child.stdout?.on('data', () => {
      const port = /"port":(\d+).*"msg":"listening"/u.exec(run.output)?.[1];
      if (port !== undefined) resolve(Number(port));
    });
    run.child.on('close', () => reject(new Error(run.output)));
  });
}

await t.test('SIGTERM disposes in order and exits 0; checks and metrics are served until then', async (t) => {
  const run = start();
  const url = `http://127.0.0.1:${await listening(run)}`;
  t.equal(await (await fetch(`${url}/healthz`)).text(), 'ok');
  const ready = await fetch(`${url}/readyz`);
  t.equal(ready.status, 500);
  t.equal(await ready.text(), '[+]ping ok\n[+]good ok\n[-]bad failed: reason withheld\nreadyz check failed\n');
  t.match(await (await fetch(`${url}/metrics`)).text(), /^process_cpu_seconds_total \d/mu);
  t.equal(await (await fetch(`${url}/readyz/good`)).text(), 'ok');
  t.equal(await (await fetch(`${url}/readyz?exclude=bad`)).text(), 'ok');
  const slis = await (await fetch(`${url}/metrics/slis`)).text();
  t.match(slis, containing('kubernetes_healthcheck{name="ping",type="healthz"} 1\n'));
  t.match(slis, containing('kubernetes_healthcheck{name="bad",type="readyz"} 0\n'));
  t.match(slis, containing('kubernetes_healthchecks_total{name="bad",status="error",type="readyz"} 1\n'));
  t.match(slis, containing('kubernetes_healthchecks_total{name="good",status="success",type="readyz"} 2\n'));
  t.match(slis, /^process_start_time_seconds \d+/mu);
  run.child.kill('SIGTERM');
  t.equal(await run.exit, 0);
  t.match(run.output, /disposed[^]*stopped/u);
});

await t.test('--help exits 0, a bad flag exits 2 with its name and no stack', slow, async (t) => {
  const help = start('--help');
  t.equal(await help.exit, 0);
  t.match(help.output, /--log-level/u);
  const bad = start('--prot=1');
  t.equal(await bad.exit, 2);
  t.equal(bad.output, 'sleeper: unknown flag: --prot\n');
});

await t.test('a failing component exits with status 1, and logs the error once', slow, async (t) => {
  const run = start('--fail');
  t.equal(await run.exit, 1);
  t.equal(run.output.split('broken on purpose').length - 1 > 0, true);
  t.equal(run.output.split('process failed').length - 1, 1);
});

await t.test('a process whose log cannot be written keeps serving, and exits on SIGTERM', slow, async (t) => {
  const port = await freePort();
  const full = openSync('/dev/full', 'w');
  const run = watch(spawn(process.execPath, [sleeper, `--port=${port}`], { stdio: ['ignore', full, 'pipe'] }));
  closeSync(full);
  await eventually(async () => (await fetch(`http://127.0.0.1:${port}/healthz`)).ok);
  run.child.kill('SIGTERM');
  t.equal(await run.exit, 0);
  t.equal(run.output, '');
});

await t.test('--help reports an invalid flag that precedes it', slow, async (t) => {
  const [valid, invalid] = [start('--log-level=warn', '--help'), start('--log-level=loud', '--help')];
  t.strictSame(await Promise.all([valid.exit, invalid.exit]), [0, 2]);
  t.match(valid.output, /^Usage: /mu);
  t.match(invalid.output, /invalid argument "loud" for "--log-level" flag/u);
});

await t.test('--version and --help are parsed together with the other flags', slow, async (t) => {
  const cases: readonly (readonly [string, number, RegExp])[] = [
    ['--log_level=warn --version', 0, /^Kubernetes v1\.\d+\.0\+naru\.\S+\n$/u],
    ['--version=raw', 0, /^version\.Info\{Major:"1", Minor:"\d+", GitVersion:"v1\./u],
    ['--version --port=x', 2, /invalid argument "x" for "--port" flag/u],
    ['--version --help=T', 0, /^Usage: [^]*--version boolean/mu],
    ['--log-level --help', 2, /invalid argument "--help" for "--log-level" flag/u],
    ['--version=false --help=false --fail', 1, /broken on purpose/u],
  ];
  const runs = cases.map(([args, code, output]) => ({ args, code, output, run: start(...args.split(' ')) }));
  for (const { args, code, output, run } of runs) {
    t.equal(await run.exit, code, args);
    t.match(run.output, output);
  }
});
