// The decisions behind `naru join --control-plane` and `naru member remove`. test/high-availability/high-availability.test.ts runs them on machines.
import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { readKubeconfig } from '@naru/component';
import { decodeYaml, encodeYaml } from '@naru/component/configuration';
import { checkMachine } from '../src/machine/check-machine.ts';
import { describeCluster, placeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions, type SavedOptions } from '../src/machine/saved-options.ts';
import { validateOptions } from '../src/machine/validate-options.ts';
import {
  collectInvitation,
  inheritExtraConfig,
  newCertificateKey,
  seal,
  unseal,
} from '../src/membership/control-plane/invitation.ts';
import {
  findRemovalObstacle,
  storeTolerance,
  surplusMember,
  withJoined,
  without,
} from '../src/membership/control-plane/plan.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { pkiOptions } from '../src/pki/pki-options.ts';
import { keyFiles } from '../src/spec/data-dir-layout.ts';
import { decodeMachines, encodeMachines, type ListedMachine } from '../src/spec/machines.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';
import { remoteMembers } from '../src/spec/store-members.ts';
import { forgetMachines, saveMachineList } from '../src/state/machine-list-file.ts';
import type { StoreState } from '../src/store/store-admin.ts';

const PORT = 6450;
const identity = (i: number) => ({ name: `m${i}`, address: `192.0.2.${i}`, server: `https://192.0.2.${i}:6443` });
const idOf = (name: string): bigint => BigInt(name.slice('kv-'.length));

/** One machine for each count of members. The members are numbered across the machines. */
function machinesOf(...counts: readonly number[]): ListedMachine[] {
  let last = 0;
  return counts.map((length, i) => ({
    ...identity(i + 1),
    members: Array.from({ length }, (_, at) => ({ name: `kv-${++last}`, port: PORT + 2 * at })),
  }));
}

function stateOf(
  machines: readonly ListedMachine[],
  { down = [] as string[], learners = [] as string[] } = {},
): StoreState {
  const members = machines.flatMap(remoteMembers).map(({ name, peerUrl }) => {
    return { id: idOf(name), name, peerUrls: [peerUrl], clientUrls: [], isLearner: learners.includes(name) };
  });
  const voters = members.filter(({ isLearner }) => !isLearner);
  const hasLeader = 2 * voters.filter(({ name }) => !down.includes(name)).length > voters.length;
  const statuses = members
    .filter(({ name }) => !down.includes(name))
    .map(({ name, id, isLearner }) => ({
      member: name,
      id,
      clusterId: 1n,
      isLearner,
      hasLeader,
      leader: false,
      term: 1,
      revision: 1,
      alarms: [],
    }));
  return { statuses, members: hasLeader ? members : undefined };
}

const listOf = (machines: readonly ListedMachine[], i = 0) => ({
  self: machines[i] ?? { ...identity(0), members: [] },
  others: machines.filter((_, at) => at !== i),
});

await t.test('a cluster of any size ends with one member on each of three machines', async (t) => {
  for (let kv = 1; kv <= 9; kv++) {
    let machines: readonly ListedMachine[] = machinesOf(kv);
    const sizes: string[] = [];
    t.equal(surplusMember(listOf(machines), stateOf(machines)), undefined, 'one machine keeps all its members');
    for (const i of [2, 3]) {
      machines = withJoined(machines, identity(i), PORT);
      for (let step = 0; step < kv; step++)
        machines = without(machines, [surplusMember(listOf(machines), stateOf(machines)) ?? '']);
      sizes.push(machines.map(({ members }) => members.length).join('+'));
    }
    t.same(sizes, [kv === 1 ? '1+1' : '2+1', '1+1+1'], `--kv ${kv}`);
    t.equal(new Set(machines.flatMap(({ members }) => members.map(({ name }) => name))).size, 3, 'names are unique');
  }
  const growing = machinesOf(3, 1);
  for (const state of [{ learners: ['kv-4'] }, { down: ['kv-4'] }, { down: ['kv-1'] }])
    t.equal(surplusMember(listOf(growing), stateOf(growing, state)), undefined, `not with ${JSON.stringify(state)}`);
});

