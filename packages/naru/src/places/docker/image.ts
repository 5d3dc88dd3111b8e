/**
 * Builds the image of a cluster from this installation. The base image, with Node and Debian's packages, needs the internet and
 * rarely changes. The image on top of it adds naru's bundles. Both are tagged with a hash of their content.
 */
import { createHash } from 'node:crypto';
import { globSync, readFileSync, statSync } from 'node:fs';
import { join, sep } from 'node:path';
import { makeBundles } from '@naru/bundler';
import { BULK_TIMEOUT_MS } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { isSource, root } from '../../base/installation.ts';
import type { DockerCli } from '../../host/docker-cli.ts';
import { tar } from '../../host/images/oci-archive.ts';

export const INSTALL_DIR = '/opt/naru';
/** Entries of the package that no program reads. */
const DOCUMENTATION = /^(?:docs\/|dist\/types\/|dist\/(?:inputs\.json|THIRD-PARTY-NOTICES\.txt)$)|\.md$/u;
const ERROR_LINES_MAX = 25;

interface Manifest {
  readonly files: readonly string[];
  readonly dependencies: Readonly<Record<string, string>>;
}

export interface ImageRecipe {
  readonly tag: string;
  /** The build context, as a tar archive. */
  readonly context: Buffer;
}

const readManifest = (): Manifest => JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest;

async function recipeOf(
  repository: string,
  dockerfile: string,
  files: Parameters<typeof tar>[0] = [],
): Promise<ImageRecipe> {
  const context = await tar([{ name: 'Dockerfile', data: Buffer.from(dockerfile) }, ...files]);
  return { tag: `${repository}:${createHash('sha256').update(context).digest('hex').slice(0, 12)}`, context };
}

export async function baseRecipe(): Promise<ImageRecipe> {
  const dockerfile = readFileSync(join(root, 'packages', 'naru', 'images', 'cluster-base.Dockerfile'), 'utf8');
  // Only the dependencies, so that a new version of naru keeps the base image.
  const data = Buffer.from(JSON.stringify({ dependencies: readManifest().dependencies }));
  return await recipeOf('naru-cluster-base', dockerfile, [{ name: 'package.json', data }]);
}

async function clusterRecipe(base: string): Promise<ImageRecipe> {
  const patterns = readManifest().files.flatMap((each) => (each.startsWith('!') ? [] : [each, `${each}/**/*`]));
  const names = globSync(['package.json', 'LICENSE', ...patterns], { cwd: root })
    .map((each) => each.replaceAll(sep, '/'))
    .filter((each) => !DOCUMENTATION.test(each) && statSync(join(root, each)).isFile());
  // Modes come from the names, because Windows has no executable bit.
  const files = [...new Set(names)].toSorted().map((name) => ({
    name: `naru/${name}`,
    data: readFileSync(join(root, name)),
    mode: /^bin\/|\.sh$/u.test(name) ? 0o755 : 0o644,
  }));
  return await recipeOf('naru-cluster', `FROM ${base}\nCOPY naru ${INSTALL_DIR}\n`, files);
}

/** @throws RefusedError with the end of the build's output */
export async function buildImage(docker: DockerCli, { tag, context }: ImageRecipe): Promise<void> {
  try {
    // On the host's network, the build also reaches a proxy or a package mirror on the host's loopback.
    await docker.output(['build', '--network=host', '--force-rm', `--tag=${tag}`, '-'], {
      input: context,
      timeoutMs: BULK_TIMEOUT_MS,
    });
  } catch (cause) {
    const output = (cause as Error).message.split('\n').slice(-ERROR_LINES_MAX).join('\n');
    throw new RefusedError(`failed to build the image ${tag}:\n${output}`, { cause });
  }
}

/** Builds the images that the engine lacks. @returns the tag of the cluster's image */
export async function ensureImage(docker: DockerCli, print: (line: string) => void): Promise<string> {
  if (isSource) await makeBundles(root, () => print('bundling the components'));
  const base = await baseRecipe();
  const cluster = await clusterRecipe(base.tag);
  if ((await docker.inspect('image', cluster.tag)) !== undefined) return cluster.tag;
  if ((await docker.inspect('image', base.tag)) === undefined) {
    print(`building ${base.tag}; this needs the internet once, and can take a few minutes`);
    await buildImage(docker, base);
  }
  print(`building ${cluster.tag}`);
  await buildImage(docker, cluster);
  return cluster.tag;
}
