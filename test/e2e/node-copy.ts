/** Makes this Node available to another user, an image or a virtual machine. */
import { cp, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

const ownPrefix = dirname(dirname(process.execPath));

/** The shared libraries that come with this Node. conda-forge's build loads them from `../lib`; the official one has none. */
function nodeLibraries(): readonly string[] {
  const { sharedObjects } = process.report.getReport() as { readonly sharedObjects: readonly string[] };
  return sharedObjects.map((each) => join(each)).filter((each) => dirname(each) === join(ownPrefix, 'lib'));
}

/** conda writes its prefix into OpenSSL. Node starts if the openssl.cnf there is missing, but not if the user may not read it. */
async function erasePrefix(library: string): Promise<void> {
  const [bytes, path] = [await readFile(library), `${ownPrefix}/ssl`];
  for (let at = bytes.indexOf(path); at >= 0; at = bytes.indexOf(path, at + 1))
    bytes.fill('/', at, at + Buffer.byteLength(ownPrefix));
  await writeFile(library, bytes);
}

/** Writes `PREFIX/bin/node`, and its libraries to `PREFIX/lib`. */
export async function copyNode(prefix: string): Promise<void> {
  await cp(process.execPath, join(prefix, 'bin', 'node'));
  for (const each of nodeLibraries()) {
    const copy = join(prefix, 'lib', basename(each));
    await cp(each, copy, { dereference: true });
    if (basename(each).startsWith('libcrypto.')) await erasePrefix(copy);
  }
}
