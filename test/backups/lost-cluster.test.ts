// The installed package backs up a busy PostgreSQL on a worker to S3. Both machines are lost, and a new one restores every backup.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually, runProgram } from '@naru/testkit';
import t, { containing, type Test } from '@naru/testkit/tap';
import { env, pack } from '../e2e/tarball.ts';
import { TIMEOUT_MS } from '../e2e/user-project.ts';
import { printDuration, runScenario } from '../high-availability/scenario.ts';
import { ensurePostgresImage } from '../runtimes/app-images.ts';
import { BackupMachines, CREDENTIALS, patient, type Backup } from './backup-machines.ts';
import { AUDIT, BALANCED_BOOKS, BankClients, bankObjects, SCHEMA, type Audit } from './bank.ts';
import { startS3Server } from './s3-server.ts';

const BACKUPS = 10;
const names = ['server', 'worker', 'spare'];

const fixture = await BackupMachines.boot(t, names);
const { cluster, restic } = fixture;
const { machines, dir } = cluster;
const image = await ensurePostgresImage();
const s3 = await startS3Server(cluster, 'client');
const credentials = { RESTIC_PASSWORD: randomBytes(20).toString('hex'), ...s3.credentials };
const from = [`--from=${s3.repository}`, `--backup-credentials=${CREDENTIALS}`];

const prefix = join(dir, 'npm');
const install = ['install', '--global', '--no-audit', `--prefix=${prefix}`, await pack(dir)];
await runProgram('npm', install, { env, timeoutMs: TIMEOUT_MS });
for (const each of names) machines.install(each, join(prefix, 'bin', 'naru'));
await fixture.isolate(names);

/** The machine with the control plane. */
let server = 'server';
const kubectl = async (...args: readonly string[]): Promise<string> => await cluster.kubectl(server, ...args);
const sql = async (text: string): Promise<string> =>
  await kubectl('exec', 'bank-0', '--', 'psql', '--no-align', '--tuples-only', '--command', text);
const audit = async (): Promise<Audit> => JSON.parse(await sql(AUDIT)) as Audit;
const complete = (backups: readonly Backup[]): readonly Backup[] => backups.filter(({ isComplete }) => isComplete);

async function waitForBank(node: string): Promise<void> {
  await eventually(async () => {
    const state = await cluster.get(server, '{.spec.nodeName} {.status.containerStatuses[0].ready}', 'pod/bank-0');
    assert.equal(state, `${node} true`);
  }, patient);
}

/** Stops the database, runs a `naru volume` command, and waits for the database on `node`. */
async function withBankStopped(node: string, ...args: readonly string[]): Promise<void> {
  await kubectl('scale', 'statefulset/bank', '--replicas=0');
  await kubectl('wait', '--for=delete', 'pod/bank-0', '--timeout=120s');
  await machines.naru(server, 'volume', ...args);
  await kubectl('scale', 'statefulset/bank', '--replicas=1');
  await waitForBank(node);
}

const hasCredential = (text: string): boolean => Object.values(credentials).some((each) => text.includes(each));

/** The files below these paths that contain a credential. */
async function filesWithCredentials(machine: string, paths: string): Promise<readonly string[]> {
  const patterns = join(dir, 'patterns');
  await writeFile(patterns, Object.values(credentials).join('\n'));
  const script = `find ${paths} -xdev -type f -exec sh -c 'grep -slFf ${patterns} "$@" || true' sh {} +`;
  return (await machines.within(machine, 'sh', '-ec', script)).split('\n').slice(0, -1);
}

let clients: BankClients;
let backups: readonly Backup[] = [];

async function checkRestored(t: Test, index: number): Promise<void> {
  const [backup = assert.fail('no such backup'), next] = backups.slice(index);
  const { books, transfers } = await audit();
  t.same(books, BALANCED_BOOKS, `${backup.id}: the invariant holds`);
  // The list rounds the start down to a second. The first call of restic on the worker comes after the start.
  const first = (await restic.calls()).find(({ machine, timeMs }) => machine === 'worker' && timeMs >= backup.timeMs);
  const before = clients.acknowledgedBefore(first?.timeMs ?? Infinity);
  t.ok(
    before.every((count, i) => count > 0 && count <= (transfers[i] ?? 0)),
    `${backup.id}: its transfers (${transfers.join()}) include those acknowledged before it began (${before.join()})`,
  );
  if (next !== undefined)
    t.ok(
      // One transfer may be committed and not yet acknowledged.
      clients.acknowledgedBefore(next.timeMs).every((count, i) => (transfers[i] ?? 0) <= count + 1),
      `${backup.id}: it has no transfer from after the next backup began`,
    );
  // It reads every page, so PostgreSQL verifies the checksums too.
  t.equal(await kubectl('exec', 'bank-0', '--', 'pg_amcheck', '--heapallindexed'), '', 'amcheck finds no corruption');
}

