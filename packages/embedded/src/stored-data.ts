/** Inspects encryption at rest for the CLI. It uses the API server's and the store's own code, but starts neither. */
import {
  isEncrypted,
  isReadable,
  normalizePrefix,
  parseEncryptionConfig,
  type EncryptionKeys,
} from '@naru/apiserver/encryption';
import { visitSnapshotFile } from '@naru/kv-raft/snapshot-files';

export type { EncryptionKeys };

/** The keys of an EncryptionConfiguration. @throws UsageError if it is invalid */
export const encryptionKeysOf = (config: string): EncryptionKeys => parseEncryptionConfig(config, '').keys();

/**
 * The encrypted objects in a snapshot that a configuration cannot decrypt, by their keys below the prefix.
 * @throws UsageError if the configuration is invalid, or Error if the snapshot is
 */
export async function findUndecryptable(
  snapshot: string,
  { config, etcdPrefix }: { readonly config: string | undefined; readonly etcdPrefix: string },
): Promise<readonly string[]> {
  const root = normalizePrefix(etcdPrefix);
  const encryption = config === undefined ? undefined : parseEncryptionConfig(config, root);
  const found: string[] = [];
  await visitSnapshotFile(snapshot, (key, value) => {
    if (key.startsWith(`${root}/`) && isEncrypted(value) && !isReadable(encryption, key, value))
      found.push(key.slice(root.length + 1));
  });
  return found;
}
