/** Checks that a full backup has the encryption keys of its own snapshot. */
import { createReadStream } from 'node:fs';
import { ENCRYPTION_FLAG } from '../spec/extra-config.ts';
import { apiserverFlag, type Topology } from '../spec/topology.ts';
import type { NamedFile } from './backup-archive.ts';

/** Every encrypted value begins with this, and neither snapshot format compresses or splits values. */
const MARKER = Buffer.from('k8s:enc:');
const NAMED_MAX = 3;

/** Spares most clusters the memory that loading the snapshot takes. */
async function mayHaveEncrypted(snapshot: string): Promise<boolean> {
  let tail = Buffer.alloc(0);
  for await (const chunk of createReadStream(snapshot) as AsyncIterable<Buffer>) {
    const bytes = Buffer.concat([tail, chunk]);
    if (bytes.includes(MARKER)) return true;
    tail = bytes.subarray(-MARKER.length);
  }
  return false;
}

/** @returns a description of the missing encryption keys; undefined if its files decrypt every object */
export async function describeMissingKeys(
  snapshot: string,
  topology: Topology,
  files: readonly NamedFile[],
): Promise<string | undefined> {
  if (!(await mayHaveEncrypted(snapshot))) return undefined;
  const { findUndecryptable } = await import('@naru/embedded/stored-data');
  const config = files.find(({ path }) => path === apiserverFlag(topology, ENCRYPTION_FLAG))?.data.toString();
  const etcdPrefix = apiserverFlag(topology, 'etcd-prefix') ?? '/registry';
  const lost = await findUndecryptable(snapshot, { config, etcdPrefix }).catch((error: Error) => error);
  if (lost instanceof Error) return `the backup's encrypted objects may be unreadable (${lost.message})`;
  if (lost.length === 0) return undefined;
  const objects = `${lost.length} object${lost.length === 1 ? '' : 's'}`;
  return `the backup lacks the encryption key of ${objects}, such as ${lost.slice(0, NAMED_MAX).join(', ')}`;
}
