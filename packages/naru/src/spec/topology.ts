/**
 * The single definition of a cluster's processes and their flags, for both `naru up` and Compose. Pure: the same placement always
 * yields the same controlPlane.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import {
  formatNodeGroup,
  hostCidrOf,
  isAddon,
  NODE_GROUP_SEPARATOR,
  nodesOfGroups,
  nodeTopology,
  splitDualStack,
} from '@naru/api';
import { formatHostPort } from '@naru/component';
import {
  apiserverPolicyFlags,
  DEFAULT_STORAGE_CLASS,
  defaultControllers,
  hollowMaxPods,
  hollowNodeIps,
  LOOPBACK,
  nodeName,
  overflowPodCidr,
} from '@naru/embedded/cluster-defaults';
import { isDisabled } from './addons.ts';
import { specOf } from './cluster-spec.ts';
import { primaryOf, resolvConfOf } from './container-network.ts';
import { files } from './data-dir-layout.ts';
import { HOST_NAME, hostTargets } from './host-name.ts';
import { withDirectories } from './node-directories.ts';
import { containerNodeFlags, hostNodeSettings, nodeProcesses, type RuntimeSettings } from './node-processes.ts';
import { passedSettings } from './option-rows.ts';
import { hasEgress, type ClusterOptions, type EtcdOptions } from './options.ts';
import { blockOf, machinePlacement, sharedNodesAddress, type Placement } from './placement.ts';
import { ANY_ADDRESS, KUBE_PROXY_HEALTH_PORT, KUBELET_HEALTH_PORT, KUBELET_PORT, portOffsets } from './ports.ts';
import {
  configure,
  flagValue,
  overrideFlags,
  toArgs,
  withApiServers,
  type ProcessSpec,
  type Role,
} from './process-spec.ts';
import { allGroups, hasHollowNodes, HOLLOW_NODES, nodeCount, sharesProcess } from './shared-nodes.ts';
import type { StoreMember } from './store-members.ts';

interface StoreEndpoints {
  readonly etcd: EtcdOptions | undefined;
  /** The client URLs of the store on all machines, the local ones first. */
  readonly storeEndpoints: readonly string[];
  /** The members of the built-in store on this machine, on the others, and on all, the local ones first. */
  readonly members: readonly StoreMember[];
  readonly remoteMembers: readonly StoreMember[];
  readonly allMembers: readonly StoreMember[];
}

export interface ControlPlane extends Placement, StoreEndpoints {
  readonly processes: readonly ProcessSpec[];
}

export const nodeLabels = (i: number): readonly string[] =>
  Object.entries(nodeTopology(i)).map((label) => label.join('='));

/** Replaces the kubelet's defaults, which a developer's nearly full disk would meet. `diskThresholdArgs` adds to it. */
export const EVICTION_HARD = 'memory.available<100Mi';

/** Describes the cluster of `naru up`. */
export function describeCluster(options: ClusterOptions): ControlPlane {
  return describePlacement(machinePlacement(specOf(options)));
}

function storeEndpointsOf({ store }: Placement): StoreEndpoints {
  if (store.kind === 'etcd')
    return { etcd: store.etcd, storeEndpoints: store.etcd.servers, members: [], remoteMembers: [], allMembers: [] };
  const { members, remoteMembers } = store;
  const allMembers = [...members, ...remoteMembers];
  return {
    etcd: undefined,
    storeEndpoints: allMembers.map(({ clientUrl }) => clientUrl),
    members,
    remoteMembers,
    allMembers,
  };
}

/** Whether other machines can join the control plane. Compose has its own replicas instead. */
const maySpanMachines = ({ options, place }: Placement): boolean =>
  options.listen !== undefined && place.kind !== 'compose';

