import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import t from '@naru/testkit/tap';
import { MockAgent } from 'undici';
import { openSnapshot, rankMembers } from '../src/store/live-snapshot.ts';

interface Behaviour {
  readonly revision: number;
  readonly hasQuorum?: boolean;
  readonly errors?: readonly string[];
  /** The gateway's stream; undefined: it refuses. */
  readonly snapshot?: string;
}

const content = Buffer.from('the snapshot'.repeat(10));
const checksum = createHash('sha256').update(content).digest();
const line = (piece: Buffer): string => `${JSON.stringify({ result: { blob: piece.toString('base64') } })}\n`;
const whole = [content.subarray(0, 5), content.subarray(5), checksum].map(line).join('');

/** Members m0, m1, …; an undefined one is down. */
async function storeOf(
  ...behaviours: readonly (Behaviour | undefined)[]
): Promise<Awaited<ReturnType<typeof rankMembers>> & { readonly open: () => ReturnType<typeof openSnapshot> }> {
  const dispatcher = new MockAgent();
  dispatcher.disableNetConnect();
  const members = behaviours.map((_, i) => ({ name: `m${i}`, url: `http://127.0.0.1:${29_200 + i}` }));
  for (const [i, behaviour] of behaviours.entries()) {
    if (behaviour === undefined) continue;
    const { revision, hasQuorum = true, errors, snapshot } = behaviour;
    const answer = (path: string, code: number, body: object | string): void =>
      void dispatcher
        .get(members[i]?.url ?? '')
        .intercept({ method: 'POST', path: `/v3/${path}` })
        .reply(code, body);
    answer('maintenance/status', 200, { header: { member_id: String(i), revision: String(revision) }, errors });
    answer('kv/range', hasQuorum ? 200 : 503, {});
    answer('maintenance/snapshot', snapshot === undefined ? 403 : 200, snapshot ?? 'permission denied');
  }
  const ranked = await rankMembers(members, dispatcher);
  return { ...ranked, open: () => openSnapshot(ranked.live, { dispatcher, signal: new AbortController().signal }) };
}

await t.test('members rank by health, then by a linearizable read, then by revision', async (t) => {
  const errors = ['memberID:0 alarm:CORRUPT '];
  const { live, failures } = await storeOf(
    { revision: 9, errors },
    { revision: 5, hasQuorum: false },
    undefined,
    { revision: 8, hasQuorum: false },
    { revision: 7, errors },
  );
  t.same(
    live.map(({ name }) => name),
    ['m4', 'm3', 'm1', 'm0'],
  );
  t.match(failures, [/^m2: /u]);
});

await t.test('a member that refuses a snapshot is skipped, and its reason is reported if all refuse', async (t) => {
  const opened = await (await storeOf({ revision: 2 }, { revision: 1, snapshot: whole })).open();
  t.equal(opened.member.name, 'm1');
  t.same(await buffer(opened.content), Buffer.concat([content, checksum]));
  await t.rejects((await storeOf({ revision: 2 })).open(), /m0: status 403: permission denied/u);
});

await t.test('a truncated or failed snapshot stream yields no backup', async (t) => {
  for (const snapshot of ['', line(content), whole.slice(0, -9), `${line(content)}{"error":{"message":"stopped"}}\n`]) {
    const opened = await (await storeOf({ revision: 1, snapshot })).open();
    await t.rejects(buffer(opened.content), /the snapshot from m0 is incomplete/u);
  }
});
