import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { EtcdClient } from '@naru/etcd-client';
import { eventually, StoreCluster, type StoreMember } from '@naru/testkit';

const key = Buffer.from('precious');

export async function put(member: StoreMember, value: string): Promise<void> {
  await using client = new EtcdClient({ endpoints: [member.clientUrl] });
  await eventually(async () => await client.put({ key, value: Buffer.from(value) }));
}

export async function get(member: StoreMember): Promise<string | undefined> {
  await using client = new EtcdClient({ endpoints: [member.clientUrl] });
  const { kvs } = await eventually(async () => await client.range({ key }));
  return kvs[0]?.value.toString();
}

export async function logs(member: StoreMember, pattern: RegExp): Promise<void> {
  await eventually(() => pattern.test(member.output));
}

interface WipeCases {
  /** The member that misses a write. */
  readonly lagging: string;
  /** The members that lose their data directory, one in each case. */
  readonly wiped: readonly string[];
  /** Values of --initial-cluster-state. */
  readonly states: readonly string[];
}

/** Asserts that a wiped member and a lagging member form no quorum, which would lose the write that the third one has. */
export async function checkWipedMember(t: Test, cases: WipeCases): Promise<void> {
  await using cluster = await StoreCluster.start();
  const copyAll = async (from: string, to: string): Promise<void> => {
    for (const { dataDir } of cluster.members) {
      await rm(dataDir + to, { recursive: true, force: true });
      await cp(dataDir + from, dataDir + to, { recursive: true });
    }
  };
  const lagging = cluster.member(cases.lagging);
  const others = cluster.members.filter((each) => each !== lagging);
  for (const member of cluster.members) await put(member, 'before');
  await cluster.stopMember(lagging, 'SIGKILL');
  for (const member of others) await put(member, 'missed');
  await cluster.stopAll('SIGKILL');
  await copyAll('', '.saved');
  for (const wiped of cases.wiped.map((name) => cluster.member(name)))
    for (const state of cases.states)
      await t.test(`${lagging.name} lags, ${wiped.name} is wiped, --initial-cluster-state=${state}`, async (t) => {
        const flags = [`--initial-cluster-state=${state}`];
        await rm(wiped.dataDir, { recursive: true });
        // The worst order: no peer answers at first, and then only the one that lacks the write.
        cluster.startMember(wiped, flags);
        await logs(wiped, /waiting for peers|"purpose":"client"/u);
        cluster.startMember(lagging, flags);
        await logs(lagging, /"purpose":"client"/u);
        for (const intact of others) if (intact !== wiped) cluster.startMember(intact, flags);
        t.equal(await get(lagging), 'missed');
        t.equal(await cluster.exitOf(wiped), 1);
        t.match(wiped.output, /has already been bootstrapped.*remove the member and add it again/u);
        t.same(await readdir(join(wiped.dataDir, 'member', 'wal')), []);
        await cluster.stopAll('SIGKILL');
        await copyAll('.saved', '');
      });
}
