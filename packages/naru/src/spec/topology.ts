/**
 * The single definition of a cluster's processes and their flags, for both `naru up` and Compose. Pure: the same placement always
 * yields the same topology.
 */
import { join } from 'node:path';
import { formatHostPort } from '@naru/component';
import {
  apiserverPolicyFlags,
  DEFAULT_STORAGE_CLASS,
  defaultControllers,
  hollowNodeCidrMaskSize,
  LOOPBACK,
  nodeName as defaultNodeName,
  nodeTopology,
} from '@naru/embedded/cluster-defaults';
import { resolvConfOf, type ContainerNode } from './container-network.ts';
import { files } from './data-dir-layout.ts';
import type { HostNode } from './host-node.ts';
import { cniConfigFile, containerdSocket, hostRuntimeKubeletFlags, pauseImageName } from './host-runtime.ts';
import type { ClusterOptions, EtcdOptions } from './options.ts';
import { ANY_ADDRESS, machinePlacement, portOffsets, type Placement, type StoreMember } from './placement.ts';

export type Role =
  | 'kv'
  | 'apiserver'
  | 'controller-manager'
  | 'scheduler'
  | 'cluster-dns'
  | 'ingress'
  | 'metrics-server'
  | 'containerd'
  | 'kubelet'
  | 'kube-proxy';
/** The specification of a supervised process. */
export interface ProcessSpec {
  readonly name: string;
  readonly role: Role;
  /** Name of the node that the process belongs to, for kubelets and kube-proxies. */
  readonly node?: string;
  /** The component's directory under packages/, or the name of a host program such as containerd. */
  readonly package: string;
  readonly args: readonly string[];
  /** The network namespace to run in. Default: the host's. */
  readonly networkNamespace?: string;
  /** Set if the component runs in the compact process. */
  readonly compact?: true;
  /**
   * The health check URL, which returns 200 when the process is healthy. HTTPS checks use the cluster's or the store's
   * certificates. `unix:PATH` checks only that the socket accepts connections.
   */
  readonly healthUrl: string;
}

export interface Topology extends Placement {
  /** The client URLs of the store on all machines, the local ones first. */
  readonly storeEndpoints: readonly string[];
  /** The members of the built-in store on all machines, the local ones first. */
  readonly allMembers: readonly StoreMember[];
  readonly etcd: EtcdOptions | undefined;
  readonly processes: readonly ProcessSpec[];
}

export const KUBELET_PORT = 10_250;
export const KUBE_PROXY_HEALTH_PORT = 10_256;
export const KUBELET_HEALTH_PORT = 10_248;

// Not a re-export, since the published declarations cannot import a workspace package.
export const nodeName: (i: number) => string = defaultNodeName;

export const nodeLabels = (i: number): string =>
  Object.entries(nodeTopology(i))
    .map((label) => label.join('='))
    .join(',');

/** Developer machines often have nearly full disks and remain usable, so only memory pressure evicts pods. */
export const EVICTION_HARD = 'memory.available<100Mi';

function nodeCidrMaskSize(options: ClusterOptions): number {
  return options.runtime === 'hollow' ? hollowNodeCidrMaskSize(options.nodes) : 24;
}

/** Describes the cluster of `naru up`. */
export function describeCluster(options: ClusterOptions): Topology {
  return describePlacement(machinePlacement(options));
}

