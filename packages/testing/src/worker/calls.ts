/**
 * The calls that the caller's thread can make, by name. Arguments come from users and must be validated. Arguments and results are
 * copied by structured clone.
 */
import { deserialize, serialize } from 'node:v8';
import type { EmbeddedSnapshot } from '@naru/embedded';
import { explorationCalls, operatorCalls, retrying, type ExplorerContext } from '@naru/explorer/worker';
import { checkValue, text, type Connection } from '@naru/testing-core/calls';
import { embeddedOf, kubeconfigFor, processesOf, webhookCertificate } from '@naru/testing-core/worker';
import { apply } from './apply.ts';
import { failPod } from './fail-pod.ts';
import { deleteObject, getObject, listObjects, patchObject, patchStatus } from './objects.ts';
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
  patch: retrying(patchObject),
  patchStatus: retrying(patchStatus),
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
} satisfies Record<string, (context: ExplorerContext, ...args: never[]) => unknown>;

export type CallName = keyof typeof calls;
export type ClusterConnection = Connection<typeof calls>;
