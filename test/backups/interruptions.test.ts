// Backups and restores are killed at each stage, or find the repository full or gone. The pods and the older backups take no harm.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { globSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { mkdtemp, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually, runProgram } from '@naru/testkit';
import t, { containing, type Test } from '@naru/testkit/tap';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { runScenario } from '../high-availability/scenario.ts';
import { BackupMachines, CREDENTIALS, patient } from './backup-machines.ts';
import type { Breakpoint, StoppedRestic } from './restic-wrapper.ts';

/** Takes seconds to restore at a breakpoint's rate. */
const ARCHIVE_BYTES = 3 << 20;
const nodes = ['server', 'worker'];
const names = [...nodes, 'spare'];
const credentials = { RESTIC_PASSWORD: 'ferry-landing' };

const { busybox } = await requireContainerd(t);
/** A file system that the machines share, and that only they have mounted. */
const disk = await mkdtemp(join(tmpdir(), 'naru-repository-'));
t.teardown(async () => await rmdir(disk));
await runProgram('mount', ['-t', 'tmpfs', '-o', 'size=512m', 'tmpfs', disk]);
const booting = BackupMachines.boot(t, names);
await Promise.allSettled([booting]);
await runProgram('umount', [disk]);
const fixture = await booting;
const { cluster, restic } = fixture;
const { machines } = cluster;
const image = join(cluster.dir, 'busybox.tar');
await writeBusyboxImage(image, { name: BUSYBOX_IMAGE, busybox });
await fixture.isolate(names);
await restic.useCheapKeys();
const repository = join(disk, 'repository');
/** The machine with the control plane. */
let server = 'server';
const kubectl = async (...args: readonly string[]): Promise<string> => await cluster.kubectl(server, ...args);

async function runRestic(machine: string, ...args: readonly string[]): Promise<string> {
  return await machines.within(machine, 'env', `RESTIC_PASSWORD=${credentials.RESTIC_PASSWORD}`, 'restic', ...args);
}

/** A claim with the name of its node, and a pod that appends to its file `log`. */
function writerOn(node: string): readonly object[] {
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const command = ['sh', '-c', 'while sleep 0.1; do echo >> /data/log; done'];
  const pod = {
    nodeSelector: { 'kubernetes.io/hostname': node },
    terminationGracePeriodSeconds: 1,
    containers: [{ name: 'main', image: BUSYBOX_IMAGE, command, volumeMounts: [{ name: 'data', mountPath: '/data' }] }],
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName: node } }],
  };
  // The limit is beyond the test's patience, so it is never what resumes a pod.
  const annotations = { 'naru.dev/backup-pause-limit': '1h' };
  return [
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: node, annotations }, spec: claim },
    { apiVersion: 'v1', kind: 'Pod', metadata: { name: node }, spec: pod },
  ];
}

function fileOn(machine: string, name: string): string {
  const volumes = globSync(join(machines.dataDirOf(machine), '*', 'local-volumes', 'pvc-*'));
  const volume = volumes.find((each) => !each.includes('.before-restore'));
  return join(volume ?? assert.fail(`${machine} has no volume`), name);
}

async function waitForWrites(machine: string): Promise<void> {
  const { size } = statSync(fileOn(machine, 'log'));
  await eventually(() => statSync(fileOn(machine, 'log')).size > size + 1);
}

/** The newest complete backup, and the content of the file `archive` of each volume in it. */
let saved = { id: '', archive: '' };

function changeArchive(): string {
  const archive = randomBytes(ARCHIVE_BYTES).toString('base64');
  for (const each of nodes) writeFileSync(fileOn(each, 'archive'), archive);
  return archive;
}

const hasArchive = (machine: string, archive: string): boolean =>
  readFileSync(fileOn(machine, 'archive'), 'utf8') === archive;

