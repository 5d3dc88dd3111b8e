/** The input of `naru load`: a `docker save` or OCI layout archive. It is validated before it is sent to any node. */
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, open, stat, type FileHandle } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import type { Duplex, Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { removeTree } from '@naru/node';
import { tarEntries } from '../../base/tar-entries.ts';

const HEADER_BYTES = 512;
const DOCUMENT_BYTES_MAX = 16 * 1024 * 1024;
/** Bounds the traversal of nested indexes. Digests rule out cycles only in well-formed archives. */
const DOCUMENTS_MAX = 2000;

const compressions: readonly { readonly name: string; readonly magic: string; readonly open?: () => Duplex }[] = [
  { name: 'gzip', magic: '1f8b', open: createGunzip },
  { name: 'zstd', magic: '28b52ffd', open: createZstdDecompress },
  { name: 'bzip2', magic: '425a68' },
  { name: 'xz', magic: 'fd377a585a00' },
];

export interface ArchivedImage {
  /** Empty for an image that was saved by its ID. */
  readonly names: readonly string[];
  /** `OS/ARCHITECTURE` of each variant whose content is in the archive. */
  readonly platforms: readonly string[];
}

interface Descriptor {
  readonly digest: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

/** The fields of an OCI index, manifest and configuration that are needed here. */
interface OciDocument {
  readonly manifests?: readonly Descriptor[];
  readonly config?: Partial<Descriptor>;
  readonly os?: string;
  readonly architecture?: string;
}

/** Creates an unlinked temporary file, which disappears however this process exits. */
async function anonymousFile(dir: string): Promise<FileHandle> {
  const temporary = await mkdtemp(join(dir, 'load-'));
  try {
    return await open(join(temporary, 'archive'), 'w+', 0o600);
  } finally {
    await removeTree(temporary);
  }
}

const pathOf = (file: FileHandle): string => `/proc/${process.pid}/fd/${file.fd}`;

/** An uncompressed tar file that can be read any number of times. */
export class ImageArchive implements AsyncDisposable {
  #file: FileHandle;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** Streams and compressed files are copied to `spoolDir`. @throws Error with a message for the user */
  static async open(source: string | Readable, spoolDir: string): Promise<ImageArchive> {
    const isFile = typeof source === 'string' && (await stat(source)).isFile();
    const archive = new ImageArchive(isFile ? await open(source) : await anonymousFile(spoolDir));
    try {
      if (!isFile)
        await pipeline(
          typeof source === 'string' ? createReadStream(source) : source,
          createWriteStream(pathOf(archive.#file)),
        );
      await archive.#decompress(spoolDir);
      return archive;
    } catch (error) {
      await archive[Symbol.asyncDispose]();
      throw error;
    }
  }

  read(): Readable {
    return createReadStream(pathOf(this.#file));
  }

  /** @throws Error with a message for the user */
  async images(): Promise<readonly ArchivedImage[]> {
    const entries = await this.#index().catch(() => {
      throw new Error('not a complete tar archive; create one with `docker save NAME:TAG`');
    });
    let documents = 0;
    const read = async <T>(name: string): Promise<T | undefined> => {
      const entry = entries.get(normalize(name));
      if (entry === undefined) return undefined;
      if (++documents > DOCUMENTS_MAX)
        throw new Error(`more than ${DOCUMENTS_MAX} manifests; load fewer images at once`);
      if (entry.size > DOCUMENT_BYTES_MAX) throw new Error(`${name} is too large for a manifest`);
      const { buffer } = await this.#file.read({ buffer: Buffer.alloc(entry.size), position: entry.position });
      return JSON.parse(buffer.toString()) as T;
    };
    const platformsOf = async (name: string): Promise<readonly string[]> => {
      const { manifests, config, os, architecture } = (await read<OciDocument>(name)) ?? {};
      if (architecture !== undefined) return architecture === 'unknown' ? [] : [`${os ?? 'linux'}/${architecture}`];
      const platforms: string[] = [];
      for (const { digest } of manifests ?? [config ?? {}])
        if (digest !== undefined) platforms.push(...(await platformsOf(blobOf(digest))));
      return platforms;
    };
    const images: ArchivedImage[] = [];
    // containerd prefers the OCI layout too, in archives that have both forms.
    if (entries.has('oci-layout'))
      for (const { digest, annotations = {} } of (await read<OciDocument>('index.json'))?.manifests ?? []) {
        const name = annotations['io.containerd.image.name'] ?? annotations['org.opencontainers.image.ref.name'];
        images.push({ names: name === undefined ? [] : [name], platforms: await platformsOf(blobOf(digest)) });
      }
    else
      for (const { Config, RepoTags } of (await read<{ Config: string; RepoTags?: string[] | null }[]>(
        'manifest.json',
      )) ?? [])
        images.push({ names: RepoTags ?? [], platforms: await platformsOf(Config) });
    if (images.length === 0)
      throw new Error('the archive contains no image; create it with `docker save NAME:TAG`, not `docker export`');
    return images;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file.close();
  }

  /** Where the content of each entry is in the file. */
  async #index() {
    const entries = new Map<string, { readonly position: number; readonly size: number }>();
    for await (const entry of await tarEntries(pathOf(this.#file))) {
      entries.set(normalize(entry.header.name), { position: entry.offset + HEADER_BYTES, size: entry.header.size });
      entry.resume();
    }
    return entries;
  }

  async #decompress(spoolDir: string): Promise<void> {
    const { buffer } = await this.#file.read({ buffer: Buffer.alloc(8), position: 0 });
    const compression = compressions.find(({ magic }) => buffer.toString('hex').startsWith(magic));
    if (compression === undefined) return;
    const { name } = compression;
    if (compression.open === undefined)
      throw new Error(`${name} compression is not supported; use \`${name} -dc FILE | naru load -\``);
    await using compressed = this.#file;
    this.#file = await anonymousFile(spoolDir);
    await pipeline(
      createReadStream(pathOf(compressed)),
      compression.open(),
      createWriteStream(pathOf(this.#file)),
    ).catch((error: Error) => {
      throw new Error(`failed to decompress ${name} data: ${error.message}`, { cause: error });
    });
  }
}

const blobOf = (digest: string): string => `blobs/${digest.replace(':', '/')}`;
