import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { pauseImageName } from '../../spec/host-runtime.ts';
import { imageArchive, type ImageSource } from './oci-archive.ts';

const architectures: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64' };

/** The host's architecture as a GOARCH value. @throws Error if container nodes do not support it */
export function imageArchitecture(): string {
  const architecture = architectures[process.arch];
  if (architecture === undefined)
    throw new Error(`container nodes are not supported on ${process.arch}, only on x64 and arm64`);
  return architecture;
}

export const nativePlatform = (): string => `linux/${imageArchitecture()}`;

function program(name: string): Buffer {
  return readFileSync(fileURLToPath(import.meta.resolve(`#naru/images/${name}-${process.arch}`)));
}

/** The tags of the hello image that the examples use. The process runtime accepts any tag. */
const helloVersions = ['1', '2', '3'] as const;
const helloName = (version: string): string => `naru.dev/hello:${version}`;

export const builtInImageNames: readonly string[] = [pauseImageName, ...helloVersions.map(helloName)];

/**
 * An archive of the images preloaded on every container node: the sandbox image, and naru.dev/hello, which responds as it does
 * under the process runtime.
 */
export async function builtInImages(): Promise<Buffer> {
  const architecture = imageArchitecture();
  const image = (name: string, file: string, config: object = {}): ImageSource => ({
    name,
    architecture,
    files: [{ name: file, data: program(file), mode: 0o755 }],
    config: { Entrypoint: [`/${file}`], ...config },
  });
  const hellos = helloVersions.map((each) => image(helloName(each), 'hello', { Env: [`VERSION=${each}`] }));
  return await imageArchive(image(pauseImageName, 'pause'), ...hellos);
}
