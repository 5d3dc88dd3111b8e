import { namespaceOf, type Pod, type Stored } from '@naru/api';
import { messageOf, type Clock } from '@naru/component';
import type { DraManager } from '../dra/dra-manager.ts';
import { removeLogs } from '../log/log-manager.ts';
import { podLogDir } from '../log/log-path.ts';
import { specOf } from '../plan/pod-spec.ts';
import type { RuntimePod } from '../plan/runtime-pod.ts';
import { readRuntimePod } from '../read-runtime-pod.ts';
import { labels, type PodSandboxConfig, type RuntimeService } from '../runtime-service.ts';
import type { PodRecorder } from './pod-events.ts';
import type { SandboxSetup } from './pod-setup.ts';
import { SandboxQueue } from './sandbox-queue.ts';

/** Dead containers kept per name, besides the latest: for `kubectl logs --previous` (upstream's MaxPerPodContainer). */
const DEAD_KEPT = 1;

interface PodSandboxesOptions {
  readonly runtime: RuntimeService;
  readonly setup: SandboxSetup;
  readonly dra?: Pick<DraManager, 'prepare'> | undefined;
  /** Why pods cannot get a network yet, or undefined if they can. */
  readonly networkNotReady: () => string | undefined;
  readonly podLogsDir: string;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** The labels that identify a pod's sandboxes and containers in the runtime. */
export function podLabels(pod: Stored<Pod>): Record<string, string> {
  const { name, uid } = pod.metadata;
  return { [labels.podName]: name, [labels.podNamespace]: namespaceOf(pod), [labels.podUid]: uid };
}

/** Creates, stops, garbage-collects and removes pod sandboxes, a few at a time. */
export class PodSandboxes {
  readonly #options: PodSandboxesOptions;
  /** Separate queues, so that a burst of new pods does not delay deletions, or the reverse. */
  readonly #creations: SandboxQueue;
  readonly #teardowns: SandboxQueue;

  constructor(options: PodSandboxesOptions) {
    this.#options = options;
    this.#creations = new SandboxQueue(options);
    this.#teardowns = new SandboxQueue(options);
  }

  config(pod: Stored<Pod>, attempt: number): PodSandboxConfig {
    const { name, uid } = pod.metadata;
    const spec = specOf(pod);
    return {
      metadata: { name, namespace: namespaceOf(pod), uid, attempt },
      // Truncated to fit the kernel's hostname limit, as upstream.
      hostname: (spec.hostname ?? name).slice(0, 63).replace(/(?<![-.])[-.]+$/u, ''),
      logDirectory: podLogDir(this.#options.podLogsDir, pod),
      labels: { ...pod.metadata.labels, ...podLabels(pod) },
      annotations: pod.metadata.annotations ?? {},
      hostNetwork: spec.hostNetwork === true,
      ...this.#options.setup.sandboxConfig?.(pod),
    };
  }

  /**
   * Prepares the pod's ResourceClaims and creates a sandbox. A failure is recorded as an event and rethrown.
   * @returns false if the pod began to terminate before its turn, and got no sandbox
   */
  async create(pod: Stored<Pod>, attempt: number, terminating: AbortSignal): Promise<boolean> {
    const { runtime, setup, dra, networkNotReady, recorder, signal } = this.#options;
    await dra?.prepare(pod).catch((error: unknown) => {
      const message = `Failed to prepare dynamic resources: prepare dynamic resources: ${messageOf(error)}`;
      recorder.event(pod, { type: 'Warning', reason: 'FailedPrepareDynamicResources', message });
      throw error;
    });
    try {
      const reason = specOf(pod).hostNetwork === true ? undefined : networkNotReady();
      if (reason !== undefined) throw new Error(`network is not ready: ${reason}`);
      const handler = await setup.selectHandler?.(pod);
      return await this.#creations.run(async () => {
        await setup.prepareSandbox?.(pod);
        await runtime.runPodSandbox({ ...this.config(pod, attempt), ...handler });
        setup.sandboxCreated?.(pod);
      }, terminating);
    } catch (error) {
      signal.throwIfAborted();
      const message = `Failed to create pod sandbox: ${messageOf(error)}`;
      recorder.event(pod, { type: 'Warning', reason: 'FailedCreatePodSandBox', message });
      // Some runtimes leave a stopped sandbox behind after each failure. The next failure or success retries the removal.
      await readRuntimePod(runtime, pod.metadata.uid)
        .then(async (state) => await this.collectGarbage(state))
        .catch(() => undefined);
      throw error;
    }
  }

  async stop({ sandboxes }: RuntimePod): Promise<void> {
    for (const { id } of sandboxes)
      await this.#teardowns.run(async () => await this.#options.runtime.stopPodSandbox(id));
  }

  /** Removes a pod's older dead containers with their logs, and old sandboxes that have no container left. */
  async collectGarbage({ containers, sandboxes }: RuntimePod): Promise<void> {
    const { runtime } = this.#options;
    const seen = new Map<string, number>();
    const kept = new Set<string>();
    for (const container of containers) {
      const { name } = container.metadata;
      const before = seen.get(name) ?? 0;
      seen.set(name, before + 1);
      if (before <= DEAD_KEPT || container.state === 'CONTAINER_RUNNING') kept.add(container.podSandboxId);
      else {
        await runtime.removeContainer(container.id);
        removeLogs(container.logPath);
      }
    }
    for (const { id, state } of sandboxes.slice(1))
      if (state !== 'SANDBOX_READY' && !kept.has(id))
        await this.#teardowns.run(async () => await runtime.removePodSandbox(id));
  }

  /** Removes all sandboxes and containers of a pod. */
  async remove(podUid: string): Promise<void> {
    const { runtime, setup } = this.#options;
    const { sandboxes } = await readRuntimePod(runtime, podUid);
    await this.#teardowns.run(async () => {
      for (const { id } of sandboxes) await runtime.removePodSandbox(id);
      await setup.podRemoved?.(podUid);
    });
  }
}
