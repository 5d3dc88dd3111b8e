import { Gauge, type Registry } from 'prom-client';
import { readySandbox, type RuntimePod } from '../plan/runtime-pod.ts';
import type { VolumeState } from '../volume/volume-metrics.ts';

interface NodeState {
  readonly nodeName: string;
  readonly pods: () => readonly RuntimePod[];
  readonly volumes: () => readonly VolumeState[];
}

/** Registers the gauges of the node's pods, containers and volumes. They never call the runtime, so it cannot delay a scrape. */
export function measureNode(registry: Registry, { nodeName, pods, volumes }: NodeState): void {
  const gauge = (name: string, help: string, labelNames: readonly string[], fill: (gauge: Gauge) => void): Gauge =>
    new Gauge({
      name,
      help,
      labelNames,
      registers: [registry],
      collect() {
        this.reset();
        fill(this);
      },
    });
  gauge('kubelet_node_name', 'Always 1, with the name of the node as a label.', ['node'], (name) =>
    name.set({ node: nodeName }, 1),
  );
  gauge('kubelet_running_pods', 'Pods whose sandbox is ready.', [], (count) =>
    count.set(pods().filter((pod) => readySandbox(pod) !== undefined).length),
  );
  gauge('kubelet_running_containers', 'Containers in the runtime, by state.', ['container_state'], (count) => {
    count.set({ container_state: 'running' }, 0);
    for (const { state } of pods().flatMap(({ containers }) => containers))
      count.inc({ container_state: state.replace('CONTAINER_', '').toLowerCase() });
  });
  gauge(
    'volume_manager_total_volumes',
    'Volumes that pods need, and those that are mounted.',
    ['plugin_name', 'state'],
    (count) => {
      for (const each of volumes()) count.inc({ ...each });
    },
  );
}
