// Ordinary mistakes on three control-plane machines: an abandoned join, a change on one machine, a removal, and a restore.
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { requireContainerd } from '../containers/container-cluster.ts';
import { describeFailures, nowMs } from './attempts.ts';
import { MachineCluster } from './machine-cluster.ts';
import { documented } from './manual-commands.ts';
import type { Probes } from './probes.ts';
import { runScenario } from './scenario.ts';

await requireContainerd(t);

const all = ['first', 'second', 'third'];
const cluster = await MachineCluster.boot(all);
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const { machines } = cluster;

const SECURITY_PAGE = 'docs/guides/security.md';
const identity = { identity: {} };
const keyNamed = (name: string) => ({ secretbox: { keys: [{ name, secret: randomBytes(32).toString('base64') }] } });
const [key1, key2] = [keyNamed('key1'), keyNamed('key2')];
const archive = join(cluster.dir, 'cluster.tar');

const configOf = (machine: string): string => join(cluster.dir, `${machine}-encryption.json`);
const encrypting = (machine: string): string =>
  `--extra-config=apiserver.encryption-provider-config=${configOf(machine)}`;

async function configure(machine: string, ...providers: readonly object[]): Promise<void> {
  const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
  await writeFile(configOf(machine), JSON.stringify({ ...config, resources: [{ resources: ['secrets'], providers }] }));
}

async function restartApi(machine: string, ...providers: readonly object[]): Promise<void> {
  await configure(machine, ...providers);
  await machines.naru(machine, ...(await documented('restart', {}, SECURITY_PAGE)));
}

/** Waits until `naru status` says this, whether or not the machine runs. @returns its remarks */
async function statusSays(machine: string, expected: RegExp): Promise<string> {
  return await eventually(
    async () => {
      const { stderr } = await machines.naruOutput(machine, 'status').catch((error: { stderr: string }) => error);
      if (!expected.test(stderr)) throw new Error(stderr);
      return stderr;
    },
    { deadlineMs: 120_000 },
  );
}

async function servesNoApi(t: Test, machine: string): Promise<void> {
  await t.rejects(cluster.kubectl(machine, 'get', 'namespaces'), { message: /refused/u }, `${machine} serves no API`);
}

/** Creates and lists Secrets through each machine's API server. */
async function useSecrets(through: readonly string[]): Promise<Probes> {
  const probes = cluster.probes();
  await probes.add({ machine: 'client' }, await cluster.writesTo(through, 'secret'));
  return probes;
}

async function checkSecrets(t: Test, probes: Probes, title: string): Promise<void> {
  await probes.answered(probes.namesOf('secret'), nowMs());
  await probes.stop();
  t.same(
    describeFailures(probes.attempts, 0),
    [],
    `none of ${probes.attempts.length} writes and reads failed ${title}`,
  );
}

/** The guide's command, which has to be repeated after a conflict. */
async function rewriteSecrets(): Promise<void> {
  const kubectl = `kubectl --kubeconfig=${cluster.kubeconfigOf('first')}`;
  const script = `${kubectl} get secrets --all-namespaces -o json | ${kubectl} replace -f -`;
  await eventually(async () => await machines.within('first', 'sh', '-c', script), { deadlineMs: 120_000 });
}

async function reboot(machine: string): Promise<void> {
  await machines.powerOff(machine);
  await machines.boot(machine);
}