await t.test('a machine can rejoin as itself, but cannot replace another', async (t) => {
  const machines = machinesOf(2, 1);
  t.same(withJoined(machines, identity(2), PORT), machines);
  t.throws(
    () => withJoined(machines, { ...identity(3), name: 'm2' }, PORT),
    /already has the machine m2 \(192.0.2.2\)/u,
  );
  t.throws(
    () => withJoined(machines, identity(1), PORT),
    /naru member remove m1/u,
    'its second member would be orphaned',
  );
  t.same(withJoined(machinesOf(0), identity(2), undefined), machinesOf(0, 0), 'no member with an external etcd');
  t.same(without(machines, ['kv-3']), machinesOf(2), 'a machine leaves with its last member');
  t.same(without(machinesOf(0, 0), ['m2']), machinesOf(0));
});

await t.test('tolerance and removals agree with a count of the healthy voters, in every state', async (t) => {
  const wrong: string[] = [];
  for (const counts of [[3], [1, 1], [2, 1], [3, 1], [1, 1, 1], [2, 1, 1], [1, 1, 1, 1], [1, 1, 1, 1, 1]]) {
    const machines = machinesOf(...counts);
    const names = machines.flatMap(({ members }) => members.map(({ name }) => name));
    const subsets = <T>(all: readonly T[]): T[][] =>
      Array.from({ length: 2 ** all.length }, (_, bits) =>
        all.filter((_each, i) => Math.floor(bits / 2 ** i) % 2 === 1),
      );
    for (const down of subsets(names)) {
      const state = stateOf(machines, { down });
      const fatal = subsets(machines).filter((failed) => {
        const lost = failed.flatMap(({ members }) => members.map(({ name }) => name));
        return stateOf(machines, { down: [...down, ...lost] }).members === undefined;
      });
      if (storeTolerance(machines, state) !== Math.max(0, Math.min(...fatal.map(({ length }) => length)) - 1))
        wrong.push(`tolerance of ${counts.join('+')} without ${down.join()}`);
      for (const removed of subsets(names)) {
        const isSafe =
          state.members !== undefined && stateOf(without(machines, removed), { down }).members !== undefined;
        if (isSafe !== (findRemovalObstacle(removed.map(idOf), state) === undefined))
          wrong.push(`removing ${removed.join()} from ${counts.join('+')} without ${down.join()}`);
      }
    }
  }
  t.same(wrong, []);
  const state = stateOf(machinesOf(1, 1, 1), { down: ['kv-1'] });
  t.equal(findRemovalObstacle([2n], state), 'the store would lose its quorum, because kv-1 is down');
});

await t.test('a damaged entry invalidates the whole list', async (t) => {
  const data = encodeMachines(machinesOf(1, 1));
  t.same(decodeMachines(data), machinesOf(1, 1));
  const member = (name: string): string => JSON.stringify({ ...identity(3), members: [{ name, port: PORT }] });
  for (const text of ['', 'null', '{}', '{"members":[null]}', member('../pki')])
    t.throws(() => decodeMachines({ ...data, '192.0.2.3': text }), /invalid entry "192.0.2.3"/u, text);
});

const optionsIn = (dataDir: string): SavedOptions => ({
  ...defaultOptions,
  dataDir,
  runtime: 'containerd',
  listen: '192.0.2.1',
});

await t.test('the saved list decides which members run here, until a restore forgets it', async (t) => {
  const dataDir = t.testdir();
  await saveMachineList(dataDir, listOf(machinesOf(1, 1, 1)));
  await saveOptions(optionsIn(dataDir));
  const flagsOf = async (name: string): Promise<unknown[]> =>
    describeCluster(await resolveOptions(dataDir, {}))
      .processes.filter(({ role }) => role === 'kv')
      .map(({ args }) => flagValue(args, name));
  t.same(await flagsOf('listen-peer-urls'), ['https://127.0.0.1:6451,https://192.0.2.1:6451']);
  t.same(await flagsOf('advertise-client-urls'), ['https://192.0.2.1:6450']);
  await saveOptions(await resolveOptions(dataDir, {}));
  await forgetMachines(dataDir);
  t.same(
    await flagsOf('listen-peer-urls'),
    [6451, 6453, 6455].map((port) => `https://127.0.0.1:${port}`),
  );
});

