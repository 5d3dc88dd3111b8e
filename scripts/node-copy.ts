/** Makes this Node available to another user, an image, a package or a virtual machine. */
import { cp, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

export const nodePrefix = dirname(dirname(process.execPath));

function sharedObjects(): readonly string[] {
  return (process.report.getReport() as { readonly sharedObjects: readonly string[] }).sharedObjects.map((each) =>
    join(each),
  );
}

/** Whether a shared library comes with this Node. conda-forge's build loads them from `../lib`; the official one has none. */
const isOwn = (library: string): boolean => dirname(library) === join(nodePrefix, 'lib');

/** The loaded libraries that `copyNode` leaves out. */
export const systemLibraries = (): readonly string[] => sharedObjects().filter((each) => !isOwn(each));

/** conda writes its prefix into OpenSSL. Node starts if the openssl.cnf there is missing, but not if the user may not read it. */
async function erasePrefix(library: string): Promise<void> {
  const [bytes, path] = [await readFile(library), `${nodePrefix}/ssl`];
  for (let at = bytes.indexOf(path); at >= 0; at = bytes.indexOf(path, at + 1))
    bytes.fill('/', at, at + Buffer.byteLength(nodePrefix));
  await writeFile(library, bytes);
}

/** Writes `PREFIX/bin/node`, and its libraries to `PREFIX/lib`. */
export async function copyNode(prefix: string): Promise<void> {
  await cp(process.execPath, join(prefix, 'bin', 'node'));
  for (const each of sharedObjects().filter(isOwn)) {
    const copy = join(prefix, 'lib', basename(each));
    await cp(each, copy, { dereference: true });
    if (basename(each).startsWith('libcrypto.')) await erasePrefix(copy);
  }
}
