import { hostname } from 'node:os';
import { dualStackProblem, familyOf, formatCidr, maskedCidr, splitDualStack, type Cidr } from '@naru/api';
import { apiAccessFromFlags, kubeconfigFlags } from '@naru/client';
import {
  featureGateFlags,
  invalidArgument,
  parseBindAddress,
  parseCidrFlag,
  parseIpFlag,
  UsageError,
  type Environment,
  type FlagTable,
  type FlagValues,
  type Logger,
} from '@naru/component';
import type { parseConfig } from './config.ts';
import { parseNodePortAddresses } from './node-addresses.ts';
import { checkedPort } from './plan/checked-values.ts';
import {
  DEFAULT_PROXY_MODE,
  DEFAULT_SYNC_PERIOD_MS,
  networkPolicyModes,
  proxyModes,
  type ProxyOptions,
} from './server.ts';

export const flags = {
  config: {
    type: 'string',
    description:
      'Path to a KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1). Flags that have an equivalent field are then ignored, except --hostname-override.',
  },
  ...kubeconfigFlags,
  'hostname-override': { type: 'string', description: 'Name of the Node; defaults to the hostname.' },
  'node-ip': {
    type: 'string',
    description: 'IP address of the node, at most one per IP family; defaults to the InternalIPs of its Node object.',
  },
  'bind-address': {
    type: 'string',
    default: '0.0.0.0',
    description: 'Used as the node IP if --node-ip is not set, unless it is 0.0.0.0 or ::.',
  },
  'nodeport-addresses': {
    type: 'list',
    description:
      'Serve NodePorts on the host addresses in these CIDRs; "primary" means the node IPs only. Defaults to all addresses in the iptables and ipvs modes, and to "primary" in the others.',
  },
  'reserved-ports': {
    type: 'list',
    description:
      "Ports or ranges (6440-6487) that load balancers on the node's addresses may not take, nor in userspace mode any Service on the host's addresses. The ports of the API server and of --healthz-bind-address are always reserved.",
  },
  'replaces-pid': {
    type: 'integer',
    min: 1,
    description:
      'In userspace mode, the process ID of the kube-proxy that this one replaces. Both serve its NodePorts until it exits.',
  },
  'proxy-mode': {
    type: 'string',
    default: DEFAULT_PROXY_MODE,
    values: proxyModes,
    description:
      'Proxy mode. userspace forwards traffic in this process. The kernel modes need root: nftables uses nft, iptables uses iptables, and ipvs uses ipvsadm, ipset and iptables. auto probes the kernel and uses the first of nftables, iptables and userspace that works.',
  },
  'cluster-cidr': {
    type: 'list',
    description:
      'Pod CIDRs, at most one per IP family. In the kernel modes, traffic to a ClusterIP from outside these ranges is masqueraded.',
  },
  'masquerade-all': {
    type: 'boolean',
    default: false,
    description: 'In the kernel modes, masquerade (SNAT) all traffic to ClusterIPs, including traffic from pods.',
  },
  'iptables-masquerade-bit': {
    type: 'integer',
    default: 14,
    min: 0,
    max: 31,
    description: 'Bit of the fwmark that marks packets for masquerading, in all kernel modes.',
  },
  'iptables-localhost-nodeports': {
    type: 'boolean',
    default: true,
    description:
      'In iptables mode, serve NodePorts on the IPv4 loopback addresses that --nodeport-addresses includes. This sets the sysctl route_localnet.',
  },
  'iptables-sync-period': {
    type: 'duration',
    default: DEFAULT_SYNC_PERIOD_MS,
    min: 1,
    description: 'In the iptables and nftables modes, the interval at which flushed rules are restored.',
  },
  'ipvs-sync-period': {
    type: 'duration',
    default: DEFAULT_SYNC_PERIOD_MS,
    min: 1,
    description: 'In ipvs mode, the interval between full syncs.',
  },
  'ipvs-scheduler': {
    type: 'string',
    default: 'rr',
    description: 'IPVS scheduler: rr, wrr, lc, wlc, lblc, lblcr, sh, dh, sed, nq or mh. The kernel must support it.',
  },
  'ipvs-exclude-cidrs': {
    type: 'list',
    description: 'CIDRs whose IPVS virtual servers kube-proxy must not remove.',
  },
  'ipvs-strict-arp': {
    type: 'boolean',
    default: false,
    description: 'In ipvs mode, do not answer ARP requests for Service IPs.',
  },
  'ipvs-tcp-timeout': {
    type: 'duration',
    default: 0,
    min: 0,
    description: 'Timeout for idle IPVS TCP connections; 0 keeps the current kernel setting.',
  },
  'ipvs-tcpfin-timeout': {
    type: 'duration',
    default: 0,
    min: 0,
    description: 'Timeout for IPVS TCP connections after a FIN; 0 keeps the current kernel setting.',
  },
  'ipvs-udp-timeout': {
    type: 'duration',
    default: 0,
    min: 0,
    description: 'Timeout for IPVS UDP flows; 0 keeps the current kernel setting.',
  },
  cleanup: {
    type: 'boolean',
    default: false,
    description: 'Remove the nftables, iptables, IPVS and NetworkPolicy rules and the announced addresses, then exit.',
  },
  'route-pods': {
    type: 'boolean',
    default: false,
    description:
      "Add a route to each other node's pod CIDR via that node. For nodes on one network whose CNI plugin does not route between nodes.",
  },
  'announce-load-balancers': {
    type: 'boolean',
    default: false,
    description:
      "Take part in announcing the addresses of the controller manager's --load-balancer-pool on this host's network. SIGINT releases them; SIGTERM keeps them for the next process. With its --load-balancer-on-nodes, serve load balancers on the node's addresses.",
  },
  'announce-for-nodes': {
    type: 'list',
    description:
      'With --announce-load-balancers on a machine that is not a Node: the nodes on it, whose labels and endpoints decide what it announces. May be empty.',
  },
  'network-policies': {
    type: 'string',
    default: 'ignore',
    values: networkPolicyModes,
    description:
      'How to handle NetworkPolicies: ignore leaves them to the CNI plugin; warn records an event that they are not enforced; enforce applies them with nftables (with --proxy-mode=auto, it falls back to warn if nftables is unavailable).',
  },
  'network-policy-state-file': {
    type: 'string',
    description:
      'File in which to list the pods that the NetworkPolicy rules cover. A kubelet with the same flag waits for it before it starts a pod.',
  },
  'pod-bridge-interface': {
    type: 'string',
    description:
      "The bridge to which the node's pods attach. While NetworkPolicies are enforced, addresses on it that belong to no pod, such as IPv6 link-local ones, are denied.",
  },
  'healthz-bind-address': {
    type: 'string',
    default: '0.0.0.0:10256',
    description: 'HOST:PORT on which to serve /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
  'metrics-bind-address': {
    type: 'string',
    default: '',
    description: 'HOST:PORT on which to serve /metrics and /proxyMode, usually 127.0.0.1:10249; empty disables it.',
  },
  ...featureGateFlags,
} as const satisfies FlagTable;

function parseInterface(flag: string, text: string | undefined): string | undefined {
  if (text === undefined || text === '') return undefined;
  if (!/^[\w.-]{1,15}$/u.test(text)) throw invalidArgument(flag, text, 'must be the name of a network interface');
  return text;
}

function parseClusterCIDR(values: readonly string[]): { readonly IPv4?: string; readonly IPv6?: string } {
  const problem = dualStackProblem(values, 'CIDR');
  if (problem !== undefined) throw invalidArgument('cluster-cidr', values.join(), problem);
  return Object.fromEntries(
    values.map((text) => [familyOf(text), formatCidr(maskedCidr(parseCidrFlag('cluster-cidr', text)))]),
  );
}

function parsePorts(text: string): readonly number[] {
  const [, from, to = from] = /^(\d+)(?:-(\d+))?$/u.exec(text) ?? [];
  const [first, last] = [checkedPort(Number(from)), checkedPort(Number(to))];
  if (first === undefined || last === undefined || last < first)
    throw invalidArgument('reserved-ports', text, 'must be a port or a range of ports');
  return Array.from({ length: last - first + 1 }, (_, i) => first + i);
}

const parseExcluded = (values: readonly string[] = []): readonly Cidr[] =>
  values.map((each) => parseCidrFlag('ipvs-exclude-cidrs', each));

/** `--ipvs-exclude-cidrs`, or its equivalent in the configuration file. @throws UsageError */
export async function excludedCIDRs(given: FlagValues<typeof flags>, logger: Logger): Promise<readonly Cidr[]> {
  return parseExcluded({ ...given, ...(await configured(given, logger)) }['ipvs-exclude-cidrs']);
}

/** The flag values that the configuration file overrides; empty without `--config`. */
async function configured(
  given: FlagValues<typeof flags>,
  logger: Logger,
): Promise<Partial<ReturnType<typeof parseConfig>['values']>> {
  if (given.config === undefined) return {};
  // Loaded lazily, because most processes have no configuration file and need no YAML parser.
  const { readConfig } = await import('./config.ts');
  const { values, ignored } = await readConfig(given.config);
  if (ignored.length > 0) logger.warn({ fields: ignored }, 'ignoring unsupported fields in the configuration file');
  // As upstream, the flag wins here, so that all nodes can share one file.
  return { ...values, 'hostname-override': given['hostname-override'] ?? values['hostname-override'] };
}

/** Validates the flags and reads the files that they name. @throws UsageError */
export async function toOptions(given: FlagValues<typeof flags>, environment: Environment): Promise<ProxyOptions> {
  const values = { ...given, ...(await configured(given, environment.logger)) };
  const bindAddress = values['bind-address'] ? parseIpFlag('bind-address', values['bind-address']) : undefined;
  const ownAddress = bindAddress === '0.0.0.0' || bindAddress === '::' ? undefined : bindAddress;
  const nodeIPs = splitDualStack(values['node-ip']);
  const problem = dualStackProblem(nodeIPs, 'IP address');
  if (problem !== undefined) throw invalidArgument('node-ip', nodeIPs.join(), problem);
  const nodePortAddresses = values['nodeport-addresses'] ?? [];
  const forNodes = values['announce-for-nodes']?.filter((each) => each !== '');
  if (forNodes !== undefined && !values['announce-load-balancers'])
    throw new UsageError('--announce-for-nodes requires --announce-load-balancers');
  return {
    nodeName: (values['hostname-override'] ?? hostname()).trim().toLowerCase(),
    nodeIP: nodeIPs[0] ?? ownAddress,
    secondaryNodeIP: nodeIPs[1],
    nodePortAddresses: nodePortAddresses.length === 0 ? undefined : parseNodePortAddresses(nodePortAddresses),
    reservedPorts: (values['reserved-ports'] ?? []).flatMap(parsePorts),
    replacesPid: values['replaces-pid'],
    syncPeriodMs: values[values['proxy-mode'] === 'ipvs' ? 'ipvs-sync-period' : 'iptables-sync-period'],
    healthz: parseBindAddress(values, 'healthz-bind-address'),
    metrics: parseBindAddress(values, 'metrics-bind-address'),
    mode: {
      kind: proxyModes.find((each) => each === values['proxy-mode']) ?? DEFAULT_PROXY_MODE,
      clusterCIDR: parseClusterCIDR(values['cluster-cidr'] ?? []),
      masqueradeAll: values['masquerade-all'],
      masqueradeBit: values['iptables-masquerade-bit'],
      localhostNodePorts: values['iptables-localhost-nodeports'],
      scheduler: values['ipvs-scheduler'],
      excludeCIDRs: parseExcluded(values['ipvs-exclude-cidrs']),
      strictARP: values['ipvs-strict-arp'],
      tcpTimeoutMs: values['ipvs-tcp-timeout'],
      tcpFinTimeoutMs: values['ipvs-tcpfin-timeout'],
      udpTimeoutMs: values['ipvs-udp-timeout'],
    },
    networkPolicies: networkPolicyModes.find((each) => each === values['network-policies']) ?? 'ignore',
    networkPolicyStateFile: values['network-policy-state-file'] || undefined,
    podBridge: parseInterface('pod-bridge-interface', values['pod-bridge-interface']),
    routesPods: values['route-pods'],
    announce: values['announce-load-balancers'] ? { forNodes } : undefined,
    api: await apiAccessFromFlags(values, environment),
  };
}
