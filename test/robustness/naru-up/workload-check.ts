import type { Deployment, EndpointSlice, Job, KubeObject, Pod, ReplicaSet, Service } from '@naru/api';

/** Everything of one namespace, read after the cluster has settled. */
export interface Workloads {
  readonly deployments: readonly Deployment[];
  readonly replicaSets: readonly ReplicaSet[];
  readonly jobs: readonly Job[];
  readonly pods: readonly Pod[];
  readonly services: readonly Service[];
  readonly endpointSlices: readonly EndpointSlice[];
}

const nameOf = ({ metadata }: KubeObject): string => metadata.name ?? '';

function ownerOf({ metadata }: KubeObject): string | undefined {
  return metadata.ownerReferences?.find(({ controller }) => controller === true)?.uid;
}

const isReady = ({ status }: Pod): boolean =>
  status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;

function checkDeployment(deployment: Deployment, { replicaSets, pods }: Workloads): string[] {
  const name = `Deployment ${nameOf(deployment)}`;
  const { replicas = 1, template } = deployment.spec ?? {};
  const own = replicaSets.filter((each) => ownerOf(each) === deployment.metadata.uid);
  const running = own.flatMap((set) => pods.filter((pod) => ownerOf(pod) === set.metadata.uid));
  const version = template?.metadata?.annotations?.['version'];
  const problems: string[] = [];
  if (running.length !== replicas) problems.push(`${name} has ${running.length} pods of ${replicas}`);
  for (const pod of running) {
    if (!isReady(pod) || pod.metadata.deletionTimestamp !== undefined)
      problems.push(`${name}: pod ${nameOf(pod)} is ${pod.status?.phase} and not ready`);
    if (pod.metadata.annotations?.['version'] !== version)
      problems.push(`${name}: pod ${nameOf(pod)} is of an old template`);
  }
  const { readyReplicas = 0, observedGeneration } = deployment.status ?? {};
  if (observedGeneration !== deployment.metadata.generation) problems.push(`${name} was not observed`);
  if (readyReplicas !== replicas) problems.push(`${name} says ${readyReplicas} ready replicas of ${replicas}`);
  return problems;
}

/** With `mayRepeat`, a lost node may report a completion only after another pod has repeated the work. */
function checkJob(job: Job, { pods }: Workloads, mayRepeat: boolean): string[] {
  const name = `Job ${nameOf(job)}`;
  const { completions = 1 } = job.spec ?? {};
  const own = pods.filter((each) => ownerOf(each) === job.metadata.uid);
  const succeeded = own.filter(({ status }) => status?.phase === 'Succeeded').length;
  const isComplete = job.status?.conditions?.some((each) => each.type === 'Complete' && each.status === 'True');
  const problems: string[] = [];
  if (isComplete !== true) problems.push(`${name} is not complete: ${JSON.stringify(job.status)}`);
  if (mayRepeat) {
    if ((job.status?.succeeded ?? 0) < completions) problems.push(`${name} has too few completions`);
  } else {
    if (succeeded !== completions) problems.push(`${name} has ${succeeded} pods that succeeded of ${completions}`);
    if (job.status?.succeeded !== completions)
      problems.push(`${name} says ${job.status?.succeeded} succeeded of ${completions}`);
  }
  const active = own.filter(({ status }) => status?.phase === 'Pending' || status?.phase === 'Running');
  if (active.length > 0) problems.push(`${name} still has ${active.length} pods that run`);
  return problems;
}

function checkService(service: Service, { pods, endpointSlices }: Workloads): string[] {
  const selector = Object.entries(service.spec?.selector ?? {});
  const wanted = pods
    .filter((pod) => isReady(pod) && selector.every(([key, value]) => pod.metadata.labels?.[key] === value))
    .map(({ status }) => status?.podIP ?? '')
    .toSorted();
  const told = endpointSlices
    .filter(({ metadata }) => metadata.labels?.['kubernetes.io/service-name'] === nameOf(service))
    .flatMap(({ endpoints }) => endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready !== false)
    .flatMap(({ addresses }) => addresses)
    .toSorted();
  return told.join() === wanted.join()
    ? []
    : [`Service ${nameOf(service)} leads to ${told.join()}, its ready pods are ${wanted.join()}`];
}

/** The problems of a settled namespace. */
export function checkWorkloads(workloads: Workloads, { mayRepeat }: { readonly mayRepeat: boolean }): string[] {
  const { deployments, replicaSets, jobs, pods, services } = workloads;
  const owners = new Set([...replicaSets, ...jobs].map(({ metadata }) => metadata.uid));
  const addresses = new Map<string, string>();
  const problems: string[] = [];
  for (const pod of pods) {
    if (!owners.has(ownerOf(pod))) problems.push(`pod ${nameOf(pod)} has no owner`);
    const { podIP, phase } = pod.status ?? {};
    if (podIP === undefined || phase !== 'Running') continue;
    const other = addresses.get(podIP);
    if (other !== undefined) problems.push(`pods ${other} and ${nameOf(pod)} have the address ${podIP}`);
    addresses.set(podIP, nameOf(pod));
  }
  return [
    ...problems,
    ...deployments.flatMap((each) => checkDeployment(each, workloads)),
    ...jobs.flatMap((each) => checkJob(each, workloads, mayRepeat)),
    ...services.flatMap((each) => checkService(each, workloads)),
  ];
}