export function describePlacement(placement: Placement): ControlPlane {
  const base = { ...placement, ...storeEndpointsOf(placement) };
  const { options, nodes, members, hostProxy } = base;
  const hasNodes = nodeCount(options) > 0 || base.expectsJoinedNodes;
  const hasTraffic = hasNodes && nodes.kind !== 'hollow';
  return {
    ...base,
    processes: [
      ...members.map((member) => kvProcess(base, member)),
      ...Array.from({ length: options.apiservers }, (_, i) => apiserverProcess(base, i + 1)),
      controllerManagerProcess(base),
      schedulerProcess(base),
      ...(hasNodes ? [metricsServerProcess(base)] : []),
      ...(hasTraffic ? [clusterDnsProcess(base), ingressProcess(base)] : []),
      ...(hostProxy === undefined ? [] : [hostProxyProcess(base, hostProxy)]),
      ...base.nodeAddresses.flatMap((address, i) => localNodeProcesses(base, i + 1, address)),
      ...hollowNodesProcess(base),
    ]
      .filter(({ role }) => !isAddon(role) || !isDisabled(role, options))
      .map((spec) => (maySpanMachines(base) ? withApiServers(spec, options.dataDir) : spec))
      .map((spec) => (maySpanMachines(base) || base.place.kind === 'compose' ? spec : withoutRivals(spec, options)))
      .map((spec) => (options.compact === true ? inCompactProcess(spec) : spec))
      .map((spec) => configure(spec, passedSettings(options)))
      .map((spec) => configure(spec, options.extraConfig ?? [])),
  };
}

/**
 * On a single machine nobody competes for a Lease, so it is renewed rarely. The supervisor runs one process of each role, whose
 * successor therefore takes the Lease over at once, under the same identity. Durations of the user's own might contradict these.
 */
function withoutRivals(spec: ProcessSpec, { extraConfig = [], compact }: Placement['options']): ProcessSpec {
  const { role } = spec;
  const isElected = (role === 'controller-manager' || role === 'scheduler') && compact !== true;
  const isConfigured = extraConfig.some(
    (each) => each.startsWith(`${role}.leader-elect`) || each.startsWith(`${role}.config=`),
  );
  if (!isElected || isConfigured) return spec;
  const flags = {
    'leader-elect-identity': `naru_${role}`,
    'leader-elect-lease-duration': '60s',
    'leader-elect-renew-deadline': '40s',
    'leader-elect-retry-period': '15s',
  };
  return { ...spec, args: overrideFlags(spec.args, toArgs(flags)) };
}

/** A compact cluster has no replicas, so it needs no leader election and no frequent Raft heartbeats. */
const compactFlags: Partial<Record<Role, Readonly<Record<string, string>>>> = {
  kv: { 'heartbeat-interval': '250', 'election-timeout': '1250' },
  'controller-manager': { 'leader-elect': 'false' },
  scheduler: { 'leader-elect': 'false' },
};

/** Moves a component into the compact process, unless it needs another network namespace. */
function inCompactProcess(spec: ProcessSpec): ProcessSpec {
  if (spec.role === 'containerd' || spec.networkNamespace !== undefined) return spec;
  return { ...spec, compact: true, args: overrideFlags(spec.args, toArgs(compactFlags[spec.role] ?? {})) };
}

/** The value with which the API servers get a flag; undefined if it is unset or empty. */
export const apiserverFlag = ({ processes }: Pick<ControlPlane, 'processes'>, name: string): string | undefined =>
  flagValue(processes.find(({ role }) => role === 'apiserver')?.args ?? [], name) || undefined;

/** The TLS files with which the API servers and the CLI authenticate to the store. */
export function storeTlsFiles(pki: string, etcd: EtcdOptions | undefined): Omit<EtcdOptions, 'servers'> {
  const pair = join(pki, 'apiserver-etcd-client');
  return etcd ?? { ca: join(pki, 'etcd', 'ca.crt'), cert: `${pair}.crt`, key: `${pair}.key` };
}

const stateDir = ({ volume, options }: Placement, name: string): string => volume ?? join(options.dataDir, name);

const healthAddress = ({ bindAddresses, options }: Placement, offset: number): string =>
  `${bindAddresses.health}:${options.portBase + offset}`;

const servingFlags = (pki: string, name: string): Readonly<Record<string, string>> => ({
  'tls-cert-file': join(pki, `${name}.crt`),
  'tls-private-key-file': join(pki, `${name}.key`),
});

const imageAdviceFlag = ({ options }: Placement): Readonly<Record<string, string>> =>
  options.imageAdvice === undefined ? {} : { 'image-advice': options.imageAdvice };

