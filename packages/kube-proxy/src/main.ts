import { hostname } from 'node:os';
import { formatCidr, maskedCidr, parseCidr, parseIp, type Cidr } from '@naru/api';
import { followKubeconfig } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable, type Logger } from '@naru/component';
import type { parseConfig } from './config.ts';
import { parseNodePortAddresses } from './node-addresses.ts';
import { DEFAULT_PROXY_MODE, networkPolicyModes, proxyModes, removeModes, startProxy } from './server.ts';

const flags = {
  config: {
    type: 'string',
    description:
      'File with a KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1). It replaces all flags that say the same as one of its fields, but --hostname-override.',
  },
  kubeconfig: { type: 'string', description: 'Kubeconfig with the API server and the credentials.' },
  master: { type: 'string', description: "URL of the API server; overrides the kubeconfig's." },
  'hostname-override': { type: 'string', description: "The Node's name; default: the host's name." },
  'node-ip': { type: 'string', description: "The node's address; default: the InternalIPs of its Node object." },
  'bind-address': {
    type: 'string',
    default: '0.0.0.0',
    description: "The node's address, if it is not 0.0.0.0 or :: and --node-ip is not given.",
  },
  'nodeport-addresses': {
    type: 'list',
    default: ['primary'],
    description: "CIDRs: NodePorts are served on the machine's addresses in them; primary: on the node's own.",
  },
  'proxy-mode': {
    type: 'string',
    default: DEFAULT_PROXY_MODE,
    values: proxyModes,
    description:
      'How traffic is forwarded: by this process, or by the kernel (as root, with nft; iptables; or ipvsadm, ipset and iptables). auto probes the kernel and uses the first of nftables, iptables and userspace that works.',
  },
  'cluster-cidr': {
    type: 'list',
    description:
      "The pods' addresses, one CIDR for each address family: others get the node's address on their way to pods.",
  },
  'masquerade-all': {
    type: 'boolean',
    default: false,
    description: 'Give pods the address of the node, too, on their way to ClusterIPs.',
  },
  'iptables-masquerade-bit': {
    type: 'integer',
    default: 14,
    min: 0,
    max: 31,
    description: "The bit of a packet's mark that says so in the modes of the kernel.",
  },
  'ipvs-scheduler': {
    type: 'string',
    default: 'rr',
    description:
      'How IPVS chooses an endpoint: rr, wrr, lc, wlc, lblc, lblcr, sh, dh, sed, nq, mh, as the kernel has them.',
  },
  'ipvs-exclude-cidrs': {
    type: 'list',
    description: "CIDRs in which IPVS's virtual servers are somebody else's, and stay.",
  },
  'ipvs-strict-arp': {
    type: 'boolean',
    default: false,
    description: 'With IPVS, do not answer ARP requests for the addresses of Services.',
  },
  'ipvs-tcp-timeout': {
    type: 'duration',
    default: 0,
    min: 0,
    description: 'How long IPVS knows silent TCP connections; 0: as the kernel has it.',
  },
  'ipvs-tcpfin-timeout': {
    type: 'duration',
    default: 0,
    min: 0,
    description: 'The same after a FIN.',
  },
  'ipvs-udp-timeout': { type: 'duration', default: 0, min: 0, description: 'The same of UDP.' },
  cleanup: { type: 'boolean', default: false, description: 'Remove the rules of all modes, and exit.' },
  'route-pods': {
    type: 'boolean',
    default: false,
    description:
      "Route the other nodes' pod ranges by these nodes: for nodes on one network, without a network plugin that does.",
  },
  'network-policies': {
    type: 'string',
    default: 'ignore',
    values: networkPolicyModes,
    description:
      'ignore leaves NetworkPolicies to a network plugin; warn records an event that they are not enforced; enforce applies them with nft, or with --proxy-mode=auto warns if it cannot.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '0.0.0.0:10256',
    description: 'HOST:PORT of /healthz, /livez, /readyz and /metrics; empty: none.',
  },
} as const satisfies FlagTable;

