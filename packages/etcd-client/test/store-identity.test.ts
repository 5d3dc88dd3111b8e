// A client whose endpoints lead to two stores, as after a restore that some members have missed.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t, { type Test } from '@naru/testkit/tap';
import { EtcdClient, StoreIdentity } from '@naru/etcd-client';

const key = Buffer.from('k');
const [OLD, NEW] = [10n, 11n];

/** A member of the store `clusterId`, which is down while that is undefined. */
async function startMember(test: Test, clusterId: bigint | undefined) {
  const server = createServer((request, response) => {
    if (member.clusterId === undefined) return void request.socket.destroy();
    const body = `{"header":{"cluster_id":"${member.clusterId}","revision":"7"},"leader":"1"}`;
    if (request.url === '/v3/kv/put') member.writes++;
    if (request.url === '/v3/watch') response.write(`{"result":${body}}\n`);
    else response.end(body);
    return undefined;
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const member = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, clusterId, writes: 0 };
  test.teardown(() => server.close().closeAllConnections());
  return member;
}

const storeOf = async (client: EtcdClient): Promise<bigint> => (await client.range({ key })).header.clusterId;

async function watchedStore(client: EtcdClient): Promise<bigint | undefined> {
  for await (const { header } of client.watch({ key })) return header.clusterId;
  return undefined;
}

await t.test('no read, write or watch fails over to another store', async (t) => {
  const [own, other] = [await startMember(t, OLD), await startMember(t, NEW)];
  await using client = new EtcdClient({ endpoints: [own.url, other.url], random: () => 0 });
  t.equal(await storeOf(client), OLD);
  own.clusterId = undefined;
  const refusal = { code: 'unavailable', message: /belongs to another store \(cluster ID b, not a\)/u };
  await t.rejects(storeOf(client), refusal);
  await t.rejects(client.put({ key }), refusal);
  for (let i = 0; i < 2; i++) await t.rejects(watchedStore(client), { code: 'unavailable' });
  t.equal(other.writes, 0);
  t.same(await client.countMembers(), { members: 2, down: 2, hasLeader: false });
  own.clusterId = OLD;
  await client.put({ key });
  t.equal(own.writes, 1);
});

await t.test('a client follows a restore, and does not return to members that have missed it', async (t) => {
  const members = [await startMember(t, OLD), await startMember(t, OLD), await startMember(t, OLD)] as const;
  await using client = new EtcdClient({ endpoints: members.map(({ url }) => url), random: () => 0 });
  t.equal(await storeOf(client), OLD);
  await client.countMembers();
  const [first, restored, third] = members;
  [first.clusterId, restored.clusterId, third.clusterId] = [undefined, NEW, undefined];
  t.equal(await storeOf(client), NEW);
  t.equal(await watchedStore(client), NEW);
  [first.clusterId, restored.clusterId, third.clusterId] = [OLD, undefined, OLD];
  await t.rejects(storeOf(client), { code: 'unavailable' });
});

await t.test('with a cluster ID, even the first call and the only endpoint must match', async (t) => {
  const member = await startMember(t, NEW);
  await using client = new EtcdClient({ endpoints: [member.url], clusterId: OLD });
  await t.rejects(client.put({ key }), { code: 'unavailable' });
  t.equal(member.writes, 0);
});

await t.test(
  'the client adopts a new cluster ID only if the preferred member, or every responding member, has changed to it',
  async (t) => {
    const _ = undefined;
    const cases = [
      ['all are restored', [[NEW, NEW, NEW]], _, NEW],
      ['one is restored, and the others are gone', [[_, NEW, _]], _, NEW],
      ['the old store still responds', [[OLD, NEW, NEW]], _, OLD],
      [
        'the old store fails after it was seen beside the new one',
        [
          [OLD, NEW, _],
          [_, NEW, _],
        ],
        _,
        OLD,
      ],
      [
        'the members are restored one after another',
        [
          [NEW, OLD, OLD],
          [NEW, NEW, _],
        ],
        _,
        NEW,
      ],
      ['the preferred member is restored', [[NEW, _, _]], '0', NEW],
      ['another member than the preferred one is restored', [[_, NEW, NEW]], '0', OLD],
      [
        'all return to the old store',
        [
          [NEW, _, _],
          [OLD, OLD, OLD],
        ],
        _,
        OLD,
      ],
    ] as const;
    for (const [title, surveys, preferred, expected] of cases) {
      const identity = new StoreIdentity();
      for (const url of ['0', '1', '2']) identity.accepts(url, OLD);
      for (const ids of surveys) identity.reconsider(new Map(ids.map((id, i) => [String(i), id])), preferred);
      t.equal(identity.id, expected, title);
    }
  },
);