function kvProcess(base: Placement & StoreEndpoints, member: StoreMember): ProcessSpec {
  const { name, clientUrl: client, metricsUrl } = member;
  const pki = join(base.pki, 'etcd');
  const flags = {
    name,
    'data-dir': stateDir(base, name),
    'listen-client-urls': member.listenClientUrl,
    'advertise-client-urls': member.advertiseClientUrl ?? client,
    'listen-peer-urls': member.listenPeerUrl,
    'initial-advertise-peer-urls': member.peerUrl,
    'initial-cluster': base.allMembers.map((each) => `${each.name}=${each.peerUrl}`).join(','),
    ...(metricsUrl === undefined ? {} : { 'listen-metrics-urls': metricsUrl }),
    // Latency between members on one host or LAN is negligible, so use a shorter timeout than the default for faster failover.
    'election-timeout': '600',
    'cert-file': join(pki, `${name}.crt`),
    'key-file': join(pki, `${name}.key`),
    'client-cert-auth': 'true',
    'trusted-ca-file': join(pki, 'ca.crt'),
    'peer-cert-file': join(pki, `${name}.crt`),
    'peer-key-file': join(pki, `${name}.key`),
    'peer-client-cert-auth': 'true',
    'peer-trusted-ca-file': join(pki, 'ca.crt'),
  };
  return { name, role: 'kv', package: 'kv-raft', args: toArgs(flags), healthUrl: memberHealthUrl(client) };
}

/** Ignores alarms: the cluster must be able to start, so that the user can delete objects or replace a member to clear them. */
const memberHealthUrl = (clientUrl: string): string => `${clientUrl}/health?exclude=NOSPACE&exclude=CORRUPT`;

/**
 * The --nodeport-addresses of a kube-proxy. `isForMachine` adds localhost and the --listen addresses.
 * @param own a dual-stack list
 */
function nodePortAddresses({ options }: Placement, own: string, isForMachine: boolean): string {
  const { listen, listenIpv6, ipFamily = 'ipv4' } = options;
  const ofMachine = [LOOPBACK, listen, ipFamily === 'ipv4' ? undefined : '::1', listenIpv6];
  const addresses = [...splitDualStack(own), ...(isForMachine ? ofMachine : [])].filter((each) => each !== undefined);
  return [...new Set(addresses)].map((each) => (each === ANY_ADDRESS ? `${each}/0` : hostCidrOf(each))).join(',');
}

/** The --reserved-ports of a kube-proxy on the control plane's host. */
function reservedPorts({ options: { portBase } }: Placement): string {
  const controlPlane = `${portBase}-${portBase + portOffsets.last}`;
  return [controlPlane, KUBELET_HEALTH_PORT, KUBELET_PORT, KUBE_PROXY_HEALTH_PORT].join(',');
}

function apiserverProcess(base: Placement & StoreEndpoints, i: number): ProcessSpec {
  const { pki, publishedNodePorts, apiserverMetricsPort: metricsPort } = base;
  const ownAddress = base.apiserverAddresses?.[i - 1];
  const advertiseAddress = ownAddress ?? base.advertiseAddress;
  const { ca, cert, key } = storeTlsFiles(pki, base.options.etcd);
  const flags = {
    'etcd-servers': base.storeEndpoints.join(','),
    ...(!maySpanMachines(base) || base.options.etcd !== undefined
      ? {}
      : { 'etcd-servers-file': join(base.options.dataDir, files.storeServers) }),
    ...(ca === undefined ? {} : { 'etcd-cafile': ca }),
    ...(cert === undefined || key === undefined ? {} : { 'etcd-certfile': cert, 'etcd-keyfile': key }),
    'bind-address': base.bindAddresses.apiserver.concat(ownAddress ?? []).join(','),
    ...(advertiseAddress === undefined ? {} : { 'advertise-address': advertiseAddress }),
    'secure-port': String(base.apiserverPort),
    ...(metricsPort === undefined ? {} : { 'metrics-bind-address': `${LOOPBACK}:${metricsPort + i - 1}` }),
    ...servingFlags(pki, 'apiserver'),
    'client-ca-file': join(pki, 'ca.crt'),
    'kubelet-certificate-authority': join(pki, 'ca.crt'),
    'kubelet-client-certificate': join(pki, 'apiserver-kubelet-client.crt'),
    'kubelet-client-key': join(pki, 'apiserver-kubelet-client.key'),
    // The front proxy settings, with which extension API servers authenticate the original user.
    'requestheader-client-ca-file': join(pki, 'front-proxy-ca.crt'),
    'requestheader-allowed-names': 'front-proxy-client',
    'requestheader-username-headers': 'X-Remote-User',
    'requestheader-uid-headers': 'X-Remote-Uid',
    'requestheader-group-headers': 'X-Remote-Group',
    'requestheader-extra-headers-prefix': 'X-Remote-Extra-',
    'proxy-client-cert-file': join(pki, 'front-proxy-client.crt'),
    'proxy-client-key-file': join(pki, 'front-proxy-client.key'),
    'service-account-key-file': join(pki, 'sa.pub'),
    'service-account-signing-key-file': join(pki, 'sa.key'),
    'service-cluster-ip-range': base.serviceCidr,
    ...(publishedNodePorts === undefined ? {} : { 'service-node-port-preferred-range': publishedNodePorts }),
    ...apiserverPolicyFlags,
    ...(base.nodes.kind === 'process' && imageAdviceFlag(base)),
  };
  return {
    name: `apiserver-${i}`,
    role: 'apiserver',
    package: 'apiserver',
    args: toArgs(flags),
    healthUrl: `${base.server}/readyz`,
  };
}

