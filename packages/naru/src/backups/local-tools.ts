/** How this process handles the volumes of its own machine. */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { localVolumeDirectories } from '@naru/api';
import { volumeCalls, type Tools, type VolumeCalls } from '@naru/node/backups';
import type { CommandContext } from '../base/terminal.ts';
import { localNodesOf } from '../health/claims.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { namespacesToEnter } from '../places/rootless/rootless-place.ts';
import { files } from '../spec/data-dir-layout.ts';
import { diskVolumesOf } from '../state/volume-directories.ts';
import type { NodeSession } from './node-session.ts';

const PROGRESS_MS = 5000;

export const toolsOf = ({ options, place }: ControlPlane, { env, signal }: CommandContext): Tools => ({
  path: env['PATH'] ?? '',
  cacheDir: join(options.dataDir, files.backupCache),
  launcher: namespacesToEnter(place, env)?.fileLauncher,
  signal,
});

/** Prints the progress of long work every few seconds. */
export function withProgress(tools: Tools, subject: string, { print }: CommandContext): Tools {
  let printedMs = performance.now();
  const onProgress = (text: string): void => {
    if (performance.now() - printedMs < PROGRESS_MS) return;
    printedMs = performance.now();
    print(`${subject}: ${text}…`);
  };
  return { ...tools, onProgress };
}

/** The directory in which the kubelet of a local node looks for a volume. @throws Error if its disk is not mounted */
export async function locateVolume(controlPlane: ControlPlane, node: string, volume: string): Promise<string> {
  const own = join(localNodesOf(controlPlane).get(node) ?? '', localVolumeDirectories.inRootDir, volume);
  const disk = diskVolumesOf(controlPlane.options);
  if (disk === undefined || existsSync(own)) {
    await mkdir(dirname(own), { recursive: true, mode: 0o700 });
    return own;
  }
  if (!existsSync(disk)) throw new Error(`${disk} does not exist; mount its disk`);
  return join(disk, volume);
}

export const localCalls = (controlPlane: ControlPlane, node: string, tools: Tools): VolumeCalls =>
  volumeCalls(async (volume) => await locateVolume(controlPlane, node, volume), tools);

/** For a node of this machine, restic runs in this process's network, since the node's own may not reach the repository. */
export const callsOn = (controlPlane: ControlPlane, node: string, session: NodeSession, tools: Tools): VolumeCalls =>
  localNodesOf(controlPlane).has(node)
    ? localCalls(controlPlane, node, tools)
    : {
        copy: async (request) => await session.call('copy', request),
        stage: async (request) => await session.call('stage', request),
      };
