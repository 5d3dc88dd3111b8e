import type { EtcdClient } from '@naru/etcd-client';
import { plaintextOf, type Encryption } from './encryption/encryption-config.ts';
import { prefixEnd } from './keys.ts';

/** A page stays below the client's response limit even if every value has the maximum size. */
const PAGE_KEYS = 200;

/** Yields, in pages, the keys below the etcd prefix whose values the configuration can decrypt. They are relative to the prefix. */
export async function* readableKeys(
  client: Pick<EtcdClient, 'range'>,
  { etcdPrefix, encryption }: { readonly etcdPrefix: string; readonly encryption: Encryption | undefined },
): AsyncGenerator<readonly string[]> {
  const prefix = `${etcdPrefix}/`;
  const rangeEnd = Buffer.from(prefixEnd(prefix));
  for (let from: Buffer | undefined = Buffer.from(prefix); from !== undefined;) {
    const page = await client.range({ key: from, rangeEnd, limit: PAGE_KEYS });
    const last: Buffer | undefined = page.more ? page.kvs.at(-1)?.key : undefined;
    yield page.kvs.flatMap(({ key, value }) =>
      plaintextOf(encryption, String(key), value) === undefined ? [] : String(key).slice(prefix.length),
    );
    from = last && Buffer.concat([last, Buffer.of(0)]);
  }
}
