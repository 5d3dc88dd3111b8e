/** Applies the manifests of examples/apps to a cluster. */
import { join } from 'node:path';
import { eventually, runProgram, type Result } from '@naru/testkit';

export const appsFolder = join(import.meta.dirname, '..', '..', 'examples', 'apps');

export interface Workload {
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

export async function applyApps(kubeconfigPath: string): Promise<Result> {
  return await runProgram('kubectl', [`--kubeconfig=${kubeconfigPath}`, 'apply', '-f', appsFolder], {
    allowFailure: true,
  });
}

/** Applies the manifests until the kinds that they define are served, then waits until their workloads are ready. */
export async function deployApps(kubeconfigPath: string): Promise<void> {
  await eventually(async () => {
    const { code, stderr } = await applyApps(kubeconfigPath);
    if (code !== 0) throw new Error(stderr);
  });
  await eventually(
    async () => {
      const args = [`--kubeconfig=${kubeconfigPath}`, 'get', 'deploy,sts,ds,job,pod', '-A', '-o', 'json'];
      const { stdout } = await runProgram('kubectl', args);
      const { items } = JSON.parse(stdout) as { readonly items: readonly Workload[] };
      const ofJob = ({ kind, metadata }: Workload): boolean => kind === 'Pod' && !metadata.name.startsWith('spark');
      const waiting = items.filter((each) => !ofJob(each) && !isReady(each));
      if (items.length < 40 || waiting.length > 0)
        throw new Error(
          waiting.map(({ kind, metadata }) => `${kind} ${metadata.namespace ?? ''}/${metadata.name}`).join('\n'),
        );
    },
    { deadlineMs: 120_000 },
  );
}
