/**
 * The format of a full backup: a tar archive of regular files with mode 0600.
 *
 *   backup.json      { version: 1, files: [PATH…], machines }; PATH is the original location of files/N/…, counted from 1,
 *                    and `machines`, if present, is the data of the ConfigMap that lists the control plane's machines
 *   cluster.json     the cluster's options; absent for a Compose cluster
 *   pki/…            the CAs and the service account key
 *   files/N/NAME     the files that the options name
 *   snapshot.db      the store, as `naru backup` writes it
 *   volumes/NAME/N   with --volumes: the tar archive of a volume, in pieces that are counted from 1, since its size is not known
 *                    in advance
 *   SHA256SUMS       the checksums of all other entries, for `sha256sum --check`
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, stat, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { RefusedError } from '../base/errors.ts';
import { asNodeStream, tarEntries } from '../base/tar-entries.ts';
import { keyFiles, VOLUME_NAME } from '../spec/data-dir-layout.ts';
import { decodeMachines, encodeMachines, type ListedMachine } from '../spec/machines.ts';
import { formatJson } from '../state/json-file.ts';
import { unusableKey, type ClusterKeys } from './cluster-keys.ts';

const VERSION = 1;
const MANIFEST = 'backup.json';
const OPTIONS = 'cluster.json';
const SNAPSHOT = 'snapshot.db';
const CHECKSUMS = 'SHA256SUMS';
const USTAR_MAGIC = { text: 'ustar', offset: 257 } as const;
/** The limit for all entries except the snapshot and the volumes, which are held in memory. */
const CONFIGURATION_BYTES_MAX = 64 << 20;
const PIECE_BYTES = 16 << 20;
// Safe regex: VOLUME_NAME has one repetition, which the slash ends.
const PIECE = new RegExp(`^volumes/((?:node-\\d+|disk)/${VOLUME_NAME})/(\\d+)$`, 'u');

export interface ArchivedVolume {
  readonly name: string;
  readonly data: AsyncIterable<Buffer>;
}

export interface NamedFile {
  /** As the options spell it. */
  readonly path: string;
  readonly data: Buffer;
}

/** Everything in a full backup except the snapshot. */
export interface Configuration {
  /** The text of cluster.json. */
  readonly options: string | undefined;
  readonly keys: ClusterKeys;
  readonly files: readonly NamedFile[];
  /** The control plane's machines; none if it has not been opened to others. */
  readonly machines?: readonly ListedMachine[] | undefined;
  /** The names of the volumes, in an archive that was read. */
  readonly volumes?: readonly string[];
}

interface Manifest {
  readonly version?: number;
  readonly files: readonly string[];
  readonly machines?: Readonly<Record<string, string>> | undefined;
}

/** The relative path of the copy of a named file. */
export const copyPathOf = (path: string, index: number): string =>
  `${index + 1}/${basename(path).replaceAll(/^\.|[^\w.-]/gu, '_')}`;

const isKnownName = (name: string): boolean =>
  [MANIFEST, OPTIONS, SNAPSHOT, CHECKSUMS, ...keyFiles.map((each) => `pki/${each}`)].includes(name) ||
  /^files\/\d+\/(?!\.)[\w.-]+$/u.test(name);

/** Passes chunks through, and adds their checksum to `sums` at the end. */
async function* hashed(
  name: string,
  chunks: AsyncIterable<Buffer> | Iterable<Buffer>,
  sums: Map<string, string>,
): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
  }
  sums.set(name, hash.digest('hex'));
}

async function* inPieces(data: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let [chunks, bytes]: [Buffer[], number] = [[], 0];
  for await (const chunk of data) {
    chunks.push(chunk);
    if ((bytes += chunk.length) < PIECE_BYTES) continue;
    yield Buffer.concat(chunks);
    [chunks, bytes] = [[], 0];
  }
  if (bytes > 0) yield Buffer.concat(chunks);
}

