/**
 * The calls that the caller's thread can make, by name. Arguments come from users and must be validated. Arguments and results are
 * copied by structured clone.
 */
import { deserialize, serialize } from 'node:v8';
import type { EmbeddedSnapshot } from '@naru/embedded';
import { checkValue, text } from '../option-rules.ts';
import { apply } from './apply.ts';
import { embeddedOf, processesOf, type CallContext } from './backend.ts';
import { explorationCalls } from './explore/exploration.ts';
import { failPod } from './fail-pod.ts';
import { operatorCalls } from './faults/operator-calls.ts';
import { kubeconfigFor, webhookCertificate } from './identities.ts';
import { deleteObject, getObject, listObjects } from './objects.ts';
import { retrying } from './stand-in/retry.ts';
import { advance, attach, settle, sharedClockOf } from './time.ts';
import { waitFor, waitForDeletion } from './wait.ts';

function checkName(name: string): string {
  checkValue('the name', name, text);
  return name;
}

export const calls = {
  /** Every call waits for the cluster to start; this one does nothing else. */
  start: ({ backend }) => ({ kubeconfig: backend.kubeconfig, server: backend.server, clock: sharedClockOf(backend) }),
  apply,
  get: retrying(getObject),
  list: retrying(listObjects),
  delete: retrying(deleteObject),
  waitFor,
  waitForDeletion,
  settle,
  advance,
  attach,
  failPod,
  failNode: async ({ backend }, name: string) => await backend.stopNode(checkName(name)),
  recoverNode: async ({ backend }, name: string) => await backend.startNode(checkName(name)),
  kubeconfigFor,
  webhookCertificate,
  /** Returns one buffer, which is cheap to copy between threads. */
  snapshot: async ({ backend }): Promise<Uint8Array> => serialize(await embeddedOf(backend, 'snapshot').snapshot()),
  restore: async ({ backend }, data: Uint8Array) =>
    await embeddedOf(backend, 'restore').restore(deserialize(data) as EmbeddedSnapshot),
  ...operatorCalls,
  ...explorationCalls,
  kill: async ({ backend }, name: string) => [...(await processesOf(backend, 'kill').kill(checkName(name)))],
  restart: async ({ backend }, name: string) => [...(await processesOf(backend, 'restart').restart(checkName(name)))],
} satisfies Record<string, (context: CallContext, ...args: never[]) => unknown>;

export type CallName = keyof typeof calls;
export type CallArguments<N extends CallName> =
  Parameters<(typeof calls)[N]> extends [unknown?, ...infer Rest] ? Rest : never;
export type CallResult<N extends CallName> = Awaited<ReturnType<(typeof calls)[N]>>;
