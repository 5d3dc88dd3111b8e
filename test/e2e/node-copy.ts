/** Makes this Node available to another user, an image or a virtual machine. */
import { cp } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

const ownLibraries = join(dirname(process.execPath), '..', 'lib');

/** The shared libraries that come with this Node. conda-forge's build loads them from `../lib`; the official one has none. */
function nodeLibraries(): readonly string[] {
  const { sharedObjects } = process.report.getReport() as { readonly sharedObjects: readonly string[] };
  return sharedObjects.map((each) => join(each)).filter((each) => dirname(each) === ownLibraries);
}

/** Writes `PREFIX/bin/node`, and its libraries to `PREFIX/lib`. */
export async function copyNode(prefix: string): Promise<void> {
  await cp(process.execPath, join(prefix, 'bin', 'node'));
  for (const each of nodeLibraries()) await cp(each, join(prefix, 'lib', basename(each)), { dereference: true });
}
