import type { LookupAddress } from 'node:dns';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import { cachedLookup, type Resolve } from '../src/http/name-lookup.ts';

const address = (text: string): LookupAddress[] => [{ address: text, family: 4 }];

await t.test('a lookup that hangs falls back to the cached address', async (t) => {
  const answers = [Promise.resolve(address('10.0.0.1')), new Promise<never>(() => undefined)];
  let calls = 0;
  const resolve: Resolve = async () => await (answers[calls++] ?? Promise.reject(new Error('asked too often')));
  const lookup = promisify(cachedLookup(resolve));
  t.equal(await lookup('kv-1', {}), '10.0.0.1');
  t.same(await Promise.all([lookup('kv-1', {}), lookup('kv-1', { all: true })]), ['10.0.0.1', address('10.0.0.1')]);
  t.equal(calls, 2, 'concurrent lookups share one pending resolution');
});

await t.test('a new address or ENOTFOUND replaces the cached address at once', async (t) => {
  const answers = [address('10.0.0.1'), address('10.0.0.2'), undefined];
  const resolve: Resolve = async () => {
    const next = answers.shift();
    if (next === undefined) throw Object.assign(new Error('getaddrinfo ENOTFOUND kv-1'), { code: 'ENOTFOUND' });
    return await Promise.resolve(next);
  };
  const lookup = promisify(cachedLookup(resolve));
  t.equal(await lookup('kv-1', {}), '10.0.0.1');
  t.equal(await lookup('kv-1', { family: 4 }), '10.0.0.2');
  await t.rejects(lookup('kv-1', {}), { code: 'ENOTFOUND' });
});
