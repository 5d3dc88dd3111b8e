import { isNotFound, pods, type KubeObject, type Pod, type Stored } from '@naru/api';
import type { Client, EventRecorder } from '@naru/client';
import { messageOf } from '@naru/component';
import type { Expectations } from '../expectations.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { slowStartBatch } from '../slow-start.ts';

/** The result of a batch of pod creations or deletions. */
interface PodWrites {
  /** The pods that were created or deleted. */
  readonly done: readonly Stored<Pod>[];
  /** The first failure; undefined when there was none. */
  readonly error: unknown;
}

/**
 * Creates and deletes pods for their owners and records the events. Maintains expectations by owner key, so that an owner does
 * not act again until the cache reflects each write.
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

  /** Sets the expectations for a sync. `create` and `delete` lower them again for writes that fail or are skipped. */
  expect(owner: Stored, work: { readonly create: number; readonly remove: readonly Stored<Pod>[] }): void {
    this.#expectations.expect(
      owner,
      work.create,
      work.remove.map(({ metadata }) => metadata.uid),
    );
  }

  /** Creates the pods in slow-start batches, which limits the number of requests if the API server rejects them. */
  async create(owner: KubeObject, key: string, wanted: readonly Pod[], signal: AbortSignal): Promise<PodWrites> {
    const done: Stored<Pod>[] = [];
    if (wanted.some(({ metadata }) => Object.keys(metadata.labels ?? {}).length === 0)) {
      this.#expectations.creationObserved(key, wanted.length);
      return { done, error: new Error('unable to create pods, no labels') };
    }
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
        // Not an error: the owner is being deleted along with its namespace.
        if (isNamespaceTerminating(error)) return;
        const message = `Error creating: ${messageOf(error)}`;
        this.#recorder.event(owner, { type: 'Warning', reason: 'FailedCreate', message });
        throw error;
      }
    });
    if (skipped > 0) this.#expectations.creationObserved(key, skipped);
    return { done, error };
  }

  /** Deletes the pods, calling `prepare` before each. A pod that is already gone counts as deleted. */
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