await runScenario(t, cluster, {
  'a server that backs up to S3 runs PostgreSQL on a worker': async (t) => {
    await fixture.writeCredentials('server', credentials);
    const schedule = [`--backup-to=${s3.repository}`, '--backup-interval=2s', `--backup-retention=${BACKUPS}`];
    const flags = ['--host-node', '--kv=1', '--apiservers=1', `--listen=${machines.addressOf('server')}`];
    await machines.naru('server', 'up', '--detach', ...flags, ...schedule, `--backup-credentials=${CREDENTIALS}`);
    const [, ...joinCommand] = (await machines.naru('server', 'token', 'create')).trim().split(' ');
    await machines.naru('worker', ...joinCommand, '--detach');
    await Promise.all(['server', 'worker'].map(async (each) => await machines.naru(each, 'load', image.archive)));
    await kubectl('cordon', 'server');
    await fixture.apply('server', bankObjects);
    await waitForBank('worker');
    await kubectl('uncordon', 'server');
    await sql(SCHEMA);
    t.same(await audit(), { books: BALANCED_BOOKS, transfers: [] });
  },

  'the volume moves to the server and back, with the writes made on each': async (t) => {
    await sql("CREATE TABLE visits AS SELECT 'worker' AS node");
    await withBankStopped('server', 'move', 'default/bank', 'server');
    await sql("INSERT INTO visits VALUES ('server')");
    await withBankStopped('worker', 'move', 'default/bank', 'worker');
    t.equal(await sql('SELECT node FROM visits ORDER BY node'), 'server\nworker\n');
    t.same((await audit()).books, BALANCED_BOOKS);
  },

  'the schedule takes ten backups under load, and no probe fails': async (t) => {
    const stateOfPod = async (): Promise<string> =>
      await cluster.get(server, '{.metadata.uid} {.status.conditions} {.status.containerStatuses}', 'pod/bank-0');
    const before = await stateOfPod();
    clients = new BankClients(machines, { machine: 'client', node: 'worker', root: image.root });
    await eventually(() => !clients.acknowledgedBefore(Date.now()).includes(0));
    const loadedMs = Date.now();
    let underLoad: readonly Backup[] = [];
    for (let count = 1; count <= BACKUPS; count++) {
      await eventually(async () => {
        underLoad = (await fixture.list('server')).filter(({ timeMs }) => timeMs > loadedMs);
        return underLoad.length >= count;
      }, patient);
      t.comment(`${count} backups`);
    }
    t.same(underLoad, complete(underLoad), 'each is complete');
    t.equal(await stateOfPod(), before, 'the container has neither restarted nor become unready');
    t.ok(clients.areConnected, 'no client has lost its connection');
    const log = await machines.naru('server', 'logs', 'supervisor');
    t.notMatch(log, /not consistent/u);
    const pauses = Array.from(log.matchAll(/paused for ([\d.]+)s/gu), ([, seconds]) => 1000 * Number(seconds));
    t.ok(pauses.length >= BACKUPS, 'each has paused the pod');
    printDuration(t, 'the longest pause', Math.max(...pauses));
    printDuration(t, "a client's longest wait for a commit", clients.longestWaitMs);
  },

  'the credentials are in no log, no command line and no file of the worker': async (t) => {
    t.same(await filesWithCredentials('server', `${CREDENTIALS} server/logs`), [CREDENTIALS]);
    t.same(await filesWithCredentials('worker', 'worker /run'), []);
    const calls = await restic.calls();
    const commandLines = calls.map(({ commandLine }) => commandLine);
    for (const each of ['server', 'worker']) commandLines.push(await machines.within(each, 'ps', '-eww', '-o', 'args'));
    t.same(commandLines.filter(hasCredential), []);
    const onWorker = calls.filter(({ machine }) => machine === 'worker');
    t.same(
      new Set(onWorker.map(({ environment }) => environment.includes(credentials.RESTIC_PASSWORD))),
      new Set([false]),
      "restic on the worker never gets the password of the cluster's keys",
    );
  },

  'a worker that is down fails the backups by name, and the older backups stay': async (t) => {
    await machines.wipe('worker');
    const { code, stderr } = await fixture.attempt('server', 'backup', '--rotate');
    t.equal(code, 1);
    t.match(stderr, /default\/bank: node worker /u);
    await eventually(async () => {
      const status = await fixture.attempt('server', 'status', '--check');
      assert.match(status.stderr, /a backup failed .*default\/bank: node worker /su);
      assert.equal(status.code, 1);
    }, patient);
    t.equal((await fixture.list('server')).at(-1)?.isComplete, false);
    backups = complete(await fixture.list('server'));
    t.equal(backups.length, BACKUPS);
  },

  'a new machine restores the cluster from the newest complete backup': async (t) => {
    await machines.wipe('server');
    server = 'spare';
    await fixture.writeCredentials('spare', credentials);
    t.same(complete(await fixture.list('spare', ...from)), backups);
    await machines.naru('spare', 'restore', ...from);
    // New backups would replace those that are still to be checked.
    await machines.naru('spare', 'up', '--detach', `--listen=${machines.addressOf('spare')}`, '--backup-interval=0');
    await machines.naru('spare', 'load', image.archive);
    // The new machine takes over the server's Node.
    await waitForBank('server');
    const nodes = '{.items[*].status.addresses[?(@.type=="InternalIP")].address}';
    t.equal(await cluster.get('spare', nodes, 'nodes'), machines.addressOf('spare'), 'it is the only node');
    await checkRestored(t, BACKUPS - 1);
  },

  'each older backup restores the claim to its own time': async (t) => {
    for (const [i, backup] of backups.slice(0, -1).entries()) {
      await withBankStopped('server', 'restore', 'default/bank', `--at=${backup.id}`);
      await checkRestored(t, i);
    }
  },

  'an S3 server that is down fails the backup by name, and the database runs on': async (t) => {
    await machines.powerOff('client');
    const { code, stdout, stderr } = await fixture.attempt('spare', 'backup', '--rotate');
    t.equal(code, 1);
    t.match(stderr, containing(`the repository ${s3.repository}: `));
    t.comment(stderr.trim());
    t.notOk(hasCredential(stdout + stderr), 'the message has no credential');
    t.same((await audit()).books, BALANCED_BOOKS);
  },
});
