/** The placement of the cluster in docker-compose.yml. */
import { LOOPBACK, nodeName, type IpFamilyMode } from '@naru/embedded/cluster-defaults';
import { describePlacement } from '../../machine/control-plane-processes.ts';
import type { Placement, ControlPlane } from '../../machine/machine.ts';
import { routedNetwork } from '../../nodes/image-nodes.ts';
import { withoutResources } from '../../nodes/node-host.ts';
import { processNodes } from '../../nodes/process/process-nodes.ts';
import { containerNetwork, inClusterFamilies, primaryOf } from '../../spec/container-network.ts';
import { DOCKER_HOST_NAME } from '../../spec/host-name.ts';
import { optionsOfVariables } from '../../spec/option-rows.ts';
import { defaultOptions } from '../../spec/options.ts';
import { ANY_ADDRESS, portOffsets } from '../../spec/ports.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { Place } from '../place.ts';

/** Whether the nodes run images (docker-compose.yml) or processes (docker-compose.processes.yml). */
export type ComposeNodes = 'images' | 'processes';

/** The service that publishes the cluster's ports. */
export const FRONT_SERVICE = 'naru';
/** The nodes defined in the Compose files. Users may add more. */
export const nodeNames = Array.from({ length: defaultOptions.nodes }, (_, i) => nodeName(i + 1));
export const publishedNodePorts = { first: 30_080, last: 30_089 } as const;
export const KV_METRICS_PORT = 2381;

/** Must not change: the Services and Nodes in existing volumes have addresses from this block. */
const LOOPBACK_BLOCK = 20;
const LOOPBACK_API_ADDRESS = `127.${LOOPBACK_BLOCK}.0.1`;

const IMAGE_ADVICE =
  'To run images, stop this cluster with `docker compose down`, remove the override for process nodes, set another COMPOSE_PROJECT_NAME in .env, and run: docker compose up';

const composePlace: Place = {
  isOnHostNetwork: false,
  isUnsupervised: true,
  hostTarget: DOCKER_HOST_NAME,
  publishedNodePorts: `${publishedNodePorts.first}-${publishedNodePorts.last}`,
  whyNoVolumeBackup: 'under Compose, only the nodes have their volumes',
};

interface ComposeSettings {
  readonly dataDir: string;
  readonly nodes: ComposeNodes;
  /** The calling container's address on the Compose network. The resulting flags are valid only for that container's process. */
  readonly address: string;
  /** The same in IPv6, if the cluster has it. */
  readonly ipv6Address?: string | undefined;
  readonly ipFamily?: IpFamilyMode | undefined;
  /** The container's environment, which names the published ports and the options. */
  readonly env?: NodeJS.ProcessEnv;
}

/**
 * With image nodes, each service has its own network namespace. After a restart the engine starts containers in any order, and
 * one that shares the namespace of a stopped container fails permanently. Process nodes must share one namespace, because their
 * pods have loopback addresses.
 */
function composePlacement({ dataDir, nodes, address, ipv6Address, ipFamily, env = {} }: ComposeSettings): Placement {
  const { portBase, kv } = defaultOptions;
  const apiserverPort = portBase + portOffsets.apiserver;
  const options = {
    ...optionsOfVariables(env),
    dataDir,
    portBase,
    kv,
    apiservers: 1,
    listen: ANY_ADDRESS,
  };
  const common = {
    pki: dataDir,
    apiserverPort,
    server: `https://${LOOPBACK}:${apiserverPort}`,
    componentServer: `https://${FRONT_SERVICE}:${apiserverPort}`,
    place: composePlace,
    etcd: undefined,
    remoteMembers: [],
    members: Array.from({ length: kv }, (_, i) => `kv-${i + 1}`).map((name) => ({
      name,
      clientUrl: `https://${name}:2379`,
      peerUrl: `https://${name}:2380`,
      listenClientUrl: `https://${ANY_ADDRESS}:2379`,
      listenPeerUrl: `https://${ANY_ADDRESS}:2380`,
      metricsUrl: `http://${LOOPBACK}:${KV_METRICS_PORT}`,
    })),
    recordDir: '/store',
    publishedIngressPorts: {
      http: Number(env['NARU_HTTP_PORT'] ?? portBase + portOffsets.ingressHttp),
      https: Number(env['NARU_HTTPS_PORT'] ?? portBase + portOffsets.ingressHttps),
    },
    volume: '/data',
  };
  const bindAddresses = { apiserver: [ANY_ADDRESS], ingress: ANY_ADDRESS, clusterDns: address, metricsServer: address };
  if (nodes === 'images') {
    const { network } = routedNetwork(containerNetwork({ portBase, nodes: 0, ipFamily }));
    const own = inClusterFamilies(network, [address, ipv6Address]) || address;
    const apiserver = [ANY_ADDRESS, ipv6Address ?? []].flat();
    return {
      ...common,
      ...network,
      options: { ...options, nodes: 0, ipFamily },
      // None starts with the control plane. Each node's container joins it as a worker.
      nodes: {
        pods: 'containers',
        network,
        settings: [],
        hasEgress: true,
        hostProxy: { address, ipv6Address, flags: { 'proxy-mode': 'auto', 'cluster-cidr': network.podCidr } },
        problems: [],
        notice: () => [],
        openHost: () => withoutResources('joined'),
      },
      expectsJoinedNodes: true,
      ingressAddress: own,
      bindAddresses: { ...bindAddresses, apiserver, clusterDns: primaryOf(own), health: ANY_ADDRESS },
      advertiseAddress: primaryOf(own),
    };
  }
  const ofProcesses = { ...options, nodes: nodeNames.length, imageAdvice: IMAGE_ADVICE };
  const local = processNodes(ofProcesses, { block: LOOPBACK_BLOCK, usesDnsService: true });
  return {
    ...common,
    ...local.network,
    options: ofProcesses,
    nodes: { ...local, hasEgress: true },
    expectsJoinedNodes: false,
    bindAddresses: { ...bindAddresses, health: LOOPBACK },
    advertiseAddress: LOOPBACK_API_ADDRESS,
  };
}

function serviceName({ name, role, node }: ProcessSpec): string {
  return role === 'kv' || node !== undefined ? name : role;
}

/**
 * The control plane of the Compose cluster. Processes are named after their services, and health URLs are reachable from the front
 * service.
 */
export function describeCompose(settings: ComposeSettings): ControlPlane {
  const controlPlane = describePlacement(composePlacement(settings));
  const processes = controlPlane.processes.map((spec) => {
    const name = serviceName(spec);
    const url = new URL(spec.healthUrl);
    if (url.hostname === ANY_ADDRESS || url.hostname === settings.address) url.hostname = name;
    return { ...spec, name, healthUrl: url.href };
  });
  return { ...controlPlane, processes };
}
