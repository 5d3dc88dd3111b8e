import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { imageArchive, type ImageSource } from './oci-archive.ts';

/** The image of pods' sandboxes, made here so that nodes need no registry. */
export const pauseImageName = 'naru.dev/pause:1';

const architectures: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64' };

/** This machine's architecture in Go's words. @throws Error where container nodes do not run */
export function imageArchitecture(): string {
  const architecture = architectures[process.arch];
  if (architecture === undefined)
    throw new Error(`container nodes are not supported on ${process.arch}, only on x64 and arm64`);
  return architecture;
}

function program(name: string): Buffer {
  return readFileSync(fileURLToPath(import.meta.resolve(`#naru/images/${name}-${process.arch}`)));
}

/** Tags of the web server that examples start. On other nodes any tag will do. */
const helloVersions = ['1', '2', '3'] as const;

/**
 * An archive of the images that each node has from its start: that of sandboxes, and naru.dev/hello, which answers as on nodes that run
 * processes.
 */
export function ownImages(): Buffer {
  const architecture = imageArchitecture();
  const image = (name: string, file: string, config: object = {}): ImageSource => ({
    name,
    architecture,
    files: [{ name: file, data: program(file), mode: 0o755 }],
    config: { Entrypoint: [`/${file}`], ...config },
  });
  const hellos = helloVersions.map((each) => image(`naru.dev/hello:${each}`, 'hello', { Env: [`VERSION=${each}`] }));
  return imageArchive(image(pauseImageName, 'pause'), ...hellos);
}
