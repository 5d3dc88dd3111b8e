import { createHash } from 'node:crypto';
import type { Resource, Stored, UnstructuredObject } from '@naru/api';

/**
 * Between objects as a registry has them and as the store does, where the two differ. Neither method changes what it is
 * given. They reject with the StatusError that the client gets.
 */
export interface StorageVersion {
  toStored(object: UnstructuredObject): Promise<UnstructuredObject>;
  fromStored(object: Stored<UnstructuredObject>): Promise<Stored<UnstructuredObject>>;
}

const HASH_BYTES = 8;

/** As discovery tells which version a kind's objects are stored in: upstream's hash, by which clients migrate them. */
export function storageVersionHashOf({ group, version, kind }: Pick<Resource, 'group' | 'version' | 'kind'>): string {
  const hash = createHash('sha256').update(`${group}/${version}/${kind}`).digest();
  return hash.subarray(0, HASH_BYTES).toString('base64');
}
