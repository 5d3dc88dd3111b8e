import { createHash } from 'node:crypto';

const BLOCK_BYTES = 512;

/** A file in an image, or a symbolic link if `link` is set. Parent directories are implicit. */
interface ImageFile {
  readonly name: string;
  readonly data?: Buffer;
  /** Default 0644. */
  readonly mode?: number;
  readonly link?: string;
}

/** Builds a ustar header. Numbers are octal, and the checksum is computed with its own field filled with spaces. */
function tarHeader({ name, data = Buffer.alloc(0), mode = 0o644, link }: ImageFile): Buffer {
  const header = Buffer.alloc(BLOCK_BYTES);
  const octal = (value: number, length: number): string => `${value.toString(8).padStart(length - 1, '0')}\0`;
  header.write(name, 0);
  header.write(octal(mode, 8), 100);
  header.write(octal(0, 8), 108);
  header.write(octal(0, 8), 116);
  header.write(octal(data.length, 12), 124);
  header.write(octal(0, 12), 136);
  header.write('        ', 148);
  header.write(link === undefined ? '0' : '2', 156);
  header.write(link ?? '', 157);
  header.write('ustar\u000000', 257);
  const sum = header.reduce((total, byte) => total + byte, 0);
  header.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148);
  return header;
}

/**
 * A reproducible tar archive. Names must not exceed 100 bytes. Its bytes determine the IDs of the built-in images, which
 * therefore do not depend on a library.
 */
export function tar(entries: readonly ImageFile[]): Buffer {
  const parts = entries.flatMap((entry) => {
    const { data = Buffer.alloc(0) } = entry;
    return [tarHeader(entry), data, Buffer.alloc((BLOCK_BYTES - (data.length % BLOCK_BYTES)) % BLOCK_BYTES)];
  });
  return Buffer.concat([...parts, Buffer.alloc(2 * BLOCK_BYTES)]);
}

export interface ImageSource {
  readonly name: string;
  /** A GOARCH value, such as `amd64`. */
  readonly architecture: string;
  readonly files: readonly ImageFile[];
  /** The OCI image configuration: `Entrypoint`, `Cmd`, `Env`, `User`, … */
  readonly config: Readonly<Record<string, unknown>>;
}

/** Builds an OCI archive of single-layer images that containerd, Docker and Podman can import. The output is reproducible. */
export function imageArchive(...images: readonly ImageSource[]): Buffer {
  const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
  const blobs = new Map<string, ImageFile>();
  const blob = (mediaType: string, data: Buffer) => {
    const digest = createHash('sha256').update(data).digest('hex');
    blobs.set(digest, { name: `blobs/sha256/${digest}`, data });
    return { mediaType, digest: `sha256:${digest}`, size: data.length };
  };
  const type = (what: string): string => `application/vnd.oci.image.${what}`;
  const pathOf = ({ digest }: { readonly digest: string }): string => `blobs/${digest.replace(':', '/')}`;
  const dockerManifest: object[] = [];
  const manifests = images.map(({ name, architecture, files, config: settings }) => {
    const platform = { architecture, os: 'linux' };
    const layer = blob(type('layer.v1.tar'), tar(files));
    const config = blob(
      type('config.v1+json'),
      json({ ...platform, config: settings, rootfs: { type: 'layers', diff_ids: [layer.digest] } }),
    );
    const manifest = blob(
      type('manifest.v1+json'),
      json({ schemaVersion: 2, mediaType: type('manifest.v1+json'), config, layers: [layer] }),
    );
    dockerManifest.push({ Config: pathOf(config), RepoTags: [name], Layers: [pathOf(layer)] });
    return { ...manifest, annotations: { 'io.containerd.image.name': name }, platform };
  });
  const layout = { name: 'oci-layout', data: json({ imageLayoutVersion: '1.0.0' }) };
  const index = { name: 'index.json', data: json({ schemaVersion: 2, manifests }) };
  return tar([layout, index, { name: 'manifest.json', data: json(dockerManifest) }, ...blobs.values()]);
}