function controllerManagerProcess(base: Placement): ProcessSpec {
  const { dataDir, ipFamily = 'ipv4' } = base.options;
  const maskFlag = { ipv4: 'node-cidr-mask-size', dual: 'node-cidr-mask-size-ipv4', ipv6: undefined }[ipFamily];
  const health = healthAddress(base, portOffsets.controllerManager);
  const flags = {
    kubeconfig: join(dataDir, 'controller-manager.kubeconfig'),
    'allocate-node-cidrs': 'true',
    'cluster-cidr': base.podCidr,
    ...(maskFlag === undefined ? {} : { [maskFlag]: '24' }),
    ...(base.nodes.kind === 'hollow' &&
      ipFamily !== 'ipv6' && { 'overflow-cluster-cidr': overflowPodCidr(blockOf(base.options.portBase)) }),
    'load-balancer-cidr': isDisabled('load-balancer', base.options) ? '' : base.loadBalancerCidr,
    ...(base.options.loadBalancerPool === undefined ? {} : { 'load-balancer-pool': base.options.loadBalancerPool }),
    'local-storage-class': DEFAULT_STORAGE_CLASS,
    'create-local-storage-class': isDisabled('storage-class', base.options) ? 'never' : 'always',
    controllers: defaultControllers.join(','),
    'root-ca-file': join(base.pki, 'ca.crt'),
    'cluster-signing-cert-file': join(base.pki, 'ca.crt'),
    'cluster-signing-key-file': join(base.pki, 'ca.key'),
    'service-account-private-key-file': join(base.pki, 'sa.key'),
    'healthz-bind-address': health,
    ...(base.options.legacyTokens === true
      ? { 'feature-gates': 'LegacyServiceAccountTokenNoAutoGeneration=false' }
      : {}),
  };
  const name = 'controller-manager';
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/healthz` };
}

function schedulerProcess(base: Placement): ProcessSpec {
  const health = healthAddress(base, portOffsets.scheduler);
  const flags = { kubeconfig: join(base.options.dataDir, 'scheduler.kubeconfig'), 'healthz-bind-address': health };
  return {
    name: 'scheduler',
    role: 'scheduler',
    package: 'scheduler',
    args: toArgs(flags),
    healthUrl: `http://${health}/healthz`,
  };
}

/** The address on which cluster-dns itself listens. The port is unprivileged. */
function clusterDnsAddress({ bindAddresses, options }: Placement): {
  readonly host: string;
  readonly port: number;
} {
  return { host: bindAddresses.clusterDns, port: options.portBase + portOffsets.clusterDns };
}

/**
 * Other hosts can send to every address of this one, so cluster-dns must tell them from pods and from the host itself. It knows
 * the nodes by itself. With process nodes, it listens only on an address that is private already.
 */
function dnsClientFlags({ nodes, podCidr, bindAddresses }: Placement): Readonly<Record<string, string>> {
  if (nodes.kind === 'process') return {};
  const own = [LOOPBACK, ...bindAddresses.clusterDns.split(',')].map((each) => hostCidrOf(each));
  return { 'allowed-clients': [podCidr, ...own].join() };
}

function clusterDnsProcess(base: Placement): ProcessSpec {
  const { host, port } = clusterDnsAddress(base);
  const health = healthAddress(base, portOffsets.clusterDnsHealth);
  const name = 'cluster-dns';
  const hosts = hostTargets(base).map((target) => `${HOST_NAME}=${target}`);
  const flags = {
    kubeconfig: join(base.options.dataDir, 'cluster-dns.kubeconfig'),
    'bind-address': host,
    port: String(port),
    'reuse-port': 'true',
    ...dnsClientFlags(base),
    'cluster-ip': base.dnsServiceIp,
    hosts: hosts.join(),
    ...(hasEgress(base.options) ? { forward: '/etc/resolv.conf' } : {}),
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/readyz` };
}

function metricsServerProcess(base: Placement): ProcessSpec {
  const { dataDir, portBase } = base.options;
  const health = healthAddress(base, portOffsets.metricsServerHealth);
  const name = 'metrics-server';
  const flags = {
    kubeconfig: join(dataDir, 'metrics-server.kubeconfig'),
    'bind-address': base.bindAddresses.metricsServer,
    'secure-port': String(portBase + portOffsets.metricsServer),
    ...servingFlags(base.pki, name),
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/healthz` };
}

