import { allowPortCommand } from '@naru/node';
import { describeHostNode } from '../spec/host-node.ts';
import { hostRuntimeNotice } from '../spec/host-runtime.ts';
import type { ClusterOptions } from '../spec/options.ts';

/** The port of kube-dns, the lowest among the built-in Services. */
export const DNS_PORT = 53;

interface Machine {
  /** The lowest port that the cluster's processes may bind. */
  readonly lowestPort: number;
  /** The command that starts a cluster whose nodes run images. */
  readonly imageCommand: string;
}

/** The lines of the start banner that name the runtime and its limits on this machine. */
export function runtimeNotice(
  {
    runtime,
    egress,
    rootless,
    hostRuntime,
    machine,
    portBase = 0,
  }: Pick<ClusterOptions, 'runtime'> & Partial<ClusterOptions>,
  { lowestPort, imageCommand }: Machine,
): readonly string[] {
  const forImages = `To run images, stop this cluster and run: ${imageCommand}`;
  switch (runtime) {
    case 'containerd':
      return [
        egress === true || machine !== undefined
          ? 'Runtime: containerd. Nodes pull images from registries.'
          : 'Runtime: containerd. Import images with `naru load`, or restart with --egress to pull from registries.',
        ...rootlessNotice(rootless),
      ];
    case 'remote':
      return hostRuntime === undefined
        ? []
        : hostRuntimeNotice(hostRuntime, describeHostNode({ dataDir: '', portBase, machine }).runFolder);
    case 'hollow':
      return ['Runtime: hollow. Pods are reported as Running, but nothing is executed.', forImages];
    case 'process':
      return [
        'Runtime: process. Pods run as host processes, without isolation; images such as nginx do not run.',
        forImages,
        ...lowPortNotice(lowestPort),
      ];
    default:
      return runtime satisfies never;
  }
}

function rootlessNotice(rootless: ClusterOptions['rootless']): readonly string[] {
  if (rootless === undefined) return [];
  const network =
    'Without root, this host reaches pods only through the ingress and NodePorts on localhost, or kubectl port-forward.';
  if (rootless.cgroups !== 'none') return [network];
  return [
    network,
    'CPU and memory limits are not enforced, and pod usage is not measured; `naru doctor` shows the remedy.',
  ];
}

function lowPortNotice(lowestPort: number): readonly string[] {
  if (lowestPort <= DNS_PORT) return [];
  return [
    '',
    `Service ports below ${lowestPort} refuse connections, because binding them requires root. Higher ports, NodePorts and Ingresses work;`,
    'pods reach the API at $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT and DNS at $NARU_DNS.',
    `To allow low ports for all users of this host: ${allowPortCommand(DNS_PORT)}`,
  ];
}
