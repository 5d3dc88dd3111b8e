/** Lists the workloads whose commands the process runtime refuses to run on the host, for a start or an upgrade. */
import {
  allContainers,
  controllerOf,
  cronJobs,
  daemonSets,
  deployments,
  findCondition,
  jobs,
  pods,
  replicaSets,
  replicationControllers,
  statefulSets,
  type KubeObject,
  type Pod,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { HOST_IMAGE, refusedField } from '@naru/embedded/host-images';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { flagValue } from '../../spec/process-spec.ts';
import { adminClient } from '../../state/admin-client.ts';
import type { RunningCluster } from '../nodes.ts';

type WithMetadata = Pick<KubeObject, 'metadata'>;

interface Workload extends WithMetadata {
  readonly kind: string;
  /** Undefined if it starts no more containers. */
  readonly podSpec: Pod['spec'];
}

async function listWorkloads(client: Client): Promise<readonly Workload[]> {
  const found: Workload[] = [];
  const add = (kind: string, { metadata }: WithMetadata, podSpec: Pod['spec']): number =>
    found.push({ kind, metadata, podSpec });
  for (const each of (await client.list(pods)).items)
    add('pod', each, ['Succeeded', 'Failed'].includes(each.status?.phase ?? '') ? undefined : each.spec);
  for (const each of (await client.list(jobs)).items) {
    const isDone = ['Complete', 'Failed'].some(
      (type) => findCondition(each.status?.conditions, type)?.status === 'True',
    );
    add('job', each, isDone ? undefined : each.spec?.template.spec);
  }
  for (const each of (await client.list(cronJobs)).items)
    add('cronjob', each, each.spec?.jobTemplate.spec?.template.spec);
  // A Deployment's ReplicaSets keep the templates of its earlier revisions.
  for (const each of (await client.list(replicaSets)).items)
    add('replicaset', each, controllerOf(each) === undefined ? each.spec?.template?.spec : undefined);
  for (const each of (await client.list(deployments)).items) add('deployment', each, each.spec?.template.spec);
  for (const each of (await client.list(statefulSets)).items) add('statefulset', each, each.spec?.template.spec);
  for (const each of (await client.list(daemonSets)).items) add('daemonset', each, each.spec?.template.spec);
  for (const each of (await client.list(replicationControllers)).items)
    add('replicationcontroller', each, each.spec?.template?.spec);
  return found;
}

/** One line for each workload with its refused images. A pod or Job is listed under its controller. */
export async function refusedWorkloads(client: Client, hostImages: readonly string[]): Promise<readonly string[]> {
  const workloads = await listWorkloads(client);
  const byUid = new Map(workloads.map((each) => [each.metadata.uid, each]));
  const ownerOf = (each: Workload): Workload => byUid.get(controllerOf(each)?.uid ?? '') ?? each;
  const images = new Map<string, ReadonlySet<string>>();
  for (const workload of workloads) {
    // The longest chains have two steps: Pod, ReplicaSet, Deployment, and Pod, Job, CronJob.
    const { kind, metadata } = ownerOf(ownerOf(workload));
    const name = `${metadata.namespace}: ${kind}/${metadata.name}`;
    for (const container of allContainers(workload.podSpec))
      if (refusedField(container, hostImages) !== undefined)
        images.set(name, new Set(images.get(name)).add(container.image ?? ''));
  }
  return Array.from(images, ([name, own]) => `${name} (${[...own].join(', ')})`).toSorted();
}

/** Undefined if the cluster has no nodes, or no such workload. */
export async function refusedWorkloadsWarning(
  { place, processes, options, server }: RunningCluster,
  context: CommandContext,
): Promise<string | undefined> {
  const kubelet = processes.find(({ role }) => role === 'kubelet');
  if (kubelet === undefined) return undefined;
  try {
    await using client = await adminClient(options.dataDir, server);
    const lines = await refusedWorkloads(client, flagValue(kubelet.args, 'host-images')?.split(',') ?? []);
    if (lines.length === 0) return undefined;
    const remedy = place.isUnsupervised
      ? 'run: NARU_HOST_IMAGES=IMAGE,... docker compose up'
      : `stop this cluster and run: ${commandLine('up --host-images IMAGE,...', context)}`;
    return [
      'warning: these workloads start no containers with the images shown, because their commands would run on this host:',
      ...lines.map((line) => `  ${line}`),
      `To run a command on this host, without isolation, set its container's image to "${HOST_IMAGE}", or ${remedy}`,
    ].join('\n');
  } catch (error) {
    return `warning: cannot list the workloads whose commands would run on this host: ${messageOf(error)}`;
  }
}