export function describePlacement(base: Placement): Topology {
  const { options, members, hostProxy } = base;
  const hasNodes = options.nodes > 0 || base.expectsJoinedNodes;
  return {
    ...base,
    storeEndpoints: storeEndpointsOf(base),
    allMembers: allMembersOf(base),
    etcd: options.etcd,
    processes: [
      ...members.map((member) => kvProcess(base, member)),
      ...Array.from({ length: options.apiservers }, (_, i) => apiserverProcess(base, i + 1)),
      controllerManagerProcess(base, nodeCidrMaskSize(options)),
      schedulerProcess(base),
      ...(hasNodes ? [metricsServerProcess(base)] : []),
      // Hollow pods send and receive no traffic.
      ...(hasNodes && options.runtime !== 'hollow' ? [clusterDnsProcess(base), ingressProcess(base)] : []),
      ...(hostProxy === undefined ? [] : [hostProxyProcess(base, hostProxy)]),
      ...base.nodeAddresses.flatMap((address, i) => nodeProcesses(base, i + 1, address)),
    ]
      .map((spec) => (maySpanMachines(base) ? withApiServers(spec, options.dataDir) : spec))
      .map((spec) => (options.compact === true ? inCompactProcess(spec) : spec))
      .map((spec) => configure(spec, options.extraConfig ?? [])),
  };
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

const allMembersOf = ({ members, remoteMembers = [] }: Placement): readonly StoreMember[] => [
  ...members,
  ...remoteMembers,
];

/** Whether other machines can join the control plane. Compose, whose state is in volumes, has its own replicas instead. */
const maySpanMachines = ({ options, volume }: Placement): boolean =>
  options.listen !== undefined && volume === undefined;

/** Lets a client of the API fail over to the servers of other machines. */
export function withApiServers(spec: ProcessSpec, dataDir: string): ProcessSpec {
  if (flagValue(spec.args, 'kubeconfig') === undefined) return spec;
  return { ...spec, args: [...spec.args, `--api-servers-file=${join(dataDir, files.apiServers)}`] };
}

function storeEndpointsOf(base: Placement): readonly string[] {
  return base.options.etcd?.servers ?? allMembersOf(base).map(({ clientUrl }) => clientUrl);
}

/** The TLS files with which the API servers and the CLI authenticate to the store. */
export function storeTlsFiles(pki: string, etcd: EtcdOptions | undefined): Omit<EtcdOptions, 'servers'> {
  const pair = join(pki, 'apiserver-etcd-client');
  return etcd ?? { ca: join(pki, 'etcd', 'ca.crt'), cert: `${pair}.crt`, key: `${pair}.key` };
}

/** The value of a flag that is written as `--NAME=VALUE`. The last occurrence wins. */
export function flagValue(args: readonly string[], name: string): string | undefined {
  return args.findLast((each) => each.startsWith(`--${name}=`))?.slice(name.length + 3);
}

/** The roles that --extra-config accepts. */
export const configurable: readonly string[] = [
  'kv',
  'apiserver',
  'controller-manager',
  'scheduler',
  'cluster-dns',
  'ingress',
  'metrics-server',
  'kubelet',
  'kube-proxy',
] satisfies Role[];

/** Parses `ROLE.FLAG=VALUE`; undefined if the syntax or the role is invalid. */
export function parseExtraConfig(text: string): { readonly role: string; readonly flag: string } | undefined {
  const [, role = '', flag = ''] = /^([a-z-]+)\.([a-z][a-z0-9-]*)=/u.exec(text) ?? [];
  return configurable.includes(role) ? { role, flag } : undefined;
}

/** Applies the --extra-config flags for a process's role, overriding its defaults. */
export function configure(spec: ProcessSpec, extraConfig: readonly string[]): ProcessSpec {
  // Never reconfigure the host's kube-proxy: in another proxy mode it would change the host's firewall, including other programs'
  // rules.
  if (spec.role === 'kube-proxy' && spec.node === undefined) return spec;
  const chosen = extraConfig.filter((each) => parseExtraConfig(each)?.role === spec.role);
  if (chosen.length === 0) return spec;
  return {
    ...spec,
    args: overrideFlags(
      spec.args,
      chosen.map((each) => `--${each.slice(spec.role.length + 1)}`),
    ),
  };
}

/** Appends `--NAME=VALUE` flags and removes earlier ones with the same names, because repeating a list flag would extend it. */
export function overrideFlags(args: readonly string[], overrides: readonly string[]): readonly string[] {
  const nameOf = (arg: string): string | undefined => /^--([^=]+)=/u.exec(arg)?.[1];
  const names = new Set(overrides.map(nameOf));
  return [...args.filter((each) => !names.has(nameOf(each))), ...overrides];
}

const stateDir = ({ volume, options }: Placement, name: string): string => volume ?? join(options.dataDir, name);

const healthAddress = ({ bindAddresses, options }: Placement, offset: number): string =>
  `${bindAddresses.health}:${options.portBase + offset}`;

function kvProcess(base: Placement, member: StoreMember): ProcessSpec {
  const { name, clientUrl: client, metricsUrl } = member;
  const pki = join(base.pki, 'etcd');
  const flags = {
    name,
    'data-dir': stateDir(base, name),
    'listen-client-urls': member.listenClientUrl,
    'advertise-client-urls': member.advertiseClientUrl ?? client,
    'listen-peer-urls': member.listenPeerUrl,
    'initial-advertise-peer-urls': member.peerUrl,
    'initial-cluster': allMembersOf(base)
      .map((each) => `${each.name}=${each.peerUrl}`)
      .join(','),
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
export const memberHealthUrl = (clientUrl: string): string => `${clientUrl}/health?exclude=NOSPACE&exclude=CORRUPT`;

/** The --nodeport-addresses of a kube-proxy. `isForMachine` adds localhost and the --listen address to `ownAddress`. */
function nodePortAddresses({ options: { listen } }: Placement, ownAddress: string, isForMachine: boolean): string {
  const ranges = [`${ownAddress}/32`];
  if (isForMachine) ranges.push('127.0.0.1/32');
  if (isForMachine && listen !== undefined) ranges.push(listen === ANY_ADDRESS ? `${listen}/0` : `${listen}/32`);
  return [...new Set(ranges)].join(',');
}

/** The --reserved-ports of a kube-proxy on the control plane's host. */
function reservedPorts({ options: { portBase } }: Placement): string {
  const controlPlane = `${portBase}-${portBase + portOffsets.last}`;
  return [controlPlane, KUBELET_HEALTH_PORT, KUBELET_PORT, KUBE_PROXY_HEALTH_PORT].join(',');
}

function apiserverProcess(base: Placement, i: number): ProcessSpec {
  const { pki, advertiseAddress, publishedNodePorts, apiserverMetricsPort: metricsPort } = base;
  const { ca, cert, key } = storeTlsFiles(pki, base.options.etcd);
  const flags = {
    'etcd-servers': storeEndpointsOf(base).join(','),
    ...(!maySpanMachines(base) || base.options.etcd !== undefined
      ? {}
      : { 'etcd-servers-file': join(base.options.dataDir, files.storeServers) }),
    ...(ca === undefined ? {} : { 'etcd-cafile': ca }),
    ...(cert === undefined || key === undefined ? {} : { 'etcd-certfile': cert, 'etcd-keyfile': key }),
    'bind-address': base.bindAddresses.apiserver.join(','),
    ...(advertiseAddress === undefined ? {} : { 'advertise-address': advertiseAddress }),
    'secure-port': String(base.apiserverPort),
    ...(metricsPort === undefined ? {} : { 'metrics-bind-address': `${LOOPBACK}:${metricsPort + i - 1}` }),
    'tls-cert-file': join(pki, 'apiserver.crt'),
    'tls-private-key-file': join(pki, 'apiserver.key'),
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
  };
  return {
    name: `apiserver-${i}`,
    role: 'apiserver',
    package: 'apiserver',
    args: toArgs(flags),
    healthUrl: `${base.server}/readyz`,
  };
}

function controllerManagerProcess(base: Placement, maskSize: number): ProcessSpec {
  const { dataDir } = base.options;
  const health = healthAddress(base, portOffsets.controllerManager);
  const flags = {
    kubeconfig: join(dataDir, 'controller-manager.kubeconfig'),
    'allocate-node-cidrs': 'true',
    'cluster-cidr': base.podCidr,
    'node-cidr-mask-size': String(maskSize),
    'load-balancer-cidr': base.loadBalancerCidr,
    ...(base.options.loadBalancerPool === undefined ? {} : { 'load-balancer-pool': base.options.loadBalancerPool }),
    'local-storage-class': DEFAULT_STORAGE_CLASS,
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
export function clusterDnsAddress({ bindAddresses, options }: Placement): {
  readonly host: string;
  readonly port: number;
} {
  return { host: bindAddresses.clusterDns, port: options.portBase + portOffsets.clusterDns };
}

/** Whether cluster-dns resolves names outside the cluster. */
export const forwardsDns = ({ egress, runtime }: ClusterOptions): boolean => egress === true || runtime === 'remote';

function clusterDnsProcess(base: Placement): ProcessSpec {
  const { host, port } = clusterDnsAddress(base);
  const health = healthAddress(base, portOffsets.clusterDnsHealth);
  const name = 'cluster-dns';
  const flags = {
    kubeconfig: join(base.options.dataDir, 'cluster-dns.kubeconfig'),
    'bind-address': host,
    port: String(port),
    'reuse-port': 'true',
    'cluster-ip': base.dnsServiceIp,
    ...(forwardsDns(base.options) ? { forward: '/etc/resolv.conf' } : {}),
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
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/healthz` };
}

function ingressProcess(base: Placement): ProcessSpec {
  const { dataDir, portBase, listen } = base.options;
  const { ingressAddress, publishedIngressPorts: published } = base;
  const exposed = listen === ANY_ADDRESS || listen === LOOPBACK ? undefined : listen;
  const at = (offset: number): string => `${base.bindAddresses.ingress}:${portBase + offset}`;
  const health = healthAddress(base, portOffsets.ingressHealth);
  const name = 'ingress';
  const flags = {
    kubeconfig: join(dataDir, 'ingress.kubeconfig'),
    'http-bind-address': at(portOffsets.ingressHttp),
    'https-bind-address': at(portOffsets.ingressHttps),
    ...(exposed === undefined ? {} : { 'extra-bind-addresses': exposed }),
    ...(published === undefined
      ? {}
      : { 'published-http-port': String(published.http), 'published-https-port': String(published.https) }),
    'publish-status-address': published === undefined ? (exposed ?? ingressAddress) : LOOPBACK,
    'pod-network-address': ingressAddress,
    'reuse-port': 'true',
    'cluster-cidr': base.podCidr,
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/readyz` };
}

function nodeProcesses(base: Placement, i: number, address: string): ProcessSpec[] {
  const { dataDir, runtime, nodeCapacity, egress = false, machine } = base.options;
  const node = machine?.name ?? nodeName(i);
  const labels = machine?.labels.join(',') ?? nodeLabels(i);
  const container = base.containers?.nodes[i - 1];
  const inNode = container === undefined ? { node } : { node, networkNamespace: container.namespace };
  const ofContainers =
    container === undefined
      ? undefined
      : containerNodeFlags({ ...container, containerdDir: containerdDirOf(dataDir, i) }, base, { pulls: egress });
  const ofHost = base.hostNode && hostNodeFlags(base.hostNode);
  // The run directory of the node's own containerd, if it has one.
  const runFolder = runtime === 'containerd' ? (container ?? base.hostNode)?.runFolder : undefined;
  // The standard health ports reveal another kubelet or kube-proxy on this host, whose rules would conflict.
  const health = ofHost === undefined ? address : LOOPBACK;
  const kubelet = {
    kubeconfig: join(dataDir, `kubelet-${i}.kubeconfig`),
    'hostname-override': node,
    'node-ip': address,
    ...(labels === '' ? {} : { 'node-labels': labels }),
    'root-dir': stateDir(base, nodeName(i)),
    'eviction-hard': EVICTION_HARD,
    // Overrides a --config file's directory, in which the nodes would delete each other's logs as orphans.
    ...(base.options.nodes > 1 ? { 'pod-logs-dir': '' } : {}),
    ...(ofContainers === undefined
      ? {
          'container-runtime': ofHost === undefined ? runtime : 'remote',
          ...(runtime === 'process'
            ? { 'cluster-dns': base.podResolver ?? formatHostPort(clusterDnsAddress(base)) }
            : {}),
        }
      : ofContainers.kubelet),
    // Without egress, the host's resolvers are unreachable.
    ...(base.containers === undefined || egress ? {} : { 'resolv-conf': resolvConfOf(base.containers) }),
    address,
    port: String(KUBELET_PORT),
    'tls-cert-file': join(base.pki, `kubelet-${i}.crt`),
    'tls-private-key-file': join(base.pki, `kubelet-${i}.key`),
    'client-ca-file': join(base.pki, 'ca.crt'),
    'authentication-token-webhook': 'true',
    'authorization-mode': 'Webhook',
    'healthz-bind-address': `${health}:${KUBELET_HEALTH_PORT}`,
    ...(base.options.rootless?.cgroups === 'none' ? { 'cgroup-driver': 'none' } : {}),
    ...(runtime === 'hollow' ? { 'max-pods': '5000' } : {}),
    ...(nodeCapacity === undefined ? {} : { 'node-capacity': nodeCapacity }),
    ...ofHost?.kubelet,
  };
  const proxy = {
    kubeconfig: join(dataDir, 'kube-proxy.kubeconfig'),
    'hostname-override': node,
    'node-ip': address,
    // The first node's kube-proxy also serves the host's addresses, so that localhost:NODEPORT works.
    'nodeport-addresses': nodePortAddresses(base, address, i === 1 && container === undefined),
    'healthz-bind-address': `${health}:${KUBE_PROXY_HEALTH_PORT}`,
    ...(ofContainers?.kubeProxy ?? { 'network-policies': 'warn', 'reserved-ports': reservedPorts(base) }),
    ...ofHost?.kubeProxy,
  };
  return [
    ...(runFolder === undefined ? [] : [{ ...containerdProcess(base, i, runFolder), ...inNode }]),
    {
      name: `kubelet-${i}`,
      role: 'kubelet',
      ...inNode,
      package: 'kubelet',
      args: toArgs(kubelet),
      healthUrl: `http://${health}:${KUBELET_HEALTH_PORT}/healthz`,
    },
    {
      name: `kube-proxy-${i}`,
      role: 'kube-proxy',
      ...inNode,
      package: 'kube-proxy',
      args: toArgs(proxy),
      healthUrl: `http://${health}:${KUBE_PROXY_HEALTH_PORT}/livez`,
    },
  ];
}

/**
 * The kubelet and kube-proxy flags of a container node, local or joined. Without `pulls`, image garbage collection is disabled,
 * because deleted images could not be pulled again.
 */
export function containerNodeFlags(
  {
    runFolder,
    cgroup,
    bridge,
    containerdDir,
  }: Pick<ContainerNode, 'runFolder' | 'cgroup' | 'bridge'> & { readonly containerdDir: string },
  { dnsServiceIp, podCidr }: Pick<Topology, 'dnsServiceIp' | 'podCidr'>,
  { pulls }: { readonly pulls: boolean },
) {
  const policyState = { 'network-policy-state-file': join(runFolder, 'network-policy-state.json') };
  return {
    kubelet: {
      'container-runtime-endpoint': `unix://${containerdSocket(runFolder)}`,
      'cgroup-root': cgroup,
      'cni-config-file': cniConfigFile(containerdDir),
      'cluster-dns': dnsServiceIp,
      ...(pulls ? {} : { 'image-gc-high-threshold': '100' }),
      'keep-imported-images': 'true',
      // These are the flags' defaults. A file in the kubelet's --config has others.
      'cluster-domain': 'cluster.local',
      'fail-swap-on': 'false',
      'pod-infra-container-image': pauseImageName,
      ...policyState,
    },
    kubeProxy: {
      'route-pods': 'true',
      'proxy-mode': 'auto',
      'network-policies': 'enforce',
      'pod-bridge-interface': bridge,
      ...policyState,
      'cluster-cidr': podCidr,
    },
  };
}

/** The kubelet and kube-proxy flags of a node that is the host itself. It uses the host's network, so it can pull images. */
export function hostNodeFlags(node: HostNode) {
  const { network, hostRuntime } = node.options;
  const { kubelet, kubeProxy } = containerNodeFlags(node, network, { pulls: true });
  return {
    kubelet: { ...kubelet, ...(hostRuntime && hostRuntimeKubeletFlags(hostRuntime, node.runFolder)) },
    kubeProxy: { ...kubeProxy, 'announce-load-balancers': 'true' },
  };
}

function containerdProcess(base: Placement, i: number, runFolder: string): ProcessSpec {
  return {
    name: `containerd-${i}`,
    role: 'containerd',
    package: 'containerd',
    args: ['--config', join(containerdDirOf(base.options.dataDir, i), 'config.toml')],
    healthUrl: `unix:${containerdSocket(runFolder)}`,
  };
}

/** The directory in which a node's containerd stores images and containers. */
export const containerdDirOf = (dataDir: string, i: number): string => join(dataDir, `containerd-${i}`);

/** A kube-proxy for the control plane's host, so that it can reach Services and pods and serve NodePorts like a node. */
function hostProxyProcess(base: Placement, proxy: NonNullable<Placement['hostProxy']>): ProcessSpec {
  const { address: hostAddress, ownsFirewall } = proxy;
  const name = 'kube-proxy-host';
  const flags = {
    kubeconfig: join(base.options.dataDir, 'kube-proxy.kubeconfig'),
    'hostname-override': 'host',
    'node-ip': hostAddress,
    'nodeport-addresses': nodePortAddresses(base, hostAddress, true),
    'reserved-ports': reservedPorts(base),
    'healthz-bind-address': `${hostAddress}:${KUBE_PROXY_HEALTH_PORT}`,
    'route-pods': 'true',
    ...(ownsFirewall ? { 'proxy-mode': 'auto', 'cluster-cidr': base.podCidr } : {}),
    // This machine's nodes are not on the LAN, so it announces for them.
    ...(base.containers === undefined || base.options.listen === undefined
      ? {}
      : {
          'announce-load-balancers': 'true',
          'announce-for-nodes': base.containers.nodes.map((each) => each.name).join(','),
        }),
  };
  const healthUrl = `http://${hostAddress}:${KUBE_PROXY_HEALTH_PORT}/livez`;
  return { name, role: 'kube-proxy', package: 'kube-proxy', args: toArgs(flags), healthUrl };
}

export function toArgs(flags: Readonly<Record<string, string>>): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}
