import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';

/** A file in an image, or a symbolic link if `link` is set. Parent directories are implicit. */
interface ImageFile {
  readonly name: string;
  readonly data?: Buffer;
  /** Default 0644. */
  readonly mode?: number;
  readonly link?: string;
}

/** A reproducible tar archive. Its bytes determine the IDs of the built-in images. */
export async function tar(entries: readonly ImageFile[]): Promise<Buffer> {
  // Loaded lazily, because most commands do not need it.
  const archive = (await import('tar-stream')).pack();
  for (const { name, data = Buffer.alloc(0), mode = 0o644, link } of entries) {
    const header = { name, mode, mtime: new Date(0) };
    if (link === undefined) archive.entry(header, data);
    else archive.entry({ ...header, type: 'symlink', linkname: link });
  }
  archive.finalize();
  return await buffer(archive as AsyncIterable<Buffer>);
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
export async function imageArchive(...images: readonly ImageSource[]): Promise<Buffer> {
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
  const manifests: object[] = [];
  for (const { name, architecture, files, config: settings } of images) {
    const platform = { architecture, os: 'linux' };
    const layer = blob(type('layer.v1.tar'), await tar(files));
    const config = blob(
      type('config.v1+json'),
      json({ ...platform, config: settings, rootfs: { type: 'layers', diff_ids: [layer.digest] } }),
    );
    const manifest = blob(
      type('manifest.v1+json'),
      json({ schemaVersion: 2, mediaType: type('manifest.v1+json'), config, layers: [layer] }),
    );
    dockerManifest.push({ Config: pathOf(config), RepoTags: [name], Layers: [pathOf(layer)] });
    manifests.push({ ...manifest, annotations: { 'io.containerd.image.name': name }, platform });
  }
  const layout = { name: 'oci-layout', data: json({ imageLayoutVersion: '1.0.0' }) };
  const index = { name: 'index.json', data: json({ schemaVersion: 2, manifests }) };
  return await tar([layout, index, { name: 'manifest.json', data: json(dockerManifest) }, ...blobs.values()]);
}
