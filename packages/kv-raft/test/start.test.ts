import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import { testEnvironment, VirtualClock } from '@naru/testkit';
import { flags, toOptions } from '../src/flags.ts';
import { start } from '../src/index.ts';

await t.test('a member runs in-process on a virtual clock, and leaves no timer on it', async (t) => {
  const clock = new VirtualClock();
  const options = await toOptions(
    parseFlags(flags, [
      `--data-dir=${t.testdir()}`,
      '--listen-client-urls=http://127.0.0.1:0',
      '--listen-peer-urls=http://127.0.0.1:0',
      '--auto-compaction-retention=1h',
    ]),
  );
  {
    await using member = await start(options, testEnvironment({ clock }));
    await using client = new EtcdClient({ endpoints: [`http://127.0.0.1:${member.clientAddresses[0]?.port ?? 0}`] });
    await clock.advance(2 * options.electionTimeoutMs);
    const [key, value] = [Buffer.from('key'), Buffer.from('value')];
    await client.put({ key, value });
    t.match(await client.range({ key }), { kvs: [{ value }] });
    t.ok(clock.pending > 0);
  }
  t.equal(clock.pending, 0);
});

await t.test('the keys of --auth-token are read and checked with the flags', async (t) => {
  const key = join(t.testdir({ key: 'secret' }), 'key');
  const read = async (method: string): ReturnType<typeof toOptions> =>
    await toOptions(parseFlags(flags, [`--auth-token=jwt,sign-method=${method},priv-key=${key}`]));
  t.match(await read('HS256'), { jwt: { method: 'HS256', privateKey: Buffer.from('secret'), ttlSeconds: 300 } });
  await t.rejects(read('RS256'), { name: 'UsageError', message: /^--auth-token jwt,sign-method=RS256/u });
});
