// The checks of the store before `naru up` starts a process. test/e2e/long/store-repair.test.ts has one real case of each repair.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { freePort, reservePortBase, startStore } from '@naru/testkit';
import { openStoreRecord } from '../src/places/local/store-preflight.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { ControlPlane } from '../src/machine/machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { prepareMember } from '../src/store/member-launch.ts';
import { StoreRecord } from '../src/store/store-record.ts';
import { runCommand } from './run-command.ts';

const names = ['kv-1', 'kv-2', 'kv-3'];
using ports = await reservePortBase();

/** A stopped cluster that has run before. Earlier releases kept no store record. */
async function stoppedCluster(
  t: Test,
  { wiped, hasRecord }: { readonly wiped: readonly string[]; readonly hasRecord: boolean },
): Promise<ControlPlane> {
  const dataDir = t.testdir();
  const topology = describeCluster({ ...defaultOptions, dataDir, portBase: ports.portBase });
  await saveMachine(topology);
  for (const name of names.filter((each) => !wiped.includes(each))) {
    mkdirSync(join(dataDir, name, 'member', 'wal'), { recursive: true });
    writeFileSync(join(dataDir, name, 'member', 'wal', '0.wal'), '');
  }
  if (hasRecord) await new StoreRecord(topology).setState('existing');
  return topology;
}

const up = async ({ options }: ControlPlane, ...flags: readonly string[]): Promise<string> =>
  await runCommand(['up', '--data-dir=.', ...flags], { cwd: options.dataDir });

for (const hasRecord of [true, false]) {
  const variant = `${hasRecord ? 'with' : 'without'} a store record`;
  for (const wiped of names)
    await t.test(`${variant}, a wiped ${wiped} waits for its replacement while the others start`, async (t) => {
      const topology = await stoppedCluster(t, { wiped: [wiped], hasRecord });
      await openStoreRecord(topology);
      for (const member of topology.processes.filter(({ role }) => role === 'kv')) {
        const waits = new AbortController();
        const options = { signal: waits.signal, onWait: () => waits.abort() };
        const launch = prepareMember(member, new StoreRecord(topology), options);
        if (member.name === wiped) await t.rejects(launch, { name: 'AbortError' });
        else t.ok((await launch).includes('--initial-cluster-state=existing'), member.name);
      }
    });

  await t.test(`${variant}, up refuses a store that has lost its quorum, and names the recovery`, async (t) => {
    const topology = await stoppedCluster(t, { wiped: ['kv-2', 'kv-3'], hasRecord });
    await t.rejects(up(topology), /kv-2 and kv-3 have no data[^]*backup cluster\.db.* && .*restore cluster\.db/u);
  });
}

await t.test('up does not bootstrap a new store for a cluster that has lost all its members', async (t) => {
  const topology = await stoppedCluster(t, { wiped: names, hasRecord: true });
  await t.rejects(up(topology), /have no data, but this cluster has run before[^]* restore BACKUP/u);
});

await t.test('an existing cluster is not moved to an external store that is empty or unusable', async (t) => {
  await using store = await startStore();
  const closed = `127.0.0.1:${await freePort()}`;
  const topology = await stoppedCluster(t, { wiped: [], hasRecord: true });
  const options = (): string => readFileSync(join(topology.options.dataDir, 'cluster.json'), 'utf8');
  const before = options();
  await t.rejects(up(topology, `--etcd-servers=${store.clientUrl}`), /this etcd contains no Kubernetes data/u);
  await t.rejects(up(topology, `--etcd-servers=http://${closed}`), {
    name: 'RefusedError',
    message: new RegExp(`^etcd endpoint http://${closed}`, 'u'),
  });
  await t.rejects(up(topology, `--etcd-servers=https://${closed}`, '--etcd-cafile=/absent/ca.crt'), {
    name: 'UsageError',
    message: /--etcd-cafile.*\/absent\/ca\.crt/u,
  });
  t.equal(options(), before, 'its options are unchanged');
});