function parseIP(flag: string, text: string | undefined): string | undefined {
  if (text === undefined || text === '') return undefined;
  if (parseIp(text) === undefined)
    throw new UsageError(`invalid argument ${JSON.stringify(text)} for "--${flag}" flag: must be an IP address`);
  return text;
}

function parseCIDR(flag: string, text: string): Cidr {
  const cidr = parseCidr(text);
  if (cidr === undefined)
    throw new UsageError(`invalid argument ${JSON.stringify(text)} for "--${flag}" flag: must be a CIDR`);
  return cidr;
}

function parseClusterCIDR(values: readonly string[]): { readonly IPv4?: string; readonly IPv6?: string } {
  const cidrs = values.map((text) => {
    const cidr = parseCIDR('cluster-cidr', text);
    return [cidr.family === 4 ? 'IPv4' : 'IPv6', formatCidr(maskedCidr(cidr))] as const;
  });
  if (new Set(cidrs.map(([family]) => family)).size < cidrs.length)
    throw new UsageError('--cluster-cidr: one CIDR for each address family');
  return Object.fromEntries(cidrs);
}

/** What the configuration file says in place of flags; nothing without one. */
async function configured(
  flags: { readonly config: string | undefined; readonly 'hostname-override': string | undefined },
  logger: Logger,
): Promise<Partial<ReturnType<typeof parseConfig>['values']>> {
  if (flags.config === undefined) return {};
  // Most have none, and need no parser for YAML.
  const { readConfig } = await import('./config.ts');
  const { values, ignored } = await readConfig(flags.config);
  if (ignored.length > 0) logger.warn({ fields: ignored }, 'fields of the configuration file have no meaning here');
  // As upstream has it: one file may serve all nodes.
  return { ...values, 'hostname-override': flags['hostname-override'] ?? values['hostname-override'] };
}

void runMain({
  name: 'kube-proxy',
  description: 'Makes the Services of the cluster reachable on this node.',
  flags,
  async start(given, { logger, signal }) {
    if (given.cleanup) {
      await removeModes();
      process.exit(0);
    }
    const values = { ...given, ...(await configured(given, logger)) };
    if (values.kubeconfig === undefined && values.master === undefined)
      throw new UsageError('required flag: --kubeconfig');
    const bindAddress = parseIP('bind-address', values['bind-address']);
    const ownAddress = bindAddress === '0.0.0.0' || bindAddress === '::' ? undefined : bindAddress;
    const nodeIP = parseIP('node-ip', values['node-ip']) ?? ownAddress;
    const nodePortAddresses = parseNodePortAddresses(values['nodeport-addresses']);
    const address = values['healthz-bind-address'];
    const healthz = address === '' ? undefined : parseHostPort('healthz-bind-address', address);
    const mode = {
      kind: proxyModes.find((each) => each === values['proxy-mode']) ?? DEFAULT_PROXY_MODE,
      clusterCIDR: parseClusterCIDR(values['cluster-cidr'] ?? []),
      masqueradeAll: values['masquerade-all'],
      masqueradeBit: values['iptables-masquerade-bit'],
      scheduler: values['ipvs-scheduler'],
      excludeCIDRs: (values['ipvs-exclude-cidrs'] ?? []).map((each) => parseCIDR('ipvs-exclude-cidrs', each)),
      strictARP: values['ipvs-strict-arp'],
      tcpTimeoutMs: values['ipvs-tcp-timeout'],
      tcpFinTimeoutMs: values['ipvs-tcpfin-timeout'],
      udpTimeoutMs: values['ipvs-udp-timeout'],
    };
    const loaded =
      values.kubeconfig === undefined
        ? undefined
        : await followKubeconfig(values.kubeconfig, { clock: systemClock, logger, signal });
    const api = { ...loaded, server: values.master ?? loaded?.server ?? '' };
    const nodeName = (values['hostname-override'] ?? hostname()).trim().toLowerCase();
    const options = {
      networkPolicies: networkPolicyModes.find((each) => each === values['network-policies']) ?? 'ignore',
      routesPods: values['route-pods'],
    };
    return await startProxy({ api, nodeName, nodeIP, nodePortAddresses, mode, healthz, logger, ...options }, signal);
  },
});