function ingressProcess(base: Placement): ProcessSpec {
  const { dataDir, portBase, listen, listenIpv6 } = base.options;
  const { ingressAddress, publishedIngressPorts: published } = base;
  const exposed = listen === ANY_ADDRESS || listen === LOOPBACK ? undefined : listen;
  const extra = [exposed, listenIpv6].filter((each) => each !== undefined);
  const at = (offset: number): string => `${base.bindAddresses.ingress}:${portBase + offset}`;
  const health = healthAddress(base, portOffsets.ingressHealth);
  const name = 'ingress';
  const flags = {
    kubeconfig: join(dataDir, 'ingress.kubeconfig'),
    'http-bind-address': at(portOffsets.ingressHttp),
    'https-bind-address': at(portOffsets.ingressHttps),
    ...servingFlags(base.pki, name),
    ...(extra.length === 0 ? {} : { 'extra-bind-addresses': extra.join() }),
    ...(published === undefined
      ? {}
      : { 'published-http-port': String(published.http), 'published-https-port': String(published.https) }),
    'publish-status-address': published === undefined ? (exposed ?? primaryOf(ingressAddress)) : LOOPBACK,
    'pod-network-address': ingressAddress,
    'reuse-port': 'true',
    'cluster-cidr': base.podCidr,
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/readyz` };
}

const kubeletHealthPort = ({ portable, portBase }: ClusterOptions, i: number): number =>
  portable === true ? portBase + portOffsets.kubeletHealth + i - 1 : KUBELET_HEALTH_PORT;

/** The settings that the runtime of node `i` adds to its processes. */
function runtimeSettings(base: Placement, i: number, address: string): RuntimeSettings {
  const { nodes, place, options } = base;
  // The first node's kube-proxy also serves the host's addresses, so that localhost:NODEPORT works.
  const onHost = {
    'nodeport-addresses': nodePortAddresses(base, address, i === 1),
    'reserved-ports': reservedPorts(base),
  };
  const kubeProxy = { ...onHost, 'network-policies': 'warn' };
  const hasDns = !isDisabled('cluster-dns', options);
  switch (nodes.kind) {
    case 'process': {
      const resolver = base.podResolver ?? (hasDns ? formatHostPort(clusterDnsAddress(base)) : base.dnsServiceIp);
      return { kubelet: { 'container-runtime': 'process', 'cluster-dns': resolver }, kubeProxy };
    }
    case 'hollow': {
      const kubelet = { 'container-runtime': 'hollow', 'max-pods': String(hollowMaxPods(nodeCount(options))) };
      if (options.portable !== true) return { kubelet, kubeProxy };
      // A kube-proxy would have to bind the Services' addresses.
      return {
        kubelet: { ...kubelet, port: '0' },
        kubeProxy: undefined,
        kubeletHealthPort: kubeletHealthPort(options, i),
      };
    }
    case 'host': {
      const own = hostNodeSettings(nodes.node);
      return {
        ...own,
        kubelet: { 'container-runtime': 'remote', ...own.kubelet },
        kubeProxy: { ...onHost, ...own.kubeProxy },
      };
    }
    case 'joined':
      return assert.fail('no such node starts with the cluster');
    default: {
      const node = nodes.network.nodes[i - 1] ?? assert.fail('the node is in the network');
      const containerd = withDirectories(node, i, options);
      const own = containerNodeFlags(containerd, { ...base, cni: options.cni }, { pulls: options.egress === true });
      const kubelet = {
        ...own.kubelet,
        'add-node-host-entry': 'true',
        'warn-shared-host-paths': String(options.nodes > 1),
        // Without egress, the host's resolvers are unreachable. A DNS server in a pod needs one that is never kube-dns.
        ...(options.egress === true && hasDns ? {} : { 'resolv-conf': resolvConfOf(nodes.network) }),
        ...(place.kind === 'rootless' && place.cgroups === 'none' ? { 'cgroup-driver': 'none' } : {}),
      };
      const proxy = { 'nodeport-addresses': nodePortAddresses(base, address, false), ...own.kubeProxy };
      return { kubelet, kubeProxy: proxy, containerd, networkNamespace: node.namespace, healthAddress: node.address };
    }
  }
}

function localNodeProcesses(base: Placement, i: number, address: string): readonly ProcessSpec[] {
  const { dataDir, machine } = base.options;
  const settings = runtimeSettings(base, i, address);
  const kubelet = {
    'root-dir': stateDir(base, nodeName(i)),
    'eviction-hard': EVICTION_HARD,
    // Overrides a --config file's directory, in which the nodes would delete each other's logs as orphans.
    ...(base.options.nodes > 1 ? { 'pod-logs-dir': '' } : {}),
    address: primaryOf(address),
    ...servingFlags(base.pki, `kubelet-${i}`),
    'client-ca-file': join(base.pki, 'ca.crt'),
    ...(base.nodes.kind !== 'hollow' && imageAdviceFlag(base)),
    ...settings.kubelet,
  };
  const [node, labels] = [machine?.name ?? nodeName(i), machine?.labels ?? nodeLabels(i)];
  return nodeProcesses({ ...settings, kubelet, node, suffix: `-${i}`, dataDir, address, labels });
}

/** The kubelet of the nodes that share a process, and of those that are created through the API. They have no kube-proxy. */
function hollowNodesProcess({ options, pki }: Placement): readonly ProcessSpec[] {
  if (!hasHollowNodes(options)) return [];
  const groups = sharesProcess(options) ? allGroups(options) : [{ count: 0 }];
  const names = nodesOfGroups(groups).map(({ name }) => name);
  const address = sharedNodesAddress(options);
  // In a portable cluster, separate kubelets may take all of their ports. A hollow cluster has no ingress.
  const port = options.portable === true ? options.portBase + portOffsets.ingressHealth : KUBELET_HEALTH_PORT;
  const health = `${address}:${port}`;
  const flags = {
    kubeconfig: join(options.dataDir, `${HOLLOW_NODES}.kubeconfig`),
    'container-runtime': 'hollow',
    'hollow-nodes': groups.map(formatNodeGroup).join(NODE_GROUP_SEPARATOR),
    'node-ip': hollowNodeIps(options.ipFamily, address),
    port: '0',
    'max-pods': String(hollowMaxPods(nodeCount(options))),
    'eviction-hard': EVICTION_HARD,
    ...servingFlags(pki, HOLLOW_NODES),
    'client-ca-file': join(pki, 'ca.crt'),
    'authentication-token-webhook': 'true',
    'authorization-mode': 'Webhook',
    'healthz-bind-address': health,
  };
  const role = 'kubelet';
  return [
    {
      name: HOLLOW_NODES,
      role,
      sharedNodes: names,
      package: role,
      args: toArgs(flags),
      healthUrl: `http://${health}/healthz`,
    },
  ];
}