/** @param mayBeLocked whether restic on the worker has been killed. The server cannot tell that its lock is stale */
async function backUp(t: Test, { mayBeLocked = false } = {}): Promise<void> {
  const archive = changeArchive();
  const { stdout, stderr } = await machines.naruOutput('server', 'backup', '--rotate');
  const [, id = assert.fail(stdout)] = /^backup (\w+) .* is complete$/mu.exec(stdout) ?? [];
  t.match(stdout, /^default\/worker on worker: .*paused for [\d.]+s$/mu, 'the next backup is complete and consistent');
  const lockWarning = /^warning: old backups are kept .* already locked by PID \d+ on worker .*\n/u;
  t.equal(mayBeLocked ? stderr.replace(lockWarning, '') : stderr, '');
  // Such a lock expires after 30 minutes.
  if (stderr !== '') await runRestic('worker', `--repo=${repository}/volumes`, 'unlock');
  saved = { id, archive };
}

async function restoreOlderBackup(t: Test): Promise<void> {
  changeArchive();
  await machines.naru('server', 'volume', 'restore', 'default/server', `--at=${saved.id}`);
  t.ok(hasArchive('server', saved.archive), 'the older backup restores');
}

/** The repository is checked and pruned once a day. */
function makePruneDue(): void {
  const file = join(machines.dataDirOf('server'), 'backups.json');
  writeFileSync(file, JSON.stringify({ ...(JSON.parse(readFileSync(file, 'utf8')) as object), lastCheck: undefined }));
}

const ofVolume = (machine: string): string => `[ $machine = ${machine} ] && [ "$1" = backup ]`;
/** Whether a pod of the machine is frozen, in cgroup v1 or v2. */
const IS_PAUSED = `find /sys/fs/cgroup/ -name freezer.state -o -name cgroup.freeze | xargs cat | grep -qx -e FROZEN -e 1`;

const stages = {
  'the live pass': { call: ofVolume('worker') },
  'the pause': { call: `${ofVolume('worker')} && ${IS_PAUSED}` },
  'the upload of the store': { call: `[ "$1" = backup ] && [ "$RESTIC_REPOSITORY" = ${repository} ]` },
  'the prune': { call: '[ "$1" = prune ]' },
  "the pause of the server's pod": { call: `${ofVolume('server')} && ${IS_PAUSED}` },
} as const satisfies Record<string, Breakpoint>;

/** Waits until restic has begun to write a volume. */
const restoring: Breakpoint = {
  call: '[ "$1" = restore ] && [ "${RESTIC_REPOSITORY##*/}" = volumes ]',
  progress: 'find "${3#--target=}" -type f | grep -q .',
};

/** The PIDs of a machine's processes whose command lines match, except for its init and those in containers. */
async function processesOf(machine: string, pattern: RegExp): Promise<readonly string[]> {
  const lines = (await machines.within(machine, 'ps', '-eww', '-o', 'pid=,pidns=,args=')).trim().split('\n');
  const [init, ...others] = lines.map((line) => line.trim().split(/ +/u));
  const found = others.filter(([, namespace, ...args]) => namespace === init?.[1] && pattern.test(args.join(' ')));
  return found.map(([pid = '']) => pid);
}

/**
 * No process sees the end of another, because they are stopped first. A child of nsenter is not, since nsenter would stop too.
 * Short-lived processes may have exited.
 */
async function kill(machine: string, pids: readonly string[]): Promise<void> {
  assert.notEqual(pids.length, 0, 'there is no such process');
  const script = `kill -STOP $(ps -o ppid=,pid= "$@" | awk '$1 { print $2 }'); kill -KILL "$@"; true`;
  await machines.within(machine, 'sh', '-c', script, 'sh', ...pids);
}

