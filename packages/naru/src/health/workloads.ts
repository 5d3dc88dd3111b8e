/** The workloads whose pods keep failing. */
import { controllerOf, findCondition, getOrInsert, summarizePodStatus, type Pod } from '@naru/api';
import { podStateOf } from '@naru/dashboard/pod-progress';
import { shortList } from '../base/terminal.ts';
import { abridge, type Finding } from './finding.ts';
import type { ApiReader } from './health-probe.ts';

/** As in kube-prometheus' alert KubePodNotReady. */
const PENDING_MS_MAX = 15 * 60_000;
const UNFINISHED_PODS = 'api/v1/pods?fieldSelector=status.phase!=Succeeded,status.phase!=Failed';

/** The STATUS of `kubectl get pods`, if it is a failure. Messages are left out: they can quote a Secret's values. */
function failureOf(pod: Pod, nowMs: number): string | undefined {
  const state = podStateOf(pod);
  const isOld = nowMs - Date.parse(String(pod.metadata.creationTimestamp)) > PENDING_MS_MAX;
  if (state === 'failing' || (state === 'starting' && isOld && pod.status?.phase === 'Pending'))
    return summarizePodStatus(pod).reason;
  const isUnschedulable = findCondition(pod.status?.conditions, 'PodScheduled')?.reason === 'Unschedulable';
  return state === 'pending' && isOld && isUnschedulable ? 'Unschedulable' : undefined;
}

/** The name of a Deployment's ReplicaSet ends with the hash of its pods' template. */
function ownerOf(pod: Pod): string {
  const { namespace, name: podName = '', labels } = pod.metadata;
  const { kind, name } = controllerOf(pod) ?? { kind: 'Pod', name: podName };
  const suffix = `-${labels?.['pod-template-hash']}`;
  if (kind === 'ReplicaSet' && name.endsWith(suffix)) return `Deployment ${namespace}/${name.slice(0, -suffix.length)}`;
  // A Node owns its static pods.
  return kind === 'Node' ? `Pod ${namespace}/${podName}` : `${kind} ${namespace}/${name}`;
}

/** One warning for each owner of failing pods. */
export async function describeWorkloads(api: ApiReader, nowMs: number): Promise<readonly Finding[]> {
  const failures = new Map<string, string[]>();
  for await (const pod of api.list<Pod>(UNFINISHED_PODS)) {
    const failure = failureOf(pod, nowMs);
    if (failure !== undefined) getOrInsert(failures, ownerOf(pod), () => []).push(failure);
  }
  const found = Array.from(failures, ([owner, reasons]): Finding => {
    const count = reasons.length > 1 ? ` (${reasons.length} pods)` : '';
    const text = `warning: ${owner} is failing: ${shortList([...new Set(reasons)])}${count}`;
    return { level: 'warning', text, id: owner };
  });
  return abridge(found, 'failing workloads');
}
