import { join } from 'node:path';
import type { Container } from '@naru/api';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { readEnvFile } from '../plan/env-file.ts';
import type { FileKeyRef } from '../plan/environment.ts';

/** The size limit of an env file, which a container writes and the kubelet reads into memory. */
const ENV_FILE_BYTES_MAX = 1024 * 1024;

/** Reads a container's variables from env files, up to the first failure. Returns a lookup, which throws that failure. */
export async function readEnvironmentFiles(
  access: VolumeAccess,
  { env = [] }: Container,
  volumes: ReadonlyMap<string, string>,
): Promise<(reference: FileKeyRef) => string | undefined> {
  const values = new Map<FileKeyRef, string | undefined>();
  let failure: unknown;
  try {
    for (const reference of env.flatMap(({ valueFrom }) => valueFrom?.fileKeyRef ?? [])) {
      const { volumeName, path, key, optional } = reference;
      const volume = volumes.get(volumeName);
      if (volume === undefined) throw new Error(`cannot find the volume "${volumeName}" referenced by FileKeyRef`);
      const target = { volume, paths: [join(volume, path)] };
      const text = await access.call(target, 'readFileWithin', volume, path, ENV_FILE_BYTES_MAX);
      if (text === undefined && optional !== true) throw new Error('file does not exist');
      // The copy keeps a value from retaining the whole file's text.
      values.set(reference, text === undefined ? undefined : structuredClone(readEnvFile(text, key)));
    }
  } catch (error) {
    failure = error;
  }
  return (reference) => {
    if (!values.has(reference)) throw failure;
    return values.get(reference);
  };
}
