import { resolve } from 'node:path';
import { messageOf, parseFlags, UsageError } from '@naru/component';
import { listImageSockets, sendImages, SOCKET_DIR, type ImportImages } from '../backends/compose/image-socket.ts';
import { imageSource } from '../backends/docker/image-source.ts';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { importImages } from '../host/containerd/container-runtimes.ts';
import { imageArchitecture } from '../host/images/built-in-images.ts';
import { ImageArchive, type ArchivedImage } from '../host/images/image-archive.ts';
import { refuseOtherOwner } from '../host/machine-claim.ts';
import { importerOf } from '../host/remote-runtime/node-resources.ts';
import { clusterRoot } from '../host/rootless/namespace-processes.ts';
import { nodeNames } from '../spec/compose-cluster.ts';
import { runFolderOf } from '../spec/joined-node.ts';
import { nodeName } from '../spec/topology.ts';
import { findCluster } from '../state/find-cluster.ts';
import { readJoinOptions } from '../state/saved-options.ts';
import { dataDirFlag, splitArguments, type Command } from './command.ts';

interface Target {
  readonly name: string;
  readonly load: ImportImages;
}

const localTarget = ({ name, runFolder }: { readonly name: string; readonly runFolder: string }): Target => ({
  name,
  load: async (archive) => await importImages(runFolder, archive),
});

/** The nodes to load images into. @throws UsageError if the cluster's runtime does not run images */
async function findTargets(dataDir: string): Promise<readonly Target[]> {
  const joined = await readJoinOptions(dataDir);
  if (joined?.hostRuntime !== undefined) return [{ name: joined.nodeName, load: importerOf(joined.hostRuntime) }];
  if (joined !== undefined) {
    const runFolder = runFolderOf(joined.nodeName);
    refuseOtherOwner({ runFolder, dataDir });
    return [localTarget({ name: joined.nodeName, runFolder })];
  }
  const { containers, hostNode, options } = await findCluster(dataDir);
  if (containers !== undefined && options.rootless !== undefined) {
    const root = await clusterRoot(dataDir);
    return containers.nodes.map(({ name, runFolder }) => localTarget({ name, runFolder: root + runFolder }));
  }
  const hostName = options.machine?.name ?? nodeName(1);
  if (options.hostRuntime !== undefined) return [{ name: hostName, load: importerOf(options.hostRuntime) }];
  if (hostNode !== undefined) {
    refuseOtherOwner({ runFolder: hostNode.runFolder, dataDir });
    return [localTarget({ name: hostName, runFolder: hostNode.runFolder })];
  }
  if (containers !== undefined) {
    refuseOtherOwner({ runFolder: containers.runFolder, dataDir });
    return containers.nodes.map(localTarget);
  }
  if (options.runtime !== 'containerd')
    throw new UsageError(
      `the ${options.runtime} runtime does not run images; create a cluster with --runtime docker or containerd`,
    );
  // A Compose cluster. The default nodes are always included, so that a stopped node, which has no socket, is reported.
  return [...new Set([...nodeNames, ...(await listImageSockets(SOCKET_DIR))])].map((name) => ({
    name,
    load: async (archive) => await sendImages(SOCKET_DIR, name, archive),
  }));
}

const UNNAMED =
  'an image has no name, so no pod can refer to it; run `docker tag ID NAME:TAG`, then `docker save NAME:TAG`';
/** containerd also runs the 32-bit variant of an architecture. */
const narrowArchitectures: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' };

/** @throws Error if an image is not built for the nodes' platform, or if no image has a name */
function checkImages(images: readonly ArchivedImage[]): void {
  const architecture = imageArchitecture();
  const runnable = [architecture, narrowArchitectures[architecture]].map((each) => `linux/${each}`);
  const names = new Set(images.flatMap((image) => image.names));
  if (names.size === 0) throw new Error(UNNAMED);
  for (const name of names) {
    const platforms = images.filter((image) => image.names.includes(name)).flatMap((image) => image.platforms);
    if (platforms.length > 0 && !platforms.some((each) => runnable.includes(each)))
      throw new Error(
        `${name} is built for ${platforms.join(', ')}, but the nodes are ${runnable[0]}; ` +
          `build or pull it with --platform=${runnable[0]}`,
      );
  }
}

/** @returns whether the import succeeded on every node */
async function loadArchive(
  archive: ImageArchive,
  targets: readonly Target[],
  context: CommandContext,
): Promise<boolean> {
  const images = await archive.images();
  checkImages(images);
  if (images.some(({ names }) => names.length === 0)) context.remark(`naru: skipped: ${UNNAMED}`);
  const results = await Promise.allSettled(targets.map(async ({ load }) => await load(archive.read())));
  for (const [i, result] of results.entries())
    if (result.status === 'rejected') context.remark(`naru: ${targets[i]?.name}: ${messageOf(result.reason)}`);
    else for (const image of result.value) context.print(`${targets[i]?.name}: ${image}`);
  for (const name of images.flatMap(({ names }) => names).filter((each) => each.endsWith(':latest')))
    context.remark(
      `${name}: with the tag "latest" or no tag, imagePullPolicy defaults to Always, and pods ignore the loaded image. ` +
        'Set imagePullPolicy: IfNotPresent, or use another tag.',
    );
  return results.every(({ status }) => status === 'fulfilled');
}

export const loadCommand: Command = {
  summary: 'Load Docker images or image archives into all container nodes',
  details: `IMAGE is the name of an image in the local Docker engine; a file of that name takes precedence.
FILE is a tar archive from \`docker save\` or in OCI layout, optionally compressed with gzip or zstd.
With - as FILE, the archive is read from stdin. Load images separately on each joined host.

Examples:
  naru load my-app:1
  docker save my-app:1 | naru load -`,
  usage: 'naru load (IMAGE | FILE)... [flags]',
  flags: dataDirFlag,
  async run(context) {
    const { words, flags } = splitArguments(context.argv);
    if (words.length === 0) throw new UsageError(`usage: ${this.usage}`);
    const dataDir = resolve(context.cwd, parseFlags(dataDirFlag, flags)['data-dir']);
    const targets = await findTargets(dataDir);
    for (const word of words)
      try {
        await using archive = await ImageArchive.open(await imageSource(word, context), dataDir);
        if (!(await loadArchive(archive, targets, context))) return 1;
      } catch (error) {
        throw new RefusedError(`failed to load ${word === '-' ? 'stdin' : word}: ${messageOf(error)}`, {
          cause: error,
        });
      }
    return 0;
  },
};
