/** The resources that a node adds to the host's runtime, and their removal by `naru reset`. */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { removeTree } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import type { HostContext } from '../../base/terminal.ts';
import { cniTemplate } from '../../host/containerd/containerd-config.ts';
import { containerdImages, importImagesAt } from '../../host/containerd/containerd-images.ts';
import { builtInImages } from '../../host/images/built-in-images.ts';
import type { ImageStore } from '../../host/images/image-store.ts';
import { claimMachine, findOtherOwner } from '../../host/machine-claim.ts';
import { componentCommand, componentEnvironment } from '../../host/processes/component-command.ts';
import { NodeCleanup } from '../../host/processes/node-cleanup.ts';
import {
  builtInImagesOf,
  cniConfigOf,
  cniTemplateOf,
  loadCommandOf,
  ownerOf,
  type HostRuntime,
} from '../../spec/host-runtime.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { HostNode } from './host-node.ts';
import { readRuntimeReport } from './runtime-report.ts';

/** Writes the CNI template, which the kubelet completes with the pod CIDR, and provides the built-in images. */
export async function prepareHostRuntime(
  runtime: HostRuntime,
  { runFolder, bridge }: { readonly runFolder: string; readonly bridge: string },
  print: HostContext['print'],
): Promise<void> {
  // The allocated addresses are in the run directory too, so a reboot frees them.
  await writeFile(cniTemplateOf(runFolder), cniTemplate(runFolder, bridge));
  const images = await builtInImages();
  await writeFile(builtInImagesOf(runFolder), images);
  if (runtime.name !== 'containerd') return;
  await importImagesAt(runtime.socket, Readable.from([images])).catch(({ message }: Error) =>
    print(`failed to import the built-in images, which only the examples need: ${message}`),
  );
}

/** @throws RefusedError with the remedy unless the runtime is containerd */
export function imageStoreOf(node: string, runtime: HostRuntime): ImageStore {
  if (runtime.name === 'containerd') return containerdImages(node, runtime.socket);
  const command = loadCommandOf(runtime, 'FILE');
  const remedy = command === undefined ? "use that runtime's own tools" : `run \`${command}\``;
  throw new RefusedError(
    `cannot manage the images of ${runtime.name}, because CRI has no import call. ` +
      `Pods can use every image that the runtime has. To add one, ${remedy}, or push the image to a registry.`,
  );
}

/**
 * Removes a stopped node's sandboxes, containers and CNI configuration. They outlast `naru down`, since the containers carry the
 * restart counts and exit codes, and a runtime cannot remove a sandbox without its CNI configuration. Images are kept.
 * @returns a message for each part that remains
 */
export async function removeFromHostRuntime(
  { hostRuntime: runtime, runFolder: runDir, dataDir }: HostNode,
  processes: readonly ProcessSpec[],
  context: HostContext,
): Promise<readonly string[]> {
  const kubelet = processes.find(({ role }) => role === 'kubelet');
  if (runtime === undefined || kubelet === undefined) return [];
  const claimant = { runDir, dataDir };
  // A running node with the same name, such as the original of a copied data directory, owns the pods.
  if (findOtherOwner(claimant) !== undefined) return [];
  const removePods = async (): Promise<readonly string[]> => {
    await readRuntimeReport({ socket: runtime.socket, runDir }, context);
    const command = await componentCommand(context.print);
    const cleanup = new NodeCleanup({ command, env: componentEnvironment(context.env), print: () => undefined });
    cleanup.shorten(0);
    return await cleanup.run({ ...kubelet, args: [...kubelet.args, '--cleanup-remove-pods'] });
  };
  // The CNI plugins recreate their state in the run directory. One that exists is released with the host's other resources.
  const isTemporary = !existsSync(runDir);
  if (isTemporary) await claimMachine(claimant, async () => await Promise.resolve());
  const errors = await removePods().catch(({ message }: Error) => [message]);
  if (isTemporary) await removeTree(runDir);
  await rm(cniConfigOf(runtime, runDir), { force: true });
  return errors.map(
    (each) => `the pods with the label naru.dev/owner=${ownerOf(runDir)} remain in ${runtime.name}: ${each}`,
  );
}
