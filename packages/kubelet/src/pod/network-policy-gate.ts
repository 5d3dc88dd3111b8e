import { succeeds, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { readNetworkPolicyState, recordSandboxAddress, type NetworkPolicyState } from '@naru/node';
import { specOf } from '../plan/pod-spec.ts';
import { isStaticPod } from '../plan/static-pod.ts';
import type { PodRecorder } from './pod-events.ts';

/** kube-proxy usually answers within a few milliseconds. */
const POLL_MS = 2;
const SLOW_POLL_MS = 20;
/** The limit of one wait, after which the pod's worker checks for other changes and asks again. */
const WAIT_MS_MAX = 10_000;
/**
 * How long a pod waits while kube-proxy knows no policy: long enough for one that was created with the pod, but without making
 * pods depend on kube-proxy in a cluster that has none.
 */
const WAIT_WITHOUT_POLICIES_MS = 2000;

/** The kubelet's exchange with its node's kube-proxy. */
export interface PolicyChannel {
  /** Reads the state that kube-proxy last published; undefined if it has not synced since the node started. */
  readState(): Promise<NetworkPolicyState | undefined>;
  /** Tells kube-proxy a pod's addresses. @returns false on failure */
  recordAddress(podUid: string, podIPs: readonly string[]): boolean;
}

/** The exchange through `--network-policy-state-file`. */
export function policyFiles(stateFile: string): PolicyChannel {
  return {
    readState: async () => await readNetworkPolicyState(stateFile),
    recordAddress(podUid, podIPs) {
      return succeeds(() => recordSandboxAddress(stateFile, podUid, ...podIPs));
    },
  };
}

/** Why kube-proxy cannot enforce NetworkPolicies, according to its state file. */
export async function readPolicyObstacle(stateFile: string): Promise<string | undefined> {
  const state = await readNetworkPolicyState(stateFile);
  return state?.enforces === false ? state.obstacle : undefined;
}

interface WaitOptions {
  /** Writes the pod's address to its status now, if that is still pending. */
  readonly reportAddress: () => void;
  readonly signal: AbortSignal;
}

interface NetworkPolicyGateOptions {
  readonly channel: PolicyChannel;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
}

/**
 * Delays a sandbox's first container until kube-proxy has applied the NetworkPolicies for this pod at its addresses. A kube-proxy
 * that misses the recorded address learns it from the pod's status.
 */
export class NetworkPolicyGate {
  readonly #options: NetworkPolicyGateOptions;

  constructor(options: NetworkPolicyGateOptions) {
    this.#options = options;
  }

  /** Resolves with whether containers may start: false after a long wait, or when `signal` aborts. */
  async wait(pod: Stored<Pod>, podIPs: readonly string[], { reportAddress, signal }: WaitOptions): Promise<boolean> {
    const { channel, recorder, clock } = this.#options;
    if (specOf(pod).hostNetwork === true) return true;
    // A static pod's address is recorded too, so that kube-proxy does not attribute it to a former pod.
    const isRecorded = channel.recordAddress(pod.metadata.uid, podIPs);
    // Static pods must start without an API server, which is how kube-proxy learns of pods.
    if (isStaticPod(pod)) {
      reportAddress();
      return true;
    }
    const startMs = clock.monotonic();
    while (!signal.aborted) {
      const state = await channel.readState();
      // The policies of other nodes admit the pod only once its status has the address.
      if (!isRecorded || state?.enforces !== true || state.hasPolicies) reportAddress();
      const waitedMs = clock.monotonic() - startMs;
      if (state?.enforces === false) return true;
      if (podIPs.length > 0 && podIPs.every((ip) => state?.pods[ip] === pod.metadata.uid)) return true;
      if (state?.hasPolicies === false && waitedMs >= WAIT_WITHOUT_POLICIES_MS) return true;
      if (waitedMs >= WAIT_MS_MAX) {
        const message = `Waiting for kube-proxy to apply NetworkPolicies to pod IP ${podIPs.join(', ')}; check kube-proxy on this node`;
        recorder.event(pod, { type: 'Warning', reason: 'NetworkNotReady', message });
        break;
      }
      // Poll less often as the wait grows, because a stopped kube-proxy can hold up many pods.
      await clock
        .sleep(Math.max(POLL_MS, Math.min(waitedMs / 2, SLOW_POLL_MS), waitedMs / 10), { signal })
        .catch(() => undefined);
    }
    return false;
  }
}