/** A kube-proxy for the control plane's host, so that it can reach Services and pods and serve NodePorts like a node. */
function hostProxyProcess(base: Placement, proxy: NonNullable<Placement['hostProxy']>): ProcessSpec {
  const { address: hostAddress, ipv6Address, ownsFirewall } = proxy;
  const name = 'kube-proxy-host';
  const flags = {
    kubeconfig: join(base.options.dataDir, 'kube-proxy.kubeconfig'),
    'hostname-override': 'host',
    'node-ip': hostAddress,
    'nodeport-addresses': nodePortAddresses(base, [hostAddress, ipv6Address ?? []].flat().join(), true),
    'reserved-ports': reservedPorts(base),
    'healthz-bind-address': `${hostAddress}:${KUBE_PROXY_HEALTH_PORT}`,
    'route-pods': 'true',
    ...(ownsFirewall ? { 'proxy-mode': 'auto', 'cluster-cidr': base.podCidr } : {}),
    // This machine's nodes are not on the LAN, so it announces for them.
    ...(base.nodes.kind !== 'containerd' || base.options.listen === undefined
      ? {}
      : {
          'announce-load-balancers': 'true',
          'announce-for-nodes': base.nodes.network.nodes.map((each) => each.name).join(','),
        }),
  };
  const healthUrl = `http://${hostAddress}:${KUBE_PROXY_HEALTH_PORT}/livez`;
  return { name, role: 'kube-proxy', package: 'kube-proxy', args: toArgs(flags), healthUrl };
}
