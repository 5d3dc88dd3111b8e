/** The statuses that the simulated kubelets report. Their times are chosen so that no controller has to wait or to break a tie. */
import { findCondition, formatTime, type Node, type Pod } from '@naru/api';
import { MIN_READY_SECONDS, NAME } from './manifests.ts';

type PodStatus = NonNullable<Pod['status']>;

/** Longer than the longest backoff of a Job. */
const LONG_AGO_MS = 3_600_000;

export const nodeStatus = (nowMs: number): Node['status'] => ({
  conditions: [{ type: 'Ready', status: 'True', reason: 'KubeletReady', lastHeartbeatTime: formatTime(nowMs) }],
});

export interface Report {
  readonly nowMs: number;
  /** Numbers the pods of a script in the order of their starts. */
  readonly serial: number;
  readonly isReady: boolean;
  /** Whether the pod has been ready for `minReadySeconds`. */
  readonly isAvailable?: boolean;
  readonly restartCount?: number;
  /** Set if the pod has ended. */
  readonly exitCode?: number;
}

/** A strategic merge patch for the status of a pod. */
export function podStatus({ spec, status }: Pod, report: Report): PodStatus {
  const { nowMs, serial, isReady, isAvailable = false, exitCode } = report;
  const { restartCount = status?.containerStatuses?.[0]?.restartCount ?? 0 } = report;
  const agoMs = isAvailable ? 2000 * MIN_READY_SECONDS : LONG_AGO_MS;
  const at = formatTime(nowMs - agoMs + 1000 * serial);
  const podIP = status?.podIP ?? `10.244.0.${serial}`;
  const ready = { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: at };
  const state = exitCode === undefined ? { running: { startedAt: at } } : { terminated: { exitCode, finishedAt: at } };
  const image = spec?.containers[0]?.image ?? '';
  return {
    phase: exitCode === undefined ? 'Running' : exitCode === 0 ? 'Succeeded' : 'Failed',
    podIP,
    podIPs: [{ ip: podIP }],
    conditions: [ready],
    containerStatuses: [{ name: NAME, image, imageID: image, ready: isReady, restartCount, state }],
  };
}

export const isPodReady = ({ status }: Pod): boolean => findCondition(status?.conditions, 'Ready')?.status === 'True';
