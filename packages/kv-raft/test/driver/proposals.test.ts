import t from '@naru/testkit/tap';
import { PendingProposals } from '../../src/driver/proposals.ts';
import { LocalCluster } from './local-cluster.ts';

await t.test('only proposals that are bound to a term are rejected when it ends', async (t) => {
  const proposals = new PendingProposals<string>(1n);
  const { signal } = new AbortController();
  const data = (text: string) => (): Buffer => Buffer.from(text);
  const expired = proposals.add('normal', data('expire'), { signal, term: 3 });
  const written = proposals.add('normal', data('put'), { signal });
  proposals.submit(() => ({ outcome: 'dropped', reason: 'no-leader' }), 3);
  t.equal(proposals.queued, 2, 'without a leader both wait');
  proposals.rejectOtherTerms(undefined);
  await t.rejects(expired, { code: 'leader-lost' });
  const submitted: string[] = [];
  proposals.submit((batch) => {
    submitted.push(...batch.map((each) => Buffer.from(each.data).toString()));
    return { outcome: 'forwarded' };
  }, 4);
  t.same(submitted, ['put'], 'the unbound proposal goes to the next leader');
  proposals.resolve({ instance: 1n, request: 2 }, 'done');
  t.equal(await written, 'done');
  const bound = proposals.add('normal', data('expire'), { signal, term: 5 });
  proposals.rejectOtherTerms(5);
  proposals.submit(() => ({ outcome: 'appended' }), 5);
  proposals.resolve({ instance: 1n, request: 3 }, 'expired');
  t.equal(await bound, 'expired');
});

await t.test('uncommitted proposals of a former leader are rejected once a later term is applied', async (t) => {
  const proposals = new PendingProposals<string>(1n);
  const { signal } = new AbortController();
  const committed = proposals.add('normal', () => Buffer.from('a'), { signal });
  const lost = proposals.add('normal', () => Buffer.from('b'), { signal });
  proposals.submit(() => ({ outcome: 'appended' }), 3);
  proposals.termApplied(3);
  proposals.resolve({ instance: 1n, request: 1 }, 'done');
  t.equal(await committed, 'done');
  t.equal(proposals.size, 1);
  proposals.termApplied(4);
  await t.rejects(lost, { code: 'leader-lost' });
});

await t.test('no write fails during a leadership transfer', async (t) => {
  await using cluster = await LocalCluster.start();
  const leader = await cluster.leader();
  const { member, machine } = cluster.get(leader);
  const { signal } = new AbortController();
  await member.propose(Buffer.from('first'), { signal });
  const writes: Promise<number>[] = [];
  for (let i = 0; i < 200; i++) {
    writes.push(member.propose(Buffer.from(`${i}`), { signal }));
    if (i % 20 === 0) await new Promise((resolve) => setImmediate(resolve));
    if (i === 100) void member.tryTransferLeadership();
  }
  t.equal(new Set(await Promise.all(writes)).size, 200);
  t.equal(machine.items.length, 201, 'no write is applied twice');
});
