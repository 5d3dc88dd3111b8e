// docs/guides/machines.md on real processes: a cluster of an earlier release grows to three machines, any of which may die.
import { existsSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { requireContainerd } from '../containers/container-cluster.ts';
import { announcerOf, awaitAllPods, deployApplication, nodePortAt, type Application } from './application.ts';
import { describeFailures, nowMs } from './attempts.ts';
import { MachineCluster } from './machine-cluster.ts';
import { checkWrites, failMachine } from './machine-failure.ts';
import { documented } from './manual-commands.ts';
import { upgradeAll } from './rolling-upgrade.ts';
import { runScenario } from './scenario.ts';
import { ensureRelease } from '../../scripts/earlier-commit.ts';

await requireContainerd(t);

const root = join(import.meta.dirname, '..', '..');
const release = await ensureRelease('0.1.0-2');
const controlPlane = ['first', 'second', 'third'];
const workers = ['worker'];
const cluster = await MachineCluster.boot([...controlPlane, ...workers, 'empty']);
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const { machines } = cluster;

const BACKUP_PAGE = 'docs/guides/backup.md';
const READINESS = `{.status.conditions[?(@.type=="Ready")]['status','lastTransitionTime']}`;

let application: Application;
let oldObjects = '';
let workerReadiness = '';
let wasAnnouncerHit = false;

const oldObjectsOn = async (machine: string): Promise<string> =>
  await cluster.get(machine, '{.items[*].metadata.uid}', 'deployment/hello', 'service/hello', 'secret/kept');

/** With a valid --certificate-key, so that only the token differs from a join that succeeds. */
async function checkNodeToken(t: Test, joinAsNode: readonly string[], invitation: readonly string[]): Promise<void> {
  const tokenOf = (command: readonly string[]): string => command[command.indexOf('--token') + 1] ?? '';
  const [, server] = joinAsNode;
  const token = tokenOf(joinAsNode);
  const withNodeToken = invitation.with(invitation.indexOf('--token') + 1, token);
  await t.rejects(machines.naru('second', ...withNodeToken), { message: /--token is only valid for nodes/u });
  t.notOk(existsSync(join(machines.dataDirOf('second'), 'pki')), 'the refused machine got no keys');
  const secret = `secret/naru-control-plane-${tokenOf(invitation).split('.')[0]}`;
  t.equal(await cluster.kubectl('first', 'get', secret, '-n', 'kube-system', '-o', 'name'), `${secret}\n`);
  const ca = join(machines.dataDirOf('first'), 'pki', 'ca.crt');
  for (const credentials of [
    ['--kubeconfig=/dev/null', `--server=${server}`, `--certificate-authority=${ca}`, `--token=${token}`],
    [`--kubeconfig=${join(machines.dataDirOf('worker'), 'kubelet.kubeconfig')}`],
  ])
    await t.rejects(machines.within('worker', 'kubectl', ...credentials, 'get', secret, '-n', 'kube-system'), {
      message: /Forbidden/u,
    });
}

async function checkData(t: Test, machine: string): Promise<void> {
  t.same(await cluster.lostWrites(machine), [], `${machine} has all ${cluster.acknowledgedWrites} acknowledged writes`);
  t.equal(await oldObjectsOn(machine), oldObjects, `${machine} has the objects of the earlier release`);
}

async function fail(t: Test, victim: string, whileOff = async (): Promise<void> => {}): Promise<void> {
  if (await failMachine(t, cluster, { victim, controlPlane, workers, application, whileOff })) wasAnnouncerHit = true;
}

await runScenario(t, cluster, {
  'the current version starts a stopped cluster of release 0.1.0-2, and gives it an address pool': async (t) => {
    const address = machines.addressOf('first');
    machines.install('first', release);
    await machines.naru('first', 'up', '--detach', '--runtime=containerd', `--listen=${address}`);
    await cluster.kubectl('first', 'create', 'secret', 'generic', 'kept', '--from-literal=key=value');
    await cluster.kubectl('first', 'apply', '-f', join(root, 'examples', 'hello.yaml'));
    await cluster.kubectl('first', 'rollout', 'status', 'deployment/hello', '--timeout=120s');
    oldObjects = await oldObjectsOn('first');
    await machines.naru('first', 'down');

    machines.install('first');
    const up = await documented('up --runtime', { '192.168.1.10': address, '192.168.1.': '198.51.100.' });
    await machines.naru('first', ...up);
    application = await deployApplication(cluster, 'first');
    t.match(application.loadBalancerAddress, /^198\.51\.100\.2[01]\d$/u);
    await awaitAllPods(cluster, 'first', application.loadBalancer);
    await cluster.survives('first', '0 of 1');
  },

  'a worker joins, and the cluster grows to three machines under writes and traffic': async (t) => {
    const [, ...joinAsNode] = (await machines.naru('first', 'token', 'create')).trim().split(' ');
    await machines.naru('worker', ...joinAsNode, '--detach');
    await awaitAllPods(cluster, 'first', application.loadBalancer);
    workerReadiness = await cluster.get('first', READINESS, 'node/worker');

    await using writes = cluster.probes();
    await using traffic = cluster.probes();
    await Promise.all([
      writes.add({ machine: 'first' }, { 'API on first': cluster.localWrites('first') }),
      traffic.add({ machine: 'worker' }, { DNS: application.dns, ClusterIP: application.clusterIp }),
      traffic.add(
        { machine: 'client' },
        { LoadBalancer: application.loadBalancer, NodePort: nodePortAt(machines.addressOf('first')) },
      ),
    ]);
    const startMs = nowMs();
    const joinControlPlane = await cluster.invite('first');
    await checkNodeToken(t, joinAsNode, joinControlPlane);
    for (const each of ['second', 'third']) {
      t.comment(`${each} joins at ${nowMs() - startMs} ms`);
      await machines.naru(each, ...joinControlPlane);
    }
    for (const each of controlPlane) await cluster.checkOneVoterEach(t, each);
    await awaitAllPods(cluster, 'first', application.loadBalancer);
    await checkWrites(t, writes, 'while the cluster grows', startMs);
    await traffic.stop();
    t.same(describeFailures(traffic.attempts, startMs), [], 'no request failed');
    for (const line of describeFailures(writes.attempts, startMs)) t.comment(line);
  },

  'the cluster survives a partition, a crash and a restart of the first machine': async (t) => await fail(t, 'first'),

  'the second machine fails, and no other can be removed meanwhile': async (t) =>
    await fail(t, 'second', async () => {
      const remove = await documented('member remove', { MACHINE: 'third' });
      await Promise.all([
        t.rejects(machines.naru('first', ...remove), { message: /cannot remove third: .*quorum/u }),
        cluster.survives('third', '0 of 3'),
      ]);
    }),

  'the third machine fails, and the worker has been Ready throughout': async (t) => {
    await fail(t, 'third');
    t.match(workerReadiness, /^True /u);
    t.equal(await cluster.get('first', READINESS, 'node/worker'), workerReadiness);
  },

  'the LoadBalancer address has moved from a dead machine': async (t) => {
    if (!wasAnnouncerHit)
      await fail(t, await announcerOf(cluster, application.loadBalancerAddress, [...controlPlane, ...workers]));
    t.ok(wasAnnouncerHit);
  },

  'an upgrade restarts every process but no container, and fails no request': async (t) =>
    await upgradeAll(t, cluster, { controlPlane, workers, application }),

  'a member is replaced from another machine': async (t) => {
    const memberOfThird = async () => (await cluster.members('second')).find((row) => row['MACHINE'] === 'third');
    const before = await memberOfThird();
    await using writes = cluster.probes();
    await writes.add({ machine: 'client' }, await cluster.writesTo(controlPlane));
    const startMs = nowMs();
    await machines.naru('second', ...(await documented('member replace', { 'kv-4': before?.['NAME'] ?? '' })));
    await cluster.checkOneVoterEach(t, 'second');
    t.not((await memberOfThird())?.['ID'], before?.['ID']);
    await checkWrites(t, writes, 'during the replacement', startMs);
  },

  'the first machine is wiped, removed and replaced': async (t) => {
    await using writes = cluster.probes();
    await writes.add({ machine: 'client' }, await cluster.writesTo(['second', 'third']));
    const startMs = nowMs();
    await machines.wipe('first');
    await machines.naru('second', ...(await documented('member remove', { MACHINE: 'first' })));
    await cluster.kubectl('second', 'delete', 'node', 'node-1', 'node-2');
    await cluster.survives('second', '0 of 2');

    await machines.powerOff('worker');
    await machines.boot('worker');
    await t.resolves(
      machines.naru('worker', 'join', '--detach'),
      'the worker starts without the machine that it joined',
    );

    await machines.boot('first');
    await machines.naru('first', ...(await cluster.invite('third')));
    await cluster.checkOneVoterEach(t, 'first');
    await awaitAllPods(cluster, 'first', application.loadBalancer);
    await checkWrites(t, writes, 'during the replacement', startMs);
    await eventually(async () => (await cluster.get('first', '{.status.readyReplicas}', 'deployment/hello')) === '3');
  },

  'no acknowledged write is lost': async (t) => {
    t.ok(cluster.acknowledgedWrites > 0);
    for (const each of controlPlane) await checkData(t, each);
  },

  'a backup restores on an empty machine': async (t) => {
    const file = join(cluster.dir, 'cluster.tar');
    await machines.naru('second', ...(await documented('backup cluster.tar', { 'cluster.tar': file }, BACKUP_PAGE)));
    const oldKubeconfig = join(cluster.dir, 'old.kubeconfig');
    await copyFile(cluster.kubeconfigOf('second'), oldKubeconfig);
    for (const each of [...controlPlane, ...workers]) await machines.powerOff(each);
    const restore = await documented('restore cluster.tar', { 'cluster.tar': file }, BACKUP_PAGE);
    const up = await documented('up --data-dir', { '192.168.1.20': machines.addressOf('empty') }, BACKUP_PAGE);
    await machines.naru('empty', ...restore);
    await machines.naru('empty', ...up, '--detach');
    await checkData(t, 'empty');
    const created = await machines.within(
      'empty',
      'kubectl',
      `--kubeconfig=${oldKubeconfig}`,
      'create',
      'namespace',
      'after',
    );
    t.equal(created, 'namespace/after created\n', 'the old credentials are valid');
  },
});
