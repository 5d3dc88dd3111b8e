/** The scrape targets of a machine. Pure. */
import { flagValue, type ProcessSpec, type Role } from '../../spec/process-spec.ts';

/** The `job` label of each role, as the usual dashboards and rules for Kubernetes and etcd expect it. */
const jobs = {
  kv: 'etcd',
  apiserver: 'apiserver',
  'controller-manager': 'kube-controller-manager',
  scheduler: 'kube-scheduler',
  'cluster-dns': 'cluster-dns',
  ingress: 'ingress',
  'metrics-server': 'metrics-server',
  kubelet: 'kubelet',
  'kube-proxy': 'kube-proxy',
  containerd: undefined,
} as const satisfies Record<Role, string | undefined>;

export const PROCESS_PATH = '/metrics/';

/** The URL at which the supervisor reads a process's metrics; undefined if it serves none of its own. */
export function metricsUrlOf({ role, args, healthUrl }: ProcessSpec): URL | undefined {
  if (jobs[role] === undefined) return undefined;
  // The health URL of an API server has the shared port.
  const base = role === 'apiserver' ? `http://${flagValue(args, 'metrics-bind-address') ?? ''}` : healthUrl;
  return URL.parse('/metrics', base) ?? undefined;
}

interface TargetGroup {
  readonly targets: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

/** The response to Prometheus' HTTP service discovery. `address` is the HOST:PORT at which it has reached the supervisor. */
export function targetGroups(processes: readonly ProcessSpec[], address: string): readonly TargetGroup[] {
  return processes.flatMap((spec) => {
    const { name, role, node } = spec;
    const job = jobs[role];
    if (job === undefined || metricsUrlOf(spec) === undefined) return [];
    const labels = {
      __scheme__: 'https',
      __metrics_path__: `${PROCESS_PATH}${name}`,
      job,
      instance: `${address}/${name}`,
      process: name,
      ...(node === undefined ? {} : { node }),
    };
    return [{ targets: [address], labels }];
  });
}