/** Streams the archive of a configuration and a snapshot file. */
export async function* encodeArchive(
  { options, keys, files, machines }: Configuration,
  snapshot: string,
  volumes: AsyncIterable<ArchivedVolume> | Iterable<ArchivedVolume> = [],
): AsyncGenerator<Buffer> {
  const manifest: Manifest = {
    version: VERSION,
    files: files.map(({ path }) => path),
    machines: machines && encodeMachines(machines),
  };
  const small = new Map<string, Buffer>([[MANIFEST, Buffer.from(formatJson(manifest))]]);
  if (options !== undefined) small.set(OPTIONS, Buffer.from(options));
  for (const [name, text] of keys) small.set(`pki/${name}`, Buffer.from(text));
  for (const [i, { path, data }] of files.entries()) small.set(`files/${copyPathOf(path, i)}`, data);
  // Loaded lazily, because most commands do not need it.
  const archive = (await import('tar-stream')).pack();
  const sums = new Map<string, string>();
  const add = async (name: string, size: number, chunks: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<void> =>
    await pipeline(hashed(name, chunks, sums), asNodeStream(archive.entry({ name, size, mode: 0o600 })));
  const fill = async (): Promise<void> => {
    for (const [name, data] of small) await add(name, data.length, [data]);
    await add(SNAPSHOT, (await stat(snapshot)).size, createReadStream(snapshot));
    for await (const { name, data } of volumes) {
      let count = 0;
      for await (const piece of inPieces(data))
        await add(`volumes/${name}/${String(++count).padStart(6, '0')}`, piece.length, [piece]);
    }
    const lines = Array.from(sums, ([name, sum]) => `${sum}  ${name}\n`);
    archive.entry({ name: CHECKSUMS, mode: 0o600 }, lines.join(''));
    archive.finalize();
  };
  void fill().catch((error: Error) => archive.destroy(error));
  yield* archive as AsyncIterable<Buffer>;
}

/** Tells a full backup from a plain snapshot. @throws RefusedError if the file is unreadable */
export async function isArchive(file: string): Promise<boolean> {
  const { text, offset } = USTAR_MAGIC;
  try {
    await using handle = await open(file);
    const { buffer } = await handle.read({ buffer: Buffer.alloc(text.length), position: offset });
    return buffer.toString('latin1') === text;
  } catch (cause) {
    throw new RefusedError(`failed to read ${file}: ${(cause as Error).message}`, { cause });
  }
}

/** An archive that was unpacked and packed again may have this prefix. */
const nameOf = ({ header }: { readonly header: { readonly name: string } }): string =>
  header.name.replace(/^\.\//u, '');

/** Entry names never become paths: the snapshot goes to the caller's file, volumes are only checked, and the rest stays in memory. */
async function readEntries(
  source: string | AsyncIterable<Buffer>,
  snapshot: string | undefined,
): Promise<{ readonly small: ReadonlyMap<string, Buffer>; readonly sums: ReadonlyMap<string, string> }> {
  const small = new Map<string, Buffer>();
  const sums = new Map<string, string>();
  let bytes = 0;
  let last = { volume: '', number: 0 };
  for await (const entry of await tarEntries(source)) {
    const { type, size } = entry.header;
    const name = nameOf(entry);
    const [, volume, number] = PIECE.exec(name) ?? [];
    if (type === 'directory') {
      entry.resume();
      continue;
    }
    if (type !== 'file' || !(isKnownName(name) || volume !== undefined) || sums.has(name))
      throw new Error(`unexpected entry ${JSON.stringify(name)}`);
    const chunks = hashed(name, entry as AsyncIterable<Buffer>, sums);
    const discard = async (): Promise<unknown> => await Array.fromAsync(chunks, () => undefined);
    if (name === SNAPSHOT) await (snapshot === undefined ? discard() : writeFile(snapshot, chunks, { mode: 0o600 }));
    else if (volume !== undefined) {
      last = { volume, number: last.volume === volume ? last.number + 1 : 1 };
      if (Number(number) !== last.number) throw new Error(`${name} is out of order`);
      await discard();
    } else if ((bytes += size) > CONFIGURATION_BYTES_MAX) throw new Error(`${name} is too large`);
    else small.set(name, Buffer.concat(await Array.fromAsync(chunks)));
  }
  return { small, sums };
}

function decode({ small, sums }: Awaited<ReturnType<typeof readEntries>>): Configuration {
  const required = (name: string): Buffer => {
    const data = small.get(name);
    if (data === undefined) throw new Error(`${name} is missing`);
    return data;
  };
  const listed = required(CHECKSUMS)
    .toString()
    .matchAll(/^(\w+) [ *](?:\.\/)?(.*)$/gmu);
  const expected = new Map(Array.from(listed, ([, sum, name = '']) => [name, sum]));
  for (const name of new Set([SNAPSHOT, ...sums.keys(), ...expected.keys()])) {
    if (!sums.has(name)) throw new Error(`${name} is missing`);
    if (name !== CHECKSUMS && sums.get(name) !== expected.get(name)) throw new Error(`checksum mismatch in ${name}`);
  }
  const { version, files, machines } = JSON.parse(required(MANIFEST).toString()) as Manifest;
  if (version !== VERSION)
    throw new Error(`it has format version ${version}; restore it with the release that wrote it`);
  const keys = new Map(
    keyFiles.filter((name) => small.has(`pki/${name}`)).map((name) => [name, required(`pki/${name}`).toString()]),
  );
  const unusable = unusableKey(keys);
  if (unusable !== undefined) throw new Error(`pki/${unusable} is missing or damaged`);
  const volumes = new Set(sums.keys().flatMap((name) => PIECE.exec(name)?.slice(1, 2) ?? []));
  return {
    options: small.get(OPTIONS)?.toString(),
    keys,
    ...(machines && { machines: decodeMachines(machines) }),
    ...(volumes.size > 0 && { volumes: [...volumes] }),
    files: files.map((path, i) => ({ path, data: required(`files/${copyPathOf(path, i)}`) })),
  };
}

/** Reads and checks a whole archive, and writes its snapshot to the file `snapshot`. @throws RefusedError */
export async function readArchive(file: string, snapshot: string): Promise<Configuration> {
  try {
    return decode(await readEntries(file, snapshot));
  } catch (cause) {
    const { message, syscall } = cause as NodeJS.ErrnoException;
    const problem = syscall === undefined ? `${file} is damaged, or is not a naru backup` : `failed to unpack ${file}`;
    throw new RefusedError(`${problem}: ${message}`, { cause });
  }
}

/** Passes each chunk of a new archive to `write`, and then to the reader of `readArchive`. @throws RefusedError if that refuses it */
export async function writeVerified(
  archive: AsyncIterable<Buffer>,
  write: (chunk: Buffer) => Promise<unknown>,
): Promise<void> {
  let failure: unknown;
  async function* written(): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of archive) {
        await write(chunk);
        yield chunk;
      }
    } catch (error) {
      failure = error;
      throw error;
    }
  }
  try {
    decode(await readEntries(written(), undefined));
  } catch (cause) {
    if (failure instanceof Error) throw failure;
    throw new RefusedError(`the new backup failed its verification: ${(cause as Error).message}`, { cause });
  }
}

/** The volumes of an archive that `readArchive` has accepted. The data of each can be read only until the next is requested. */
export async function* readVolumes(file: string): AsyncGenerator<ArchivedVolume> {
  const entries = (await tarEntries(file))[Symbol.asyncIterator]();
  let next = await entries.next();
  const volumeOfNext = (): string | undefined => (next.done === true ? undefined : PIECE.exec(nameOf(next.value))?.[1]);
  const skip = async (): Promise<void> => {
    if (next.done !== true) next.value.resume();
    next = await entries.next();
  };
  async function* dataOf(name: string): AsyncGenerator<Buffer> {
    for (; next.done !== true && volumeOfNext() === name; await skip()) yield* next.value as AsyncIterable<Buffer>;
  }
  for (let last: string | undefined; next.done !== true;) {
    const name = volumeOfNext();
    if (name === undefined || name === last) await skip();
    else yield { name: (last = name), data: dataOf(name) };
  }
}
