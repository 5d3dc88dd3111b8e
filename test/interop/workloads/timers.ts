/** Recognizes the states in which a controller waits for a timer, so that no write for some seconds does not mean that it is done. */
import { findCondition, isBeingDeleted, isTerminalPhase, type Job } from '@naru/api';
import type { ScriptRun } from './script-run.ts';

const JOB_BACKOFF_MS = 10_000;

function awaitsNodeMonitor({ objects, lost }: ScriptRun): boolean {
  return objects.Node.some(({ metadata, spec }) => {
    const taints = spec?.taints?.filter(({ key }) => /\/(?:unreachable|not-ready)$/u.test(key)) ?? [];
    return taints.length !== (lost.has(metadata.name) ? 2 : 0);
  });
}

function awaitsPodGarbageCollector({ objects }: ScriptRun): boolean {
  return objects.Pod.some((pod) => {
    const { metadata, spec, status } = pod;
    if (metadata.deletionGracePeriodSeconds === 0 && isTerminalPhase(status?.phase)) return false;
    if (spec?.nodeName === undefined) return isBeingDeleted(pod);
    const node = objects.Node.find((each) => each.metadata.name === spec.nodeName);
    if (node === undefined) return true;
    const isOutOfService = node.spec?.taints?.some(({ key }) => key.endsWith('/out-of-service')) === true;
    return isBeingDeleted(pod) && isOutOfService && findCondition(node.status?.conditions, 'Ready')?.status !== 'True';
  });
}

/** The kubelets date failures back, but a pod that is deleted while it runs fails at that moment. */
function awaitsJobBackoff({ objects: { kind, workload }, cluster, disruptedAtMs }: ScriptRun): boolean {
  if (kind !== 'Job' || workload === undefined) return false;
  const { spec, status } = workload as unknown as Job;
  const { active = 0, failed = 0, conditions = [] } = status ?? {};
  if (active >= (spec?.parallelism ?? 1) || conditions.some((each) => each.status === 'True')) return false;
  return failed > 0 && cluster.time.now() < disruptedAtMs + JOB_BACKOFF_MS * 2 ** Math.min(failed - 1, 2) + 2000;
}

export const awaitsTimer = (run: ScriptRun): boolean =>
  awaitsNodeMonitor(run) || awaitsPodGarbageCollector(run) || awaitsJobBackoff(run);