await t.test("the admin kubeconfig has a context for each machine, and keeps the user's own", async (t) => {
  const options = optionsIn(t.testdir());
  const path = join(options.dataDir, 'admin.kubeconfig');
  const ensure = async (machines: readonly ListedMachine[]): Promise<void> =>
    await ensureClusterPki(pkiOptions(describeCluster({ ...options, machines: listOf(machines) })));
  const read = () =>
    decodeYaml(readFileSync(path, 'utf8')).value as Record<'clusters' | 'contexts', { name: string }[]>;
  await ensure(machinesOf(1, 1, 1));
  t.equal((await readKubeconfig(path, { context: 'naru-m3' })).cluster.server, 'https://192.0.2.3:6443');
  t.equal((await readKubeconfig(path)).cluster.server, 'https://127.0.0.1:6443');
  const { clusters, contexts, ...rest } = read();
  const own = {
    name: 'naru-other',
    cluster: { server: 'https://192.0.2.9' },
    context: { cluster: 'naru-other', user: 'admin' },
  };
  const edited = { ...rest, clusters: [...clusters, own], contexts: [...contexts, own], 'current-context': 'naru-m3' };
  writeFileSync(path, encodeYaml(edited));
  await ensure(machinesOf(1, 1));
  t.same(
    read().contexts.map(({ name }) => name.replace(/^naru-6443-\w{6}/u, 'UNIQUE')),
    ['naru', 'UNIQUE', 'UNIQUE-m1', 'UNIQUE-m2', 'naru-m1', 'naru-m2', 'naru-other'],
  );
  t.equal((await readKubeconfig(path)).cluster.server, 'https://127.0.0.1:6443', 'the current context was removed');
});

await t.test('an invitation is decrypted only with its key, and requires the same configuration files', async (t) => {
  const dataDir = t.testdir({ 'encryption.yaml': 'key one', 'other.yaml': 'key two' });
  const encryption = `apiserver.encryption-provider-config=${join(dataDir, 'encryption.yaml')}`;
  const extraConfig = [encryption, 'kubelet.max-pods=5', `apiserver.audit-log-path=${join(dataDir, 'other.yaml')}`];
  const topology = describeCluster({ ...optionsIn(dataDir), extraConfig });
  await ensureClusterPki(pkiOptions(topology));
  const key = newCertificateKey();
  const sealed = seal(await collectInvitation(topology), key);
  t.notMatch(sealed.toString('latin1'), /PRIVATE KEY/u);
  for (const [data, tried] of [
    [sealed, newCertificateKey()],
    [sealed.subarray(1), key],
    [Buffer.alloc(0), key],
  ] as const)
    t.throws(() => unseal(data, tried), /--certificate-key does not belong to this token/u);
  const invitation = unseal(sealed, key);
  t.same(Object.keys(invitation.files), keyFiles);
  t.equal(invitation.files['etcd/ca.key'], readFileSync(join(topology.pki, 'etcd', 'ca.key'), 'utf8'));
  t.same(await inheritExtraConfig(invitation), [encryption, extraConfig[2]], "a node's flags are its own");
  writeFileSync(join(dataDir, 'encryption.yaml'), 'another key');
  await t.rejects(inheritExtraConfig(invitation), /encryption.yaml, but on this host that file is missing or differs/u);
  const own = 'apiserver.encryption-provider-config=/etc/own.yaml';
  t.same(await inheritExtraConfig(invitation, [own]), [extraConfig[2], own]);
});

await t.test("a machine refuses to start with options or keys that conflict with the others'", async (t) => {
  const options = { ...optionsIn(t.testdir()), machines: listOf(machinesOf(1, 1, 1)) };
  await ensureClusterPki(pkiOptions(describeCluster(options)));
  const given = { kv: false, endpoint: false, registryFlag: undefined };
  t.throws(() => validateOptions({ ...options, listen: '192.0.2.9' }, given), /--listen cannot be changed/u);
  t.throws(
    () => validateOptions({ ...options, etcd: { servers: ['https://192.0.2.9:2379'] } }, given),
    /--etcd-servers: /u,
  );
  for (const name of ['ca.crt', 'ca.key']) rmSync(join(options.dataDir, 'pki', 'etcd', name));
  t.throws(() => checkMachine(placeCluster(options)), /etcd.ca.key is missing; copy it/u);
});

await t.test(
  '`naru join` starts a control-plane machine that has joined, and leaves its options to `naru up`',
  slow,
  async (t) => {
    const dataDir = t.testdir();
    const machine = { name: 'm2', address: '203.0.113.77', labels: [] };
    await saveOptions({ ...optionsIn(dataDir), nodes: 1, listen: machine.address, machine });
    const main = join(import.meta.dirname, '..', 'src', 'main.ts');
    const stderrOf = (...args: readonly string[]): string =>
      spawnSync(process.execPath, [main, 'join', ...args, `--data-dir=${dataDir}`], { encoding: 'utf8' }).stderr;
    t.match(stderrOf('--detach'), /the host no longer has that address/u, 'it gets as far as the checks of `naru up`');
    t.match(stderrOf('--node-labels=a=b'), /m2 has already joined the control plane/u);
  },
);
