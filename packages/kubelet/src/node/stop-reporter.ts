import { nodes, pods, type Pod, type Stored } from '@naru/api';
import { EventRecorder, type Client } from '@naru/client';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { withProbeResults } from '../plan/pod-status.ts';
import { GracePeriod } from '../pod/grace-period.ts';
import { StatusManager } from '../pod/status-manager.ts';
import type { StoppingApi } from './node-stopper.ts';

/** The timeout of each step. After a step fails, no further API requests are made. */
const STEP_SECONDS = 5;

interface StopReporterOptions {
  /** Undefined if there are no credentials, in which case nothing is reported. */
  readonly client: Client | undefined;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
}

/** Reports a node's stop to the API server. It is best effort: stopping never depends on it. */
export class StopReporter implements StoppingApi {
  readonly #options: StopReporterOptions;
  readonly #giveUp = new AbortController();
  #recorder: EventRecorder | undefined;

  constructor(options: StopReporterOptions) {
    this.#options = options;
  }

  async listPods(): Promise<readonly Stored<Pod>[]> {
    const { nodeName, clock, logger } = this.#options;
    let items: readonly Stored<Pod>[] = [];
    await this.#step(async (client, signal) => {
      ({ items } = await client.list(pods, { fieldSelector: `spec.nodeName=${nodeName}`, signal }));
      this.#recorder = new EventRecorder({ client, component: 'kubelet', host: nodeName, logger, clock });
    });
    return items.map((pod) => ({ ...pod, apiVersion: 'v1', kind: 'Pod' }));
  }

  async reportNotReady(running: readonly Stored<Pod>[]): Promise<void> {
    const { clock, random, logger } = this.#options;
    await this.#step(async (client, signal) => {
      const statuses = new StatusManager({ client, clock, random, logger, signal });
      for (const pod of running) {
        const { status = {} } = pod;
        const all = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
        const isStarted = (_id: string, name: string): boolean =>
          all.some((each) => each.name === name && each.started);
        statuses.set(pod, withProbeResults(pod, status, { isReady: () => false, isStarted, nowMs: clock.now() }));
      }
      await Promise.all(running.map(async ({ metadata }) => await statuses.flushed(metadata.uid)));
    });
  }

  event(...event: Parameters<EventRecorder['event']>): void {
    this.#recorder?.event(...event);
  }

  /** Updates the Node's `status.volumesInUse`, so that released volumes can be attached to another node. */
  async reportVolumesInUse(volumesInUse: readonly string[]): Promise<void> {
    await this.#step(async (client, signal) => {
      const patch = { status: { volumesInUse } };
      await client.patch(nodes, this.#options.nodeName, 'merge', patch, { subresource: 'status', signal });
    });
  }

  async flushEvents(): Promise<void> {
    await this.#step(async () => await this.#recorder?.flushed());
  }

  async #step(work: (client: Client, signal: AbortSignal) => Promise<void>): Promise<void> {
    const { client, clock, logger } = this.#options;
    const { signal } = this.#giveUp;
    if (client === undefined || signal.aborted) return;
    let failure: string | undefined = 'timed out';
    const done = work(client, signal).then(() => undefined, messageOf);
    await new GracePeriod(clock, STEP_SECONDS).wait(done.then((result) => (failure = result)));
    if (failure === undefined) return;
    logger.warn({ err: failure }, 'API request failed, stopping pods without the API server');
    this.#giveUp.abort();
  }
}
