import type { Volume } from '@naru/api';
import type { VolumeAccess } from './access/volume-access.ts';
import type { NodePaths } from './node-paths.ts';

/**
 * Checks a hostPath volume against its `type`, creating the path for the `OrCreate` types.
 * @returns the path on the host
 * @throws Error with upstream's message
 */
export async function setUpHostPath(
  access: VolumeAccess,
  { path, type = '' }: NonNullable<Volume['hostPath']>,
  nodePaths?: Pick<NodePaths, 'locate'>,
): Promise<string> {
  const volume = nodePaths?.locate(path) ?? path;
  const expected = type === '' ? undefined : await access.call({ volume }, 'checkHostPath', volume, type);
  if (expected !== undefined) throw new Error(`hostPath type check failed: ${path} is not a ${expected}`);
  return volume;
}
