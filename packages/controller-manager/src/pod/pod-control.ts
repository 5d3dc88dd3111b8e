import { isNotFound, pods, type KubeObject, type Pod, type Stored } from '@naru/api';
import type { Client, EventRecorder } from '@naru/client';
import type { Expectations } from '../expectations.ts';
import { messageOf } from '../message-of.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { slowStartBatch } from '../slow-start.ts';

/** What came of a number of writes. */
interface PodWrites {
  /** Pods for which it was done. */
  readonly done: readonly Stored<Pod>[];
  /** The first failure; undefined when there was none. */
  readonly error: unknown;
}

/**
 * Creates and deletes the pods of owners, with the events that tell of it. Each write is expected to be seen in the cache
 * before the owner counts its pods again, by the owner's key.
 */
export class PodControl {
  readonly #client: Client;
  readonly #recorder: EventRecorder;
  readonly #expectations: Expectations;

  constructor(client: Client, recorder: EventRecorder, expectations: Expectations) {
    this.#client = client;
    this.#recorder = recorder;
    this.#expectations = expectations;
  }

  /** Expects all of both: what is then not created or deleted is no longer expected. */
  expect(key: string, work: { readonly create: number; readonly remove: readonly Stored<Pod>[] }): void {
    this.#expectations.expect(
      key,
      work.create,
      work.remove.map(({ metadata }) => metadata.uid),
    );
  }

  /** Creates the pods in batches that grow, so that a server which refuses them is asked a few times only. */
  async create(owner: KubeObject, key: string, wanted: readonly Pod[], signal: AbortSignal): Promise<PodWrites> {
    const done: Stored<Pod>[] = [];
    let next = 0;
    const { skipped, error } = await slowStartBatch(wanted.length, async () => {
      const pod = wanted[next++];
      if (pod === undefined) return;
      try {
        const created = await this.#client.create(pods, pod, { signal });
        done.push(created);
        const message = `Created pod: ${created.metadata.name}`;
        this.#recorder.event(owner, { type: 'Normal', reason: 'SuccessfulCreate', message });
      } catch (error) {
        this.#expectations.creationObserved(key);
        // The pods will not be missed: the owner goes with its namespace.
        if (isNamespaceTerminating(error)) return;
        const message = `Error creating: ${messageOf(error)}`;
        this.#recorder.event(owner, { type: 'Warning', reason: 'FailedCreate', message });
        throw error;
      }
    });
    if (skipped > 0) this.#expectations.creationObserved(key, skipped);
    return { done, error };
  }

  /** Deletes the pods; `prepare` is called before each, and what is gone already counts as deleted. */
  async delete(
    owner: Stored,
    key: string,
    doomed: readonly Stored<Pod>[],
    signal: AbortSignal,
    prepare: (pod: Stored<Pod>) => Promise<void> = async () => {},
  ): Promise<PodWrites> {
    const done: Stored<Pod>[] = [];
    const results = await Promise.allSettled(
      doomed.map(async (pod) => {
        const { name, namespace, uid } = pod.metadata;
        try {
          await prepare(pod);
          await this.#client.delete(pods, name, { namespace, signal, body: { preconditions: { uid } } });
          this.#recorder.event(owner, { type: 'Normal', reason: 'SuccessfulDelete', message: `Deleted pod: ${name}` });
        } catch (error) {
          this.#expectations.deletionObserved(key, uid);
          if (!isNotFound(error)) {
            const message = `Error deleting: ${messageOf(error)}`;
            this.#recorder.event(owner, { type: 'Warning', reason: 'FailedDelete', message });
            throw error;
          }
        }
        done.push(pod);
      }),
    );
    return { done, error: results.find((result) => result.status === 'rejected')?.reason };
  }
}
