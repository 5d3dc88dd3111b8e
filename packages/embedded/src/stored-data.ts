/** Inspects stored data for the CLI. It uses the API server's and the store's own code, but starts neither. */
import { attempt, type Node, type PersistentVolume, type Service } from '@naru/api';
import {
  isEncrypted,
  normalizePrefix,
  parseEncryptionConfig,
  plaintextOf,
  type EncryptionKeys,
} from '@naru/apiserver/encryption';
import { visitSnapshotFile } from '@naru/kv-raft/snapshot-files';

export type { EncryptionKeys };

/** The keys of an EncryptionConfiguration. @throws UsageError if it is invalid */
export const encryptionKeysOf = (config: string): EncryptionKeys => parseEncryptionConfig(config, '').keys();

export interface SnapshotContents {
  /** The encrypted objects that the configuration cannot decrypt, by their keys below the prefix. */
  readonly undecryptable: readonly string[];
  readonly volumes: readonly PersistentVolume[];
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
}

/**
 * Reads a whole snapshot with the reader that a restore uses. An invalid encryption configuration decrypts nothing.
 * @throws Error if the file is not a valid snapshot
 */
export async function readSnapshotContents(
  snapshot: string,
  { config, etcdPrefix }: { readonly config: string | undefined; readonly etcdPrefix: string },
): Promise<SnapshotContents> {
  const root = normalizePrefix(etcdPrefix);
  const encryption = config === undefined ? undefined : attempt(() => parseEncryptionConfig(config, root));
  const [undecryptable, volumes, services, nodes]: [string[], PersistentVolume[], Service[], Node[]] = [[], [], [], []];
  await visitSnapshotFile(snapshot, (key, value) => {
    if (!key.startsWith(`${root}/`)) return;
    const [path, plain] = [
      key.slice(root.length + 1),
      isEncrypted(value) ? plaintextOf(encryption, key, value) : value,
    ];
    // Another API server may have stored protobuf in an external etcd.
    const addTo = (list: unknown[]): void => void attempt(() => list.push(JSON.parse(String(plain))));
    if (plain === undefined) undecryptable.push(path);
    else if (path.startsWith('persistentvolumes/')) addTo(volumes);
    else if (path.startsWith('services/specs/')) addTo(services);
    else if (path.startsWith('minions/')) addTo(nodes);
  });
  return { undecryptable, volumes, services, nodes };
}