/** Each kills processes while restic is stopped. */
const victims = {
  'the command': async () => await kill(server, await processesOf(server, /main\.ts (?:backup|restore|volume) /u)),
  restic: async ({ machine, pid }) => await kill(machine, [pid]),
  'the kubelet': async ({ machine }) => await kill(machine, await processesOf(machine, /\/kubelet\.mjs /u)),
  // As a service manager does: only the containers and their shims remain.
  'every process': async ({ machine }) =>
    await kill(machine, await processesOf(machine, /^(?!sleep infinity|ps |\S*containerd-shim)/u)),
} as const satisfies Record<string, (stopped: StoppedRestic) => Promise<void>>;
type Victim = keyof typeof victims;

async function start(machine: string): Promise<void> {
  await machines.naru(machine, machine === 'server' ? 'up' : 'join', '--detach');
}

/** Waits until a kubelet has restarted, and knows its pods. */
async function waitForKubelet(node: string): Promise<void> {
  await eventually(async () => await kubectl('get', '--raw', `/api/v1/nodes/${node}/proxy/healthz`), patient);
}

/** Runs a command on the server, and kills the victim at a breakpoint. @returns the command's exit status */
async function interrupt(command: readonly string[], breakpoint: Breakpoint, victim: Victim): Promise<number | null> {
  await restic.setBreakpoint(breakpoint);
  const running = fixture.attempt(server, ...command);
  const stopped = await restic.stopped();
  await victims[victim](stopped);
  if (victim === 'the command' || victim === 'the kubelet')
    await machines.within(stopped.machine, 'sh', '-c', `kill -CONT ${stopped.pid}; true`);
  if (victim === 'every process' && nodes.includes(stopped.machine)) await start(stopped.machine);
  if (victim === 'the kubelet') await waitForKubelet(stopped.machine);
  return (await running).code;
}

function killedBackup(stage: keyof typeof stages, victim: Victim): readonly [string, (t: Test) => Promise<void>] {
  const step = async (t: Test): Promise<void> => {
    const usesServer = stage === "the pause of the server's pod";
    if (usesServer) await startWriter('server');
    if (stage === 'the prune') makePruneDue();
    const code = await interrupt(['backup', '--rotate'], stages[stage], victim);
    const isHarmless = victim === 'the kubelet' && (stage === 'the upload of the store' || stage === 'the prune');
    t.equal(code === 0, isHarmless, isHarmless ? 'the backup succeeds' : 'the backup fails');
    await waitForWrites('worker');
    if (usesServer) {
      await waitForWrites('server');
      await kubectl('delete', 'pod', 'server');
    }
    await restoreOlderBackup(t);
    const isOnWorker = stage === 'the live pass' || stage === 'the pause';
    await backUp(t, { mayBeLocked: isOnWorker && victim !== 'the command' });
  };
  return [`SIGKILL of ${victim} during ${stage} leaves no pod paused, and harms no other backup`, step];
}

function killedClaimRestore(victim: Victim): readonly [string, (t: Test) => Promise<void>] {
  const step = async (t: Test): Promise<void> => {
    await kubectl('delete', 'pod', 'worker', '--ignore-not-found');
    const present = changeArchive();
    const command = ['volume', 'restore', 'default/worker'];
    t.not(await interrupt(command, restoring, victim), 0);
    t.ok(hasArchive('worker', present), 'the volume is unchanged');
    await machines.naru('server', ...command);
    t.ok(hasArchive('worker', saved.archive), 'the volume is restored');
  };
  return [`a claim's restore succeeds when it is run again after SIGKILL of ${victim}`, step];
}

/** Asserts that a backup fails with this message, and that the pod runs on. */
async function failToBackUp(t: Test, message: RegExp): Promise<void> {
  changeArchive();
  const { code, stderr } = await fixture.attempt('server', 'backup', '--rotate');
  t.equal(code, 1);
  t.match(stderr, message);
  await waitForWrites('worker');
}

const allVictims = Object.keys(victims) as readonly Victim[];

async function startWriter(node: string): Promise<void> {
  await fixture.apply('server', writerOn(node));
  await kubectl('wait', `pod/${node}`, '--for=condition=Ready', '--timeout=120s');
}

