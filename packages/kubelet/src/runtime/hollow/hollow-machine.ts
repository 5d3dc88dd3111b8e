import { createHash } from 'node:crypto';
import type { Machine } from '../../plan/node-status.ts';

/** Default capacity of a hollow node: enough for thousands of pods, which use no real resources. */
export const hollowCapacity = { cpu: '4k', memory: '16Ti', 'ephemeral-storage': '64Ti' } as const;

const TEBIBYTE = 2 ** 40;

/** The machine that a hollow node reports. It is the same on every host, and its IDs derive from the node's name. */
export function hollowMachine(nodeName: string): Machine {
  const machineID = createHash('sha256').update(nodeName).digest('hex').slice(0, 32);
  const uuid = machineID.replace(/^(.{8})(.{4})(.{4})(.{4})/u, '$1-$2-$3-$4-');
  return {
    cpu: 4000,
    memoryBytes: 16 * TEBIBYTE,
    ephemeralStorageBytes: 64 * TEBIBYTE,
    architecture: 'amd64',
    kernelVersion: '6.12.0',
    osImage: 'naru hollow node',
    machineID,
    systemUUID: uuid,
    bootID: uuid,
  };
}
