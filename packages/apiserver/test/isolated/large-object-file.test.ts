import fs, { existsSync, readdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { collectGarbage, parseFlags, silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { newCachedObject, type CachedObject } from '../../src/cache/cached-object.ts';
import { LargeObjectFile } from '../../src/cache/large-object-file.ts';
import { apiserverFlags, toOptions } from '../../src/flags.ts';
import { encodeObject } from '../../src/storage/object-codec.ts';
import { ApiFixture, startVirtualStore } from '../api-fixture.ts';
import { asStored } from '../object-fixture.ts';

const PATH = '/api/v1/namespaces/default/secrets';
const MIB = 2 ** 20;
const dataOf = (letter: string) => ({ value: letter.repeat(900_000) });
const secret = (name: string, metadata = {}) => ({ metadata: { name, ...metadata }, data: dataOf(name) });
const newFile = (dir: string) => new LargeObjectFile({ dir, logger: silentLogger(), onDamage: () => undefined });

function cached(name: string, metadata = {}): CachedObject {
  const object = { kind: 'Secret', apiVersion: 'v1', ...secret(name, metadata) };
  return newCachedObject(name, 1, encodeObject(object), asStored(object), {});
}

/** A path to the unlinked file that this process has open; '' if there is none. */
function openFile(): string {
  const paths = readdirSync('/proc/self/fd').map((fd) => `/proc/self/fd/${fd}`);
  return paths.find((path) => existsSync(path) && readlinkSync(path).includes('/large-objects-')) ?? '';
}

await t.test(
  'Secrets on disk have their own allowance, are served unchanged, and are reloaded after damage',
  slow,
  async (t) => {
    const dir = t.testdir();
    await using store = await startVirtualStore();
    const options = { memoryBudgetBytes: 2 * MIB, largeObjects: { dir, bytesMax: 2.5 * MIB } };
    {
      await using api = await ApiFixture.start(store, options);
      for (const name of 'abcd') {
        t.equal((await api.request('POST', PATH, { body: secret(name, { labels: { app: name } }) })).status, 201);
        await api.server.caughtUp();
      }
      t.match((await api.request('POST', PATH, { body: secret('e') })).body.message, /full: .*, and 2\.5 MiB on disk/u);
    }
    t.equal(openFile(), '', 'a stop closes the file');
    await using api = await ApiFixture.start(store, options);
    t.match(
      (await api.request('GET', PATH)).body.items,
      ['a', 'b', 'c', 'd'].map((name) => secret(name)),
    );
    t.strictSame(readdirSync(dir), []);
    t.notOk(readFileSync(openFile()).includes('a'.repeat(16)), 'the file is encrypted');

    const watch = api.watch(`${PATH}?watch=1&labelSelector=app%3Da`);
    t.match((await watch.next()).value, { type: 'ADDED', object: secret('a') });
    await api.request('PUT', `${PATH}/a`, { body: { ...secret('a'), data: dataOf('z') } });
    t.match((await watch.next()).value, { type: 'DELETED', object: secret('a') }, 'with the last state that matched');
    await api.request('DELETE', `${PATH}/d`);
    await api.server.caughtUp();
    t.equal((await api.request('POST', PATH, { body: secret('e') })).status, 201);

    await api.server.caughtUp();
    writeFileSync(openFile(), Buffer.alloc(statSync(openFile()).size));
    t.equal((await api.request('GET', `${PATH}/b`)).status, 500);
    t.match((await watch.next()).value, { type: 'ERROR', object: { code: 410 } });
    await store.clock.advance(1000);
    t.match((await api.request('GET', `${PATH}/b`)).body, secret('b'));
  },
);

await t.test('objects on disk take no memory, and their space is reused once they are unreachable', slow, async (t) => {
  using file = newFile(t.testdir());
  const bufferBytes = (): number => {
    // Buffers are freed in the background, and the next collection waits for that.
    collectGarbage();
    collectGarbage();
    return process.memoryUsage().arrayBuffers;
  };
  const before = bufferBytes();
  const kept = Array.from({ length: 20 }, () => file.keep(cached('a')));
  t.ok(bufferBytes() - before < 4 * MIB);
  kept.length = 1;
  await eventually(() => {
    collectGarbage();
    const { size } = statSync(openFile());
    kept.push(file.keep(cached('b')));
    return statSync(openFile()).size === size;
  });
  t.ok(kept.every(({ name, bytes }) => bytes.equals(cached(name).bytes)));
});

await t.test('an object stays in memory if it has much metadata or cannot be written', async (t) => {
  const dir = t.testdir();
  const missing = join(dir, 'missing');
  using file = newFile(dir);
  using broken = newFile(missing);
  t.equal(file.keep(cached('a', { annotations: { a: 'x'.repeat(100_000) } })).isOnDisk, false);
  t.equal(broken.keep(cached('a')).isOnDisk, false);
  const flags = parseFlags(apiserverFlags, ['--etcd-servers=http://127.0.0.1:1', `--large-object-dir=${missing}`]);
  await t.rejects(toOptions(flags), /--large-object-dir: ENOENT/u);
  const withoutDir = { ...flags, 'large-object-dir': '', 'large-object-quota-bytes': 1 };
  await t.rejects(toOptions(withoutDir), /--large-object-quota-bytes needs --large-object-dir/u);
});

await t.test("an object stays in memory if it would take the last of the store's disk", async (t) => {
  using file = newFile(t.testdir());
  let bavail = 17;
  const { statfsSync } = fs;
  // As on virtiofs, the transfer size is larger than a block.
  Object.assign(fs, { statfsSync: () => ({ blocks: 100, bavail, frsize: MIB, bsize: 256 * MIB }) });
  t.teardown(() => Object.assign(fs, { statfsSync }));
  const first = file.keep(cached('a'));
  bavail = 16;
  t.same([file.keep(cached('b')).isOnDisk, first.isOnDisk], [false, true]);
});