await runScenario(t, cluster, {
  'a server and a worker back up their volumes': async (t) => {
    await fixture.writeCredentials('server', credentials);
    const backups = [`--backup-to=${repository}`, `--backup-credentials=${CREDENTIALS}`, '--backup-interval=0'];
    const flags = ['--host-node', '--kv=1', '--apiservers=1', `--listen=${machines.addressOf('server')}`];
    await machines.naru('server', 'up', '--detach', ...flags, ...backups, '--backup-retention=3');
    const [, ...joinCommand] = (await machines.naru('server', 'token', 'create')).trim().split(' ');
    await machines.naru('worker', ...joinCommand, '--detach');
    for (const each of nodes) {
      await machines.naru(each, 'load', image);
      await startWriter(each);
    }
    await kubectl('delete', 'pod', 'server');
    await backUp(t);
  },

  ...Object.fromEntries(
    (['the live pass', 'the pause', 'the upload of the store', 'the prune'] as const).flatMap((stage) =>
      allVictims.map((victim) => killedBackup(stage, victim)),
    ),
  ),

  // For the volumes of its own machine, the command runs restic itself.
  ...Object.fromEntries([killedBackup("the pause of the server's pod", 'the command')]),

  'a full repository fails the backup, and still restores': async (t) => {
    await machines.within('server', 'sh', '-c', `cat /dev/zero > ${disk}/filler; truncate --size=-1M ${disk}/filler`);
    await failToBackUp(t, /default\/worker: .*no space left/u);
    await machines.within('server', 'sh', '-c', `cat /dev/zero >> ${disk}/filler; true`);
    await failToBackUp(t, /no space left/u);
    await restoreOlderBackup(t);
    await machines.within('server', 'rm', `${disk}/filler`);
    await backUp(t);
  },

  'a repository that a machine cannot reach fails the backup by name': async (t) => {
    const hide = async (machine: string): Promise<string> =>
      await machines.within(machine, 'mount', '-t', 'tmpfs', 'tmpfs', disk);
    await hide('worker');
    await failToBackUp(t, /default\/worker: on worker: /u);
    await hide('server');
    await failToBackUp(t, new RegExp(`the repository ${repository}: `, 'u'));
    for (const each of nodes) {
      t.equal(await machines.within(each, 'ls', '-A', disk), '', 'no new repository is created');
      await machines.within(each, 'umount', disk);
    }
    await restoreOlderBackup(t);
    await backUp(t);
  },

  ...Object.fromEntries(allVictims.map(killedClaimRestore)),

  'a full restore succeeds when it is run again after SIGKILL of the command, of restic and of both': async (t) => {
    for (const each of nodes) await machines.wipe(each);
    server = 'spare';
    await fixture.writeCredentials('spare', credentials);
    const command = ['restore', `--from=${repository}`, `--backup-credentials=${CREDENTIALS}`];
    const downloading: Breakpoint = { call: '[ "$1" = restore ]', progress: 'true' };
    t.not(await interrupt(command, downloading, 'the command'), 0);
    for (const victim of ['the command', 'restic', 'every process'] as const)
      t.not(await interrupt(command, restoring, victim), 0);
    await machines.naru('spare', ...command);
    await machines.naru('spare', 'up', '--detach', `--listen=${machines.addressOf('spare')}`);
    const volumes = join(machines.dataDirOf('spare'), 'node-1', 'local-volumes');
    const claims = await cluster.get('spare', '{.items[*].spec.volumeName}', 'pvc');
    t.same(readdirSync(volumes).toSorted(), claims.split(' ').toSorted(), 'no partial copy is left');
    t.same(
      claims.split(' ').map((each) => readFileSync(join(volumes, each, 'archive'), 'utf8') === saved.archive),
      [true, true],
      'both volumes are restored',
    );
  },

  'restic finds no damage in either repository': async (t) => {
    for (const each of [repository, `${repository}/volumes`])
      t.match(await runRestic('spare', `--repo=${each}`, 'check', '--read-data'), containing('no errors were found'));
  },
});
