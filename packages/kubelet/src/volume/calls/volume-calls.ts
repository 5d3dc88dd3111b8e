/**
 * The functions that access users' file systems. They run in the kubelet or in a helper process, so they take and return only
 * data. Each makes one asynchronous system call at a time, so a stuck volume occupies one thread of the helper.
 */
import { ensurePropagation, removeTree } from '@naru/node';
import { runMount } from '../mount-command.ts';
import {
  checkExecutable,
  createVolume,
  findExecutable,
  inodeOf,
  inspectFile,
  makeDirectory,
  measureVolume,
} from './files.ts';
import { changeGroup, listDirectory, inspectRoot, changeDirectoryGroup } from './fs-group.ts';
import { checkHostPath } from './host-path.ts';
import { linkInVolume, unlinkInVolume } from './nested-links.ts';
import { createSubPath, locateSubPath, mountSubPath, readFileWithin } from './sub-path.ts';

/** The calls that start mount(8). */
export const mountCalls = { ensurePropagation, mountSubPath, runMount } as const;

const volumeCalls = {
  ...mountCalls,
  changeDirectoryGroup,
  changeGroup,
  checkExecutable,
  checkHostPath,
  createSubPath,
  createVolume,
  findExecutable,
  inodeOf,
  inspectFile,
  inspectRoot,
  linkInVolume,
  listDirectory,
  locateSubPath,
  makeDirectory,
  measureVolume,
  readFileWithin,
  removeTree,
  unlinkInVolume,
} as const;

export type VolumeCalls = typeof volumeCalls;

export interface CallRequest {
  readonly name: keyof VolumeCalls;
  readonly args: readonly unknown[];
}

export type CallResponse = { readonly id: number } & (
  | { readonly type: 'started' }
  | { readonly type: 'result'; readonly value: unknown }
  | { readonly type: 'error'; readonly message: string }
);

export async function runCall({ name, args }: CallRequest): Promise<unknown> {
  return await (volumeCalls[name] as (...values: readonly unknown[]) => Promise<unknown>)(...args);
}
