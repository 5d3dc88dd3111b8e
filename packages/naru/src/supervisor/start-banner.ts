/** The lines that `naru up` prints when the cluster is ready, whatever its runtime. */
import { join } from 'node:path';
import { allowPortCommand, lowestBindablePort } from '@naru/node';
import { root } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { isNotifying } from '../host/systemd/notify.ts';
import type { ClusterSpec, Place } from '../spec/cluster-spec.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { HostNode } from '../spec/host-node.ts';
import { builtInImagesOf, loadCommandOf } from '../spec/host-runtime.ts';
import { DNS_PORT } from '../spec/ports.ts';
import { sharesProcess } from '../spec/shared-nodes.ts';
import type { ControlPlane } from '../spec/topology.ts';
import { describeDegraded, storeCommands } from '../store/store-advice.ts';
import { dashboardLine } from './services/dashboard/host-dashboard.ts';
import type { ClusterStatus } from './supervisor.ts';

interface ReadyCluster {
  readonly dataDir: string;
  readonly server: string;
  /** How long the start took. */
  readonly seconds: number | undefined;
  /** A naru command to try. */
  readonly last: string;
}

export function exampleCommands({ dataDir, server, seconds, last }: ReadyCluster): readonly string[] {
  const pem = pathWord(join(dataDir, files.adminPem));
  const kubeconfig = join(dataDir, files.adminKubeconfig);
  return [
    `ready in ${seconds?.toFixed(1)} s. In another terminal:`,
    '',
    // Windows' own curl refuses a PEM client certificate.
    ...(process.platform === 'win32'
      ? [`  $env:KUBECONFIG = '${kubeconfig.replaceAll("'", "''")}'`, '  kubectl get nodes']
      : [`  curl --cacert ${pem} --cert ${pem} ${server}/api/v1/nodes`, `  export KUBECONFIG=${pathWord(kubeconfig)}`]),
    `  kubectl apply -f ${pathWord(join(root, 'examples', 'hello.yaml'))}`,
    `  ${last}`,
    '',
  ];
}

export function backgroundLines(context: CommandContext): readonly string[] {
  return [
    'The cluster is running in the background.',
    `  To watch the store: ${commandLine('watch', context)}`,
    `  To stop the cluster: ${commandLine('down', context)}`,
  ];
}

export function networkPluginNotice({ options, podCidr }: ControlPlane): readonly string[] {
  if (options.cni !== 'none') return [];
  return [`Nodes are NotReady until a network plugin is installed. Its pod CIDR must be ${podCidr}.`];
}

/** DNS has the lowest port among the built-in Services. */
function lowPortNotice(lowestPort: number): readonly string[] {
  if (lowestPort <= DNS_PORT) return [];
  return [
    '',
    `Service ports below ${lowestPort} refuse connections, because binding them requires root. Higher ports, NodePorts and Ingresses work;`,
    'pods reach the API at $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT and DNS at $NARU_DNS.',
    `To allow low ports for all users of this host: ${allowPortCommand(DNS_PORT)}`,
  ];
}

/** Undefined if the node has a containerd of its own. */
export function hostRuntimeNotice({
  options: { hostRuntime: runtime },
  runFolder,
}: HostNode): readonly string[] | undefined {
  if (runtime === undefined) return undefined;
  const command = runtime.name === 'containerd' ? undefined : loadCommandOf(runtime, builtInImagesOf(runFolder));
  return [
    `Runtime: the host's ${runtime.name}, at ${runtime.socket}.`,
    ...(command === undefined ? [] : [`The examples need the image naru.dev/hello. To load it: ${command}`]),
  ];
}

function rootlessNotice(place: Place): readonly string[] {
  if (place.kind !== 'rootless') return [];
  const network =
    'Without root, this host reaches pods only through the ingress and NodePorts on localhost, or kubectl port-forward.';
  if (place.cgroups !== 'none') return [network];
  return [
    network,
    'CPU and memory limits are not enforced, and pod usage is not measured; `naru doctor` shows the remedy.',
  ];
}

/** From this many hollow nodes on, their processes take more memory than the control plane. */
const MANY_NODES = 10;

/**
 * The lines that name the runtime and its limits on this machine.
 * @param host the lowest port that the cluster may bind
 */
export function runtimeNotice(
  { nodes, place, options }: ClusterSpec,
  host: { readonly lowestPort: number },
): readonly string[] {
  const forImages = options.imageAdvice === undefined ? [] : [options.imageAdvice];
  const pulls = 'Runtime: containerd. Nodes pull images from registries.';
  switch (nodes.kind) {
    case 'hollow':
      return [
        'Runtime: hollow. Pods are reported as Running, but nothing is executed.',
        ...forImages,
        ...(options.nodes >= MANY_NODES && options.portable !== true && !sharesProcess(options)
          ? [`Each node has two processes. With --nodes 0 --node-group count=${options.nodes}, all share one.`]
          : []),
      ];
    case 'process':
      return [
        'Runtime: process. Pods run as host processes, without isolation; images such as nginx do not run.',
        ...(options.hostImages === undefined
          ? []
          : [`The commands of these images run on this host (--host-images): ${options.hostImages}`]),
        ...forImages,
        ...lowPortNotice(host.lowestPort),
      ];
    case 'host':
      return hostRuntimeNotice(nodes.node) ?? [pulls];
    default: {
      const imports =
        'Runtime: containerd. Import images with `naru load`, or restart with --egress to pull from registries.';
      return [options.egress === true ? pulls : imports, ...rootlessNotice(place)];
    }
  }
}

/** @param whenReady replaces the example commands */
export function printReady(
  controlPlane: ControlPlane,
  status: ClusterStatus,
  whenReady: string | undefined,
  context: CommandContext,
): void {
  const { dataDir, print } = context;
  const { members, allMembers, server } = controlPlane;
  const missing = status.processes.filter(({ role, state }) => role === 'kv' && state !== 'running');
  const names = missing.map(({ name }) => name);
  const slow = missing.filter(({ state, exit }) => state === 'starting' && exit === undefined).map(({ name }) => name);
  if (names.length > 0) print(describeDegraded(names, allMembers.length, storeCommands(controlPlane, context), slow));
  for (const line of networkPluginNotice(controlPlane)) print(line);
  // Keep the dashboard's token out of the journal, which other users may be able to read.
  if (status.dashboardUrl !== undefined && !isNotifying(context.env)) print(dashboardLine(status.dashboardUrl));
  if (whenReady !== undefined) return print(whenReady.trimEnd());
  if (isNotifying(context.env)) return print(`ready in ${status.readySeconds?.toFixed(1)} s`);
  const mayKillLeader =
    members.length > 0 && members.length === allMembers.length && controlPlane.options.compact !== true;
  const last = commandLine(mayKillLeader ? 'kill kv-leader' : 'status', context);
  const notice = runtimeNotice(controlPlane, { lowestPort: lowestBindablePort() });
  for (const line of [...exampleCommands({ dataDir, server, seconds: status.readySeconds, last }), ...notice, ''])
    print(line);
}
