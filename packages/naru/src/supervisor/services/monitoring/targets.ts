/** The scrape targets of a machine. Pure. */
import { metricsUrlOf, type ProcessSpec, type Role } from '../../../spec/process-spec.ts';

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
