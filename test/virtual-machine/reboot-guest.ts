// Runs in the virtual machine of reboot.test.ts, whose systemd it changes: with the argument `before`, and after a reboot with `after`.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t, { containing, type Test } from '@naru/testkit/tap';
import type { Pod } from '@naru/api';
import { eventually, runProgram } from '@naru/testkit';
import { unitName } from '../../packages/naru/src/host/systemd/unit-file.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { BUSYBOX_IMAGE } from '../containers/busybox-image.ts';

const DISK = '/disk';
/** A mount point that only the unit's dependencies mount at boot. */
const MOUNT = '/srv';
const CGROUPS = '/sys/fs/cgroup';
const POLL_MS = 2000;
const patient = { deadlineMs: 120_000 };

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

const read = (...path: readonly string[]): string => readFileSync(join(...path), 'utf8').trim();
const recorded = (): string => read(events).replaceAll('\n', ' ');
const containerStatus = async () => (await api<Pod>('pods/recorder')).status?.containerStatuses?.[0];

/** The events that the pod records in a run that ends gracefully. */
const RUN = 'started preStop terminated ';

/** Records its life on the disk, and takes a while to terminate. It has started once the cluster's DNS Service answers it. */
const pod = {
  metadata: { name: 'recorder' },
  spec: {
    volumes: [{ name: 'disk', hostPath: { path: DISK } }],
    containers: [
      {
        name: 'c',
        image: BUSYBOX_IMAGE,
        command: [
          'sh',
          '-c',
          `trap 'sleep 5; echo terminated >> ${events}; exit 0' TERM
          until nslookup -type=a kubernetes.default.svc.cluster.local; do sleep 1; done
          echo started >> ${events}; sleep 9999 & wait`,
        ],
        resources: { limits: { cpu: '500m', memory: '64Mi' } },
        lifecycle: { preStop: { exec: { command: ['sh', '-c', `sleep 2; echo preStop >> ${events}`] } } },
        volumeMounts: [{ name: 'disk', mountPath: DISK }],
      },
    ],
  },
};

/** Waits for the pod, and checks that its earlier runs have ended gracefully and that the kernel has its limits. */
async function checkPod(t: Test, restartCount: number): Promise<void> {
  await until(async () => {
    const status = await containerStatus();
    return status?.restartCount === restartCount && status.ready && recorded().endsWith('started');
  });
  t.equal(recorded(), `${RUN.repeat(restartCount)}started`);
  const status = await containerStatus();
  if (restartCount > 0) t.match(status, { lastState: { terminated: { exitCode: 0 } } });
  // A reload makes systemd apply its own settings to the cgroup tree again.
  await systemctl('daemon-reload');
  const [group = ''] = globSync(join(CGROUPS, 'naru-6440', '**', status?.containerID?.split('//')[1] ?? 'none'));
  t.not(read(group, 'cgroup.procs'), '', 'the container is in its cgroup');
  for (const each of [group, dirname(group)])
    t.strictSame(
      [read(each, 'cpu.max'), read(each, 'memory.max')],
      ['50000 100000', String(64 << 20)],
      "the cgroup has the pod's limits",
    );
}

function checkStopped(t: Test, runs: number): void {
  t.equal(recorded(), RUN.repeat(runs).trim());
  t.notOk(existsSync('/run/naru-6440'), 'the run directory is removed');
  t.notOk(existsSync(join(CGROUPS, 'naru-6440')), 'the cgroup is removed');
}

async function before(): Promise<void> {
  await t.test('the machine has systemd as PID 1, and only cgroup v2', async (t) => {
    t.equal(read('/proc/1/comm'), 'systemd');
    t.strictSame(
      read('/proc/mounts')
        .match(/(?<=^\S+ )\S+ cgroup2?(?= )/gmu)
        ?.slice(),
      [`${CGROUPS} cgroup2`],
    );
  });

  mkdirSync(join(DISK, 'srv'));
  const mount = `[Mount]\nWhat=${join(DISK, 'srv')}\nWhere=${MOUNT}\nType=none\nOptions=bind\n`;
  writeFileSync('/etc/systemd/system/srv.mount', mount);
  await systemctl('start', 'srv.mount');

  await t.test('up runs a pod with its limits, and down stops it gracefully', async (t) => {
    naru('up', '--detach', '--runtime=containerd', '--compact', '--nodes=1');
    naru('load', join(DISK, 'busybox.tar'));
    await api('pods', pod);
    await checkPod(t, 0);
    naru('down');
    checkStopped(t, 1);
  });

  await t.test('install enables the unit, and starts the cluster in it', async (t) => {
    naru('service', 'install');
    t.equal(await show('UnitFileState'), 'enabled');
    await until(async () => (await show('ActiveState')) === 'active');
    t.equal(await show('MainPID'), String((await control.status()).supervisorPid));
    await checkPod(t, 1);
    await api('configmaps', { metadata: { name: 'kept' }, data: { written: 'before' } });
  });
}

async function after(): Promise<void> {
  await t.test('the unit starts at boot, and is active only once the cluster is ready', async (t) => {
    t.not(await show('ActiveState'), 'active');
    await until(async () => (await show('ActiveState')) === 'active');
    t.match(await control.status(), { ready: true, readyNodes: 1 });
    t.equal(await show('NRestarts'), '0');
    t.equal(await show('Delegate'), 'yes');
  });

  await t.test('the data is kept, and the pod runs again after it terminated gracefully', async (t) => {
    t.match(await api('configmaps/kept'), { data: { written: 'before' } });
    await checkPod(t, 2);
  });

  await t.test('systemd restarts a killed supervisor, and the container keeps running', async (t) => {
    process.kill(Number(await show('MainPID')), 'SIGKILL');
    await until(async () => (await show('NRestarts')) === '1' && (await show('ActiveState')) === 'active');
    await checkPod(t, 2);
  });

  await t.test('an upgrade from another path stays in the unit, and the container keeps running', async (t) => {
    const pid = await show('MainPID');
    cpSync(installation, `${installation}-new`, { recursive: true });
    installation += '-new';
    naru('upgrade');
    t.strictSame([await show('MainPID'), await show('ActiveState'), await show('NRestarts')], [pid, 'active', '1']);
    t.match(readFileSync(`/proc/${pid}/cmdline`, 'utf8'), containing(installation));
    t.match(await show('ExecStart'), containing(installation));
    await checkPod(t, 2);
  });

  await t.test('uninstall stops the pods gracefully, and removes the unit', async (t) => {
    naru('service', 'uninstall');
    checkStopped(t, 3);
    t.equal(await show('LoadState'), 'not-found');
    t.strictSame(globSync('/etc/systemd/system/**/naru*'), []);
    t.ok(existsSync(join(dataDir, 'cluster.json')));
  });
}

await (process.argv[2] === 'before' ? before() : after());
if (!t.passing())
  for (const log of globSync('logs/*.log', { cwd: dataDir }))
    t.comment(`${log}:\n${readFileSync(join(dataDir, log), 'utf8').split('\n').slice(-15).join('\n')}`);
