import type { Node, Pod, Stored } from '@naru/api';
import { messageOf, type Environment } from '@naru/component';
import type { DeviceManager } from '../devices/device-manager.ts';
import type { DraManager } from '../dra/dra-manager.ts';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import type { Refusal } from '../plan/admit.ts';
import type { Probes } from '../probe/probe-manager.ts';
import type { PodSandbox, RuntimeFeatures, RuntimeService } from '../runtime-service.ts';
import { ContainerKiller } from './container-killer.ts';
import { ContainerStarter } from './container-starter.ts';
import type { Hooks } from './lifecycle-hooks.ts';
import { NetworkPolicyGate, type PolicyChannel } from './network-policy-gate.ts';
import type { PodRecorder } from './pod-events.ts';
import { PodReporter } from './pod-reporter.ts';
import { PodResizer } from './pod-resizer.ts';
import { PodSandboxes } from './pod-sandboxes.ts';
import type { PodSetup } from './pod-setup.ts';
import type { PodStorage } from './pod-storage.ts';
import { PodWorker } from './pod-worker.ts';
import { PodWorkers, type SyncPolicy } from './pod-workers.ts';
import type { StatusManager } from './status-manager.ts';

/** The runtime's implementations of the interfaces that pod/ declares. */
export interface PodParts {
  readonly setup: PodSetup;
  readonly storage: PodStorage;
  readonly probes: Probes;
  readonly hooks: Hooks;
  readonly recorder: PodRecorder;
  readonly devices: Pick<DeviceManager, 'allocate'> | undefined;
  /** Absent if pods with ResourceClaims need no driver. */
  readonly dra?: DraManager | undefined;
  readonly syncPolicy: SyncPolicy;
}

interface NodeOptions {
  readonly runtime: RuntimeService;
  readonly features: () => RuntimeFeatures;
  readonly networkNotReady: () => string | undefined;
  readonly hasOutdatedIP?: (sandbox: PodSandbox) => boolean;
  /** If set, containers wait until kube-proxy has applied their pod's NetworkPolicies. */
  readonly policyChannel: PolicyChannel | undefined;
  readonly statuses: StatusManager;
  readonly metrics?: KubeletMetrics | undefined;
  readonly hostIPs: readonly string[];
  readonly podLogsDir: string;
  /** Reads the Node from the API server; undefined if that fails. */
  readonly readNode?: () => Promise<Node | undefined>;
  /** `node` defaults to the cached Node. */
  readonly admit: (pod: Stored<Pod>, node?: Node) => Refusal | undefined;
  readonly admitResize: (pod: Stored<Pod>) => Refusal | undefined;
}

/** Wires the classes of pod/ together, passing each one only the dependencies that it declares. */
export function createPodWorkers(
  {
    runtime,
    features,
    networkNotReady,
    hasOutdatedIP,
    policyChannel,
    statuses,
    metrics,
    hostIPs,
    podLogsDir,
    readNode,
    admit,
    admitResize,
  }: NodeOptions,
  { setup, storage, probes, hooks, recorder, devices, dra, syncPolicy }: PodParts,
  { clock, random, logger, signal }: Omit<Environment, 'uuid'>,
): PodWorkers {
  const sandboxes = new PodSandboxes({ runtime, setup, dra, networkNotReady, podLogsDir, recorder, clock, signal });
  const killer = new ContainerKiller({ runtime, hooks, recorder, clock, logger, signal });
  const starter = new ContainerStarter({ runtime, setup, sandboxes, killer, hooks, logger, signal });
  const policyGate = policyChannel && new NetworkPolicyGate({ channel: policyChannel, recorder, clock });
  const onResourcesChanged = (): void => {
    for (const worker of podWorkers.workers) worker.retryDeferredResize();
  };
  const resizerOptions = { runtime, limits: setup.limits, admitResize, onResourcesChanged, recorder, clock };
  const runtimeName = (): string => runtime.version.runtimeName;
  const reporterOptions = { statuses, probes, storage, runtimeName, features, hostIPs, clock };
  const admitAndAllocate = async (pod: Stored<Pod>, reserve: () => void): Promise<Refusal | undefined> => {
    let refusal = admit(pod);
    // The scheduler may have seen a label that the cache lacks, and a rejection is final.
    if (refusal?.reason === 'NodeAffinity') refusal = admit(pod, await readNode?.());
    if (refusal !== undefined) return refusal;
    reserve();
    return await allocateDevices(pod, devices);
  };
  const newWorker = (pod: Stored<Pod>, onFinished: () => void): PodWorker =>
    new PodWorker(pod, {
      runtime,
      sandboxes,
      hasOutdatedIP,
      starter,
      policyGate,
      killer,
      probes,
      storage,
      dra,
      statuses,
      recorder,
      reporter: new PodReporter(reporterOptions),
      resizer: new PodResizer(resizerOptions, pod),
      onResourcesChanged,
      admit: admitAndAllocate,
      setup,
      syncPolicy,
      metrics,
      onFinished,
      clock,
      random,
      logger,
      signal,
    });
  const podWorkers = new PodWorkers({
    runtime,
    statuses,
    storage,
    dra,
    syncPolicy,
    newWorker,
    metrics,
    clock,
    logger,
    signal,
  });
  return podWorkers;
}

async function allocateDevices(pod: Stored<Pod>, devices: PodParts['devices']): Promise<Refusal | undefined> {
  try {
    await devices?.allocate(pod);
    return undefined;
  } catch (error) {
    const message = `Allocate failed due to ${messageOf(error)}, which is unexpected`;
    return { reason: 'UnexpectedAdmissionError', message };
  }
}
