/** Applies the manifests of examples/apps to a cluster. */
import { join } from 'node:path';
import { eventually, runProgram } from '@naru/testkit';

export const appsDir = join(import.meta.dirname, '..', '..', 'examples', 'apps');

interface Workload {
  readonly kind: string;
  readonly metadata: { readonly namespace?: string; readonly name: string };
  readonly spec: { readonly replicas?: number };
  readonly status?: {
    readonly availableReplicas?: number;
    readonly desiredNumberScheduled?: number;
    readonly numberAvailable?: number;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
}

function isReady({ kind, spec, status = {} }: Workload): boolean {
  const holds = (type: string): boolean =>
    status.conditions?.some((each) => each.type === type && each.status === 'True') === true;
  switch (kind) {
    case 'Deployment':
    case 'StatefulSet':
      return status.availableReplicas === spec.replicas;
    case 'DaemonSet':
      return (status.desiredNumberScheduled ?? 0) > 0 && status.numberAvailable === status.desiredNumberScheduled;
    case 'Job':
      return holds('Complete');
    default:
      return holds('Ready');
  }
}

/** @throws Error that lists the workloads that are not ready */
export async function checkAppsReady(kubeconfigPath: string, env = process.env): Promise<void> {
  const args = [`--kubeconfig=${kubeconfigPath}`, 'get', 'deploy,sts,ds,job,pod', '-A', '-o', 'json'];
  const { stdout } = await runProgram('kubectl', args, { env });
  const { items } = JSON.parse(stdout) as { readonly items: readonly Workload[] };
  const isOwnedPod = ({ kind, metadata }: Workload): boolean => kind === 'Pod' && !metadata.name.startsWith('spark');
  const waiting = items.filter((each) => !isOwnedPod(each) && !isReady(each));
  if (items.length < 40 || waiting.length > 0)
    throw new Error(
      waiting.map(({ kind, metadata }) => `${kind} ${metadata.namespace ?? ''}/${metadata.name}`).join('\n'),
    );
}

/** Applies the manifests until the kinds that they define are served, then waits until their workloads are ready. */
export async function deployApps(kubeconfigPath: string): Promise<void> {
  await eventually(async () => await runProgram('kubectl', [`--kubeconfig=${kubeconfigPath}`, 'apply', '-f', appsDir]));
  await eventually(async () => await checkAppsReady(kubeconfigPath), { deadlineMs: 120_000 });
}
