import { replicaSets } from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import { systemClock } from '@naru/component';
import { eventually } from '@naru/testkit';

const PERIOD_MS = 300;
/** A control plane that takes longer to handle a change is behind. */
const LATENCY_MS_MAX = 500;
const POLL_MS = 50;

const name = 'canary';
const options = { namespace: 'default' };

/** Keeps changing an empty ReplicaSet, to notice when the machine is too busy for the controllers to keep up. */
export class Canary implements AsyncDisposable {
  readonly #client: RestClient;
  #changedAt: number | undefined;
  #behindMs = 0;
  #isStopped = false;
  #running: Promise<void> | undefined;

  private constructor(api: RestClientOptions) {
    this.#client = new RestClient(api);
  }

  /** Resolves when the controllers run. */
  static async start(api: RestClientOptions): Promise<Canary> {
    const canary = new Canary(api);
    const labels = { app: name };
    const template = { metadata: { labels }, spec: { containers: [{ name, image: name }] } };
    const spec = { replicas: 0, selector: { matchLabels: labels }, template };
    await canary.#client.create(
      replicaSets,
      { apiVersion: 'apps/v1', kind: 'ReplicaSet', metadata: { name }, spec },
      options,
    );
    await eventually(async () => await canary.#hasObserved(1), { deadlineMs: 120_000 });
    canary.#running = canary.#run();
    return canary;
  }

  /** The total duration of the changes that took too long, with the current one. */
  get behindMs(): number {
    const latencyMs = this.#changedAt === undefined ? 0 : systemClock.now() - this.#changedAt;
    return this.#behindMs + (latencyMs > LATENCY_MS_MAX ? latencyMs : 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await this.#client[Symbol.asyncDispose]();
  }

  async #hasObserved(generation: number): Promise<boolean> {
    return (await this.#client.get(replicaSets, name, options)).status?.observedGeneration === generation;
  }

  async #run(): Promise<void> {
    for (let generation = 2; !this.#isStopped; generation++) {
      this.#changedAt = systemClock.now();
      await this.#client.patch(replicaSets, name, 'merge', { spec: { minReadySeconds: generation } }, options);
      do await systemClock.sleep(POLL_MS);
      while (!this.#isStopped && !(await this.#hasObserved(generation)));
      this.#behindMs = this.behindMs;
      this.#changedAt = undefined;
      await systemClock.sleep(PERIOD_MS);
    }
  }
}
