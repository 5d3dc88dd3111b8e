import { createHash } from 'node:crypto';
import type { Resource, Stored, UnstructuredObject } from '@naru/api';

/**
 * Converts objects between the served version and the storage version. Only `fromStored` may mutate its argument. Both reject with a
 * StatusError to be returned to the client.
 */
export interface StorageVersion {
  toStored(object: UnstructuredObject): Promise<UnstructuredObject>;
  fromStored(object: Stored<UnstructuredObject>): Promise<Stored<UnstructuredObject>>;
}

const HASH_BYTES = 8;

/** Upstream's `storageVersionHash` for discovery. Clients use it to detect that stored objects need migration. */
export function storageVersionHashOf({ group, version, kind }: Pick<Resource, 'group' | 'version' | 'kind'>): string {
  const hash = createHash('sha256').update(`${group}/${version}/${kind}`).digest();
  return hash.subarray(0, HASH_BYTES).toString('base64');
}