await runScenario(t, cluster, {
  'an interrupted join does not block other joins, and can be resumed': async (t) => {
    const listen = `--listen=${machines.addressOf('first')}`;
    await machines.naru('first', 'up', '--detach', '--runtime=containerd', listen, '--nodes=1', '--apiservers=1');
    const command = await cluster.invite('first');
    const interrupted = machines.naru('second', ...command).catch(() => undefined);
    const replacement = join(machines.dataDirOf('second'), 'store', 'kv-4.replacement');
    await eventually(async () => (await readFile(replacement, 'utf8')).includes('initialCluster'), {
      deadlineMs: 120_000,
    });
    await reboot('second');
    await interrupted;
    const status = await statusSays('first', /second \S+ has not finished joining.*member remove second/u);
    t.notMatch(status, /degraded|member replace/u);
    await machines.naru('third', ...command);
    t.match(await machines.naru('second', ...command), /continuing the join of second/u);
    for (const each of all) await cluster.checkOneVoterEach(t, each);
  },

  'enabling encryption on only one machine is refused, and differing settings are reported': async (t) => {
    await configure('second', key1, identity);
    await machines.naru('second', 'down');
    await t.rejects(machines.naru('second', 'up', '--detach', encrypting('second')), {
      message: /writes secrets with the secretbox key key1 .* first cannot read/u,
    });
    const { stderr } = await machines.naruOutput('second', 'up', '--detach', '--tls-san=api.example');
    t.match(stderr, /first \S+ differs in --tls-san/u);
    t.notMatch(await statusSays('first', /second \S+ differs in --tls-san/u), /survives/u);
  },

  'if encryption is forced on one machine, the others report it and refuse a full backup': async (t) => {
    await machines.naru('first', 'backup', archive, '--full');
    const good = await readFile(archive);
    await machines.naru('second', 'down');
    await machines.naru('second', 'up', '--detach', '--tls-san=', encrypting('second'), '--force');
    await cluster.kubectl('second', 'create', 'secret', 'generic', 'db', '--from-literal=a=b');
    await statusSays('first', /second writes secrets with the secretbox key key1 .* this machine cannot read/u);
    await t.rejects(machines.naru('first', 'backup', archive, '--full'), {
      message: /lacks the encryption key .*secrets\/default\/db/u,
    });
    t.ok((await readFile(archive)).equals(good));
    await cluster.kubectl('second', 'delete', 'secret', 'db');
    await restartApi('second', identity, key1);
  },

  'a key is added and rotated in the order of the guide, and no request for a Secret fails': async (t) => {
    for (const machine of ['first', 'third']) {
      await using probes = await useSecrets(all.filter((each) => each !== machine));
      await configure(machine, identity, key1);
      await machines.naru(machine, 'down');
      await machines.naru(machine, 'up', '--detach', encrypting(machine));
      await checkSecrets(t, probes, `while ${machine} restarted`);
    }
    await using probes = await useSecrets(all);
    const step = async (...providers: readonly object[]): Promise<void> => {
      for (const each of all) await restartApi(each, ...providers);
    };
    await step(key1, identity);
    await rewriteSecrets();
    await step(key1);
    await t.rejects(restartApi('third', key2, key1), {
      message: /apiserver-1 keeps running.*key key2 .* cannot read/u,
    });
    await step(key1, key2);
    await step(key2, key1);
    await rewriteSecrets();
    await step(key2);
    await checkSecrets(t, probes, 'during the rotation');
    await cluster.survives('first', '1 of 3');
    await machines.naru('first', 'backup', archive, '--full');
  },

  'an emptied control-plane ConfigMap is restored, and no machine is removed': async (t) => {
    const list = ['configmap/naru-control-plane', '--namespace=kube-system'];
    const before = await cluster.get('first', '{.data}', ...list);
    await cluster.kubectl('first', 'patch', ...list, '--type=merge', '--patch={"data":null}');
    await t.resolves(eventually(async () => (await cluster.get('first', '{.data}', ...list)) === before));
    for (const each of all) await cluster.survives(each, '1 of 3');
  },

  'a removed machine refuses to start, and stops if it is running': async (t) => {
    await reboot('third');
    await machines.naru('first', 'member', 'remove', 'third');
    await cluster.kubectl('first', 'delete', 'node', 'third');
    await t.rejects(machines.naru('third', 'up', '--detach'), {
      code: 3,
      message: /has been removed .* can join again /u,
    });
    await servesNoApi(t, 'third');
    await t.rejects(cluster.kubectl('first', 'get', 'node', 'third'), { message: /NotFound/u });

    const rejoin = async (): Promise<void> => {
      await machines.naru('third', ...(await cluster.invite('first')), encrypting('third'));
      await cluster.survives('first', '1 of 3');
    };
    await rejoin();
    await machines.naru('first', 'member', 'remove', 'third');
    await statusSays('third', /no cluster is running[^]*has been removed/u);
    await servesNoApi(t, 'third');
    await rejoin();
  },

  'a restore is refused while other machines serve, and supersedes their stores when they return': async (t) => {
    await machines.naru('first', 'down');
    await t.rejects(machines.naru('first', 'restore', archive), { message: /second \S+ and third \S+ still serve/u });
    for (const each of ['second', 'third']) await reboot(each);
    await machines.naru('first', 'restore', archive);
    // Without the first machine, the others cannot know.
    await Promise.all(['second', 'third'].map(async (each) => await machines.naru(each, 'up', '--detach')));
    await machines.naru('first', 'up', '--detach');
    for (const each of ['second', 'third']) {
      await statusSays(each, /no cluster is running[^]*a backup was restored on first/u);
      await servesNoApi(t, each);
    }
    await cluster.kubectl('first', 'create', 'configmap', 'in-restored-store');
    await machines.naru('first', 'down');
    await t.rejects(
      machines.naru('second', 'up', '--detach'),
      { message: /store is superseded/u },
      'the superseded state persists across restarts',
    );
    await machines.naru('second', 'backup', 'superseded.db');
    t.ok(existsSync(join(cluster.dir, 'superseded.db')), 'the superseded store can be backed up');

    await machines.naru('first', 'up', '--detach');
    const volume = join(machines.dataDirOf('second'), 'node-1', 'local-volumes', 'pvc-kept');
    mkdirSync(volume, { recursive: true });
    t.match(
      await machines.naru('second', ...(await cluster.invite('first')), encrypting('second')),
      /kept the previous data of kv-\d+ in /u,
    );
    t.ok(existsSync(volume));
    await cluster.survives('second', '0 of 2');
    t.ok(await cluster.kubectl('second', 'get', 'configmap', 'in-restored-store'));
  },
});
