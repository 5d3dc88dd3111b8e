import { messageOf, type Clock, type Logger } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import type { RuntimeFeatures, RuntimeHandler } from '../../runtime-service.ts';
import type { CriClient } from './cri-client.ts';

/** The interval of runtime status checks, as upstream. */
const PERIOD_MS = 5000;
/** The shorter interval that applies while the runtime is not ready. */
const FIRST_PERIOD_MS = 200;
const TIMEOUT_MS = 10_000;
/** How long after its last answer an unreachable runtime counts as down, as upstream. Its restart then leaves the node Ready. */
const DOWN_AFTER_MS = 30_000;

interface Condition {
  readonly type: string;
  readonly status: boolean;
  readonly reason: string;
  readonly message: string;
}

/** Older runtimes omit the newer fields, which then decode as null or empty. */
interface StatusMessage {
  readonly status: { readonly conditions: readonly Condition[] };
  readonly runtimeHandlers: readonly {
    readonly name: string;
    readonly features?: RuntimeHandler['features'] | null;
  }[];
  readonly features?: { readonly supplementalGroupsPolicy: boolean } | null;
}

interface CriStatusOptions {
  readonly client: CriClient;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called at startup and after each reconnection, since the runtime may have been replaced. A failure is retried. */
  readonly onAvailable: () => Promise<void>;
  /** Called before the pod CIDR is sent. A failure makes the node NotReady, and is retried. */
  readonly onPodCIDR?: (podCIDR: string) => Promise<void>;
  /** Called whenever the runtime and its network have become ready. */
  readonly onReady?: (() => void) | undefined;
}

/** Polls a CRI runtime's Status, and sends it the node's pod CIDR. */
export class CriStatus implements Disposable {
  readonly #options: CriStatusOptions;
  readonly #stop = new AbortController();
  readonly #available = Promise.withResolvers<void>();
  readonly #checked = Promise.withResolvers<void>();
  #wake = new AbortController();
  #conditions: readonly Condition[] = [];
  #features: RuntimeFeatures = { handlers: [] };
  #failure: string | undefined = 'container runtime status check may not have completed yet';
  #answeredAt = Number.NEGATIVE_INFINITY;
  #isFailing = false;
  #podCIDR: string | undefined;
  #sentPodCIDR: string | undefined;
  /** The client's connection count when the runtime was last initialized. */
  #connectionCount: number | undefined;

  constructor(options: CriStatusOptions) {
    this.#options = options;
  }

  /** Resolves after the first successful status check, when the runtime's features are known. */
  get available(): Promise<void> {
    return this.#available.promise;
  }

  /** Resolves after the first status check, whatever its result. */
  get checked(): Promise<void> {
    return this.#checked.promise;
  }

  get features(): RuntimeFeatures {
    return this.#features;
  }

  start(): void {
    void this.#run();
  }

  /** Queues the pod CIDR for UpdateRuntimeConfig. It is sent again whenever the runtime restarts. */
  setPodCIDR(podCIDR: string): void {
    this.#podCIDR = podCIDR;
    this.#wake.abort();
  }

  /** Why the runtime or its network is not ready, in upstream's format; undefined if both are ready. */
  notReadyReason(): string | undefined {
    if (this.#failure !== undefined) return this.#failure;
    const runtime = this.#conditions.find(({ type }) => type === 'RuntimeReady');
    if (runtime?.status !== true) return `container runtime not ready: ${describe(runtime, 'RuntimeReady')}`;
    const network = this.#conditions.find(({ type }) => type === 'NetworkReady');
    if (network?.status !== true) return `container runtime network not ready: ${describe(network, 'NetworkReady')}`;
    return undefined;
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { clock, onReady } = this.#options;
    while (!this.#stop.signal.aborted) {
      this.#wake = new AbortController();
      const wasReady = this.notReadyReason() === undefined;
      await this.#poll();
      this.#checked.resolve();
      const isReady = this.notReadyReason() === undefined;
      if (isReady && !wasReady) onReady?.();
      const isSettled = isReady && !this.#isFailing;
      const signal = AbortSignal.any([this.#stop.signal, this.#wake.signal]);
      await clock.sleep(isSettled ? PERIOD_MS : FIRST_PERIOD_MS, { signal }).catch(() => undefined);
    }
  }

  async #poll(): Promise<void> {
    const { client, clock, logger, onAvailable, onPodCIDR } = this.#options;
    const options = { timeoutMs: TIMEOUT_MS, signal: this.#stop.signal };
    try {
      const readStatus = async (): Promise<StatusMessage> => await client.call('RuntimeService', 'Status', {}, options);
      let answer = await readStatus();
      // A restart between two polls shows only as a new connection.
      const { connectionCount } = client;
      if (connectionCount !== this.#connectionCount) {
        await onAvailable();
        this.#sentPodCIDR = undefined;
        this.#connectionCount = connectionCount;
      }
      const podCIDR = this.#podCIDR;
      if (podCIDR !== undefined && podCIDR !== this.#sentPodCIDR) {
        await onPodCIDR?.(podCIDR);
        const request = { runtimeConfig: { networkConfig: { podCidr: podCIDR } } };
        await client.call('RuntimeService', 'UpdateRuntimeConfig', request, options);
        this.#sentPodCIDR = podCIDR;
        answer = await readStatus();
      }
      this.#conditions = answer.status.conditions;
      this.#features = featuresOf(answer);
      this.#failure = undefined;
      this.#isFailing = false;
      this.#answeredAt = clock.monotonic();
      this.#available.resolve();
    } catch (error) {
      if (this.#stop.signal.aborted) return;
      if (this.#failure === undefined && !this.#isFailing)
        logger.warn({ err: messageOf(error) }, 'container runtime status check failed');
      this.#isFailing = true;
      const isUnreachable = error instanceof RuntimeError && error.code === 'unavailable';
      if (isUnreachable && clock.monotonic() - this.#answeredAt < DOWN_AFTER_MS) return;
      this.#failure = `container runtime is down: ${messageOf(error)}`;
    }
  }
}

function featuresOf({ runtimeHandlers, features }: StatusMessage): RuntimeFeatures {
  const handlers = runtimeHandlers
    .map(({ name, features: of }) => ({
      name,
      features: {
        recursiveReadOnlyMounts: of?.recursiveReadOnlyMounts === true,
        userNamespaces: of?.userNamespaces === true,
      },
    }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  if (features === null || features === undefined) return { handlers };
  return { handlers, supplementalGroupsPolicy: features.supplementalGroupsPolicy };
}

function describe(condition: Condition | undefined, type: string): string {
  const { reason = '', message = '' } = condition ?? {};
  return `${type}=false reason:${reason} message:${message}`;
}
