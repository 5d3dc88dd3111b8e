// Runs in the virtual machine of reboot.ts, whose systemd it changes: with the argument `before`, and after a reboot with `after`.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';
import type { Pod } from '@naru/api';
import { eventually, runProgram } from '@naru/testkit';
import { resolveOptions, saveOptions } from '../../packages/naru/src/cluster-file.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { unitName } from '../../packages/naru/src/systemd/unit-file.ts';

const DISK = '/disk';
/** A mount point that only the unit's dependencies mount at boot. */
const MOUNT = '/srv';
const POLL_MS = 2000;
const patient = { deadlineMs: 600_000 };

const dataDir = join(MOUNT, 'my 100%n $HOME');
const unit = unitName(dataDir);
const events = join(DISK, 'events');
const control = new ControlClient(dataDir);
let installation = join(DISK, 'naru');

function naru(...args: readonly string[]): void {
  execFileSync(process.execPath, [join(installation, 'bin', 'naru.mjs'), ...args, `--data-dir=${dataDir}`], {
    stdio: ['ignore', 2, 2],
  });
}

const systemctl = async (...args: readonly string[]): Promise<string> =>
  (await runProgram('systemctl', args)).stdout.trim();
const show = async (property: string, name = unit): Promise<string> =>
  await systemctl('show', '--value', `--property=${property}`, name);

/** Polls rarely, because every instruction is emulated. */
async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  await eventually(async () => {
    await delay(POLL_MS);
    return await condition();
  }, patient);
}

async function api<T>(path: string, body?: object): Promise<T> {
  const pem = join(dataDir, 'admin.pem');
  const post = body === undefined ? [] : ['-H', 'content-type: application/json', '-d', JSON.stringify(body)];
  const url = `https://127.0.0.1:6443/api/v1/namespaces/default/${path}`;
  const { stdout } = await runProgram('curl', [
    '-sS',
    '--fail-with-body',
    '--cacert',
    pem,
    '--cert',
    pem,
    ...post,
    url,
  ]);
  return JSON.parse(stdout) as T;
}

const recorded = (): string => readFileSync(events, 'utf8').trim().replaceAll('\n', ' ');
const containerStatus = async () => (await api<Pod>('pods/recorder')).status?.containerStatuses?.[0];

/** Records its life on the disk, and takes a while to terminate. */
const pod = {
  metadata: { name: 'recorder' },
  spec: {
    volumes: [{ name: 'disk', hostPath: { path: DISK } }],
    containers: [
      {
        name: 'c',
        image: 'naru.test/busybox:1',
        command: [
          'sh',
          '-c',
          `trap 'sleep 5; echo terminated >> ${events}; exit 0' TERM; echo started >> ${events}; sleep 9999 & wait`,
        ],
        lifecycle: { preStop: { exec: { command: ['sh', '-c', `sleep 2; echo preStop >> ${events}`] } } },
        volumeMounts: [{ name: 'disk', mountPath: DISK }],
      },
    ],
  },
};

async function before(): Promise<void> {
  mkdirSync(join(DISK, 'srv'));
  const mount = `[Mount]\nWhat=${join(DISK, 'srv')}\nWhere=${MOUNT}\nType=none\nOptions=bind\n`;
  writeFileSync('/etc/systemd/system/srv.mount', mount);
  await systemctl('start', 'srv.mount');

  await t.test('install enables the unit and starts it', async (t) => {
    // Creating the cluster with `naru up` would take another start.
    await saveOptions(await resolveOptions(dataDir, { runtime: 'containerd', kv: 1, apiservers: 1, nodes: 1 }));
    naru('service', 'install');
    t.equal(await show('UnitFileState'), 'enabled');
    await until(async () => (await show('ActiveState')) === 'active');
    t.equal(await show('MainPID'), String((await control.status()).supervisorPid));
    naru('load', join(DISK, 'busybox.tar'));
    await api('configmaps', { metadata: { name: 'kept' }, data: { written: 'before' } });
    await api('pods', pod);
    await until(async () => (await containerStatus())?.ready === true);
    t.equal(recorded(), 'started');
  });
}

async function after(): Promise<void> {
  await t.test('the pod terminated gracefully during the shutdown', async (t) => {
    t.equal(recorded(), 'started preStop terminated');
  });

  await t.test('the unit starts at boot, and is active only once the cluster is ready', async (t) => {
    t.not(await show('ActiveState'), 'active');
    await until(async () => (await show('ActiveState')) === 'active');
    t.match(await control.status(), { ready: true, readyNodes: 1 });
    t.equal(await show('NRestarts'), '0');
    t.equal(await show('Delegate'), 'yes');
    t.match(await api('configmaps/kept'), { data: { written: 'before' } });
    await until(async () => {
      const status = await containerStatus();
      return status?.restartCount === 1 && status.ready;
    });
    t.match(await containerStatus(), { lastState: { terminated: { exitCode: 0 } } });
    t.equal(recorded(), 'started preStop terminated started');
  });

  await t.test('systemd restarts a killed supervisor, and the container keeps running', async (t) => {
    process.kill(Number(await show('MainPID')), 'SIGKILL');
    await until(async () => (await show('NRestarts')) === '1' && (await show('ActiveState')) === 'active');
    t.match(await containerStatus(), { restartCount: 1, ready: true });
    t.equal(recorded(), 'started preStop terminated started');
  });

  await t.test('an upgrade from another path stays in the unit, and the container keeps running', async (t) => {
    const pid = await show('MainPID');
    cpSync(installation, `${installation}-new`, { recursive: true });
    installation += '-new';
    naru('upgrade');
    t.strictSame([await show('MainPID'), await show('ActiveState'), await show('NRestarts')], [pid, 'active', '1']);
    t.match(readFileSync(`/proc/${pid}/cmdline`, 'utf8'), installation);
    t.match(await show('ExecStart'), installation);
    t.equal(recorded(), 'started preStop terminated started');
  });

  await t.test('uninstall stops the pods gracefully, and removes the unit', async (t) => {
    naru('service', 'uninstall');
    t.equal(recorded(), 'started preStop terminated started preStop terminated');
    t.equal(await show('LoadState'), 'not-found');
    t.strictSame(globSync('/etc/systemd/system/**/naru*'), []);
    t.notOk(existsSync('/run/naru-6440'));
    t.ok(existsSync(join(dataDir, 'cluster.json')));
  });
}

await (process.argv[2] === 'before' ? before() : after());
if (!t.passing())
  for (const log of globSync('logs/*.log', { cwd: dataDir }))
    t.comment(`${log}:\n${readFileSync(join(dataDir, log), 'utf8').split('\n').slice(-15).join('\n')}`);
