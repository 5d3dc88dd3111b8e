/**
 * The single definition of a cluster's processes and their flags, for both `naru up` and Compose. Pure: the same placement always
 * yields the same topology.
 */
import { join } from 'node:path';
import { formatHostPort } from '@naru/component';
import type { LauncherSettings } from './docker/launcher-settings.ts';
import type { HostNode } from './host-runtime/host-node.ts';
import { hostRuntimeKubeletFlags, type HostRuntime } from './host-runtime/host-runtime.ts';
import { resolvConfOf, type ContainerNode } from './machine/container-network.ts';
import { cniConfigFile, containerdSocket } from './machine/containerd-config.ts';
import { pauseImageName } from './machine/built-in-images.ts';
import {
  ANY_ADDRESS,
  LOOPBACK,
  machinePlacement,
  POD_CIDR_BITS,
  portOffsets,
  type Placement,
  type StoreMember,
} from './placement.ts';
import type { RegistryOptions } from './registries/registry-hosts.ts';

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
export const containerRuntimes = ['process', 'hollow', 'containerd', 'remote'] as const;
type ContainerRuntime = (typeof containerRuntimes)[number];

/** An external etcd, which naru does not manage. The paths of the TLS files are absolute. */
export interface EtcdOptions {
  readonly servers: readonly string[];
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

export interface ClusterOptions {
  /** An absolute path. Holds certificates, kubeconfigs, logs, the store's data and the nodes' state. */
  readonly dataDir: string;
  readonly portBase: number;
  /** The number of store members, 1 to 9. */
  readonly kv: number;
  /** An external etcd to use instead of the built-in store. */
  readonly etcd?: EtcdOptions | undefined;
  /** The number of API servers. They share one port. */
  readonly apiservers: number;
  readonly nodes: number;
  readonly runtime: ContainerRuntime;
  /** An additional host address on which the API, the ingress and NodePorts are served; 0.0.0.0 for all addresses. */
  readonly listen?: string | undefined;
  /** Whether hosts on the network of the `listen` address may join as nodes. */
  readonly joinable?: boolean | undefined;
  /** Whether container nodes can reach external networks through NAT. */
  readonly egress?: boolean | undefined;
  readonly registries?: RegistryOptions | undefined;
  /**
   * Set if container nodes run without root, in a user namespace. `cgroups` is decided at each start: a new scope of the user's
   * systemd instance, the current cgroup, or none, and so no resource limits.
   */
  readonly rootless?: { readonly cgroups: 'systemd' | 'current' | 'none' } | undefined;
  /** Set if `runtime` is `remote`. */
  readonly hostRuntime?: HostRuntime | undefined;
  /** The capacity that each Node reports, in the format of the kubelet's --node-capacity. */
  readonly nodeCapacity?: string | undefined;
  /** Whether ServiceAccounts get Secrets with tokens, as before Kubernetes 1.24. */
  readonly legacyTokens?: boolean | undefined;
  /** The validity period of all certificates except the CAs. Default: a year. */
  readonly certificateValidityMs?: number | undefined;
  /** Flags that add to or override the components' defaults, as `ROLE.FLAG=VALUE`. */
  readonly extraConfig?: readonly string[] | undefined;
  /** Set in the container of `naru up --runtime docker`, at each start. */
  readonly launcher?: LauncherSettings | undefined;
}

export const defaultOptions = { portBase: 6440, kv: 3, apiservers: 2, nodes: 2, runtime: 'process' } as const;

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
  /**
   * The health check URL, which returns 200 when the process is healthy. HTTPS checks use the cluster's or the store's
   * certificates. `unix:PATH` checks only that the socket accepts connections.
   */
  readonly healthUrl: string;
}

export interface Topology extends Placement {
  readonly storeEndpoints: readonly string[];
  readonly etcd: EtcdOptions | undefined;
  readonly processes: readonly ProcessSpec[];
}

export const KUBELET_PORT = 10_250;
export const KUBE_PROXY_HEALTH_PORT = 10_256;
export const KUBELET_HEALTH_PORT = 10_248;

/** File names under the data dir. */
export const files = {
  pki: 'pki',
  adminKubeconfig: 'admin.kubeconfig',
  adminPem: 'admin.pem',
  dashboardKubeconfig: 'dashboard.kubeconfig',
  logs: 'logs',
  processes: 'processes.json',
  cluster: 'cluster.json',
  joinedNode: 'node.json',
  /** Marks the volume of a Compose cluster, and records whether its nodes run images or processes. */
  composeNodes: 'compose-nodes',
} as const;

export const nodeName = (i: number): string => `node-${i}`;

/** Nodes are spread over three zones. */
export const nodeLabels = (i: number): string =>
  `topology.kubernetes.io/region=local,topology.kubernetes.io/zone=zone-${((i - 1) % 3) + 1}`;

/** Developer machines often have nearly full disks and remain usable, so only memory pressure evicts pods. */
export const EVICTION_HARD = 'memory.available<100Mi';

function nodeCidrMaskSize(options: ClusterOptions): number {
  if (options.runtime !== 'hollow') return 24;
  const bits = Math.ceil(Math.log2(Math.max(2, options.nodes)));
  return Math.min(24, Math.max(18, POD_CIDR_BITS + bits));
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
    ].map((spec) => configure(spec, options.extraConfig ?? [])),
  };
}

function storeEndpointsOf({ options, members }: Placement): readonly string[] {
  return options.etcd?.servers ?? members.map(({ clientUrl }) => clientUrl);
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
const configurable: readonly string[] = [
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
    'advertise-client-urls': client,
    'listen-peer-urls': member.listenPeerUrl,
    'initial-advertise-peer-urls': member.peerUrl,
    'initial-cluster': base.members.map((each) => `${each.name}=${each.peerUrl}`).join(','),
    ...(metricsUrl === undefined ? {} : { 'listen-metrics-urls': metricsUrl }),
    // Latency between members on one host is negligible, so use a shorter timeout than the default for faster failover.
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
  return ranges.join(',');
}

/** The --reserved-ports of a kube-proxy on the control plane's host. */
function reservedPorts({ options: { portBase } }: Placement): string {
  const controlPlane = `${portBase}-${portBase + portOffsets.dashboard}`;
  return [controlPlane, KUBELET_HEALTH_PORT, KUBELET_PORT, KUBE_PROXY_HEALTH_PORT].join(',');
}

function apiserverProcess(base: Placement, i: number): ProcessSpec {
  const { pki, advertiseAddress, publishedNodePorts } = base;
  const { ca, cert, key } = storeTlsFiles(pki, base.options.etcd);
  const flags = {
    'etcd-servers': storeEndpointsOf(base).join(','),
    ...(ca === undefined ? {} : { 'etcd-cafile': ca }),
    ...(cert === undefined || key === undefined ? {} : { 'etcd-certfile': cert, 'etcd-keyfile': key }),
    'bind-address': base.bindAddresses.apiserver.join(','),
    ...(advertiseAddress === undefined ? {} : { 'advertise-address': advertiseAddress }),
    'secure-port': String(base.apiserverPort),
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
    // Route to endpoints directly: a cluster without local nodes has no kube-proxy, so ClusterIPs are unreachable.
    'enable-aggregator-routing': 'true',
    // Node names do not resolve in DNS.
    'kubelet-preferred-address-types': 'InternalIP,Hostname',
    'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
    'service-account-key-file': join(pki, 'sa.pub'),
    'service-account-signing-key-file': join(pki, 'sa.key'),
    'service-cluster-ip-range': base.serviceCidr,
    ...(publishedNodePorts === undefined ? {} : { 'service-node-port-preferred-range': publishedNodePorts }),
    'authorization-mode': 'Node,RBAC',
    'enable-admission-plugins': 'NodeRestriction',
    'enable-bootstrap-token-auth': 'true',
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
    'local-storage-class': 'standard',
    controllers: '*,bootstrapsigner,tokencleaner',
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

function clusterDnsProcess(base: Placement): ProcessSpec {
  const { host, port } = clusterDnsAddress(base);
  const health = healthAddress(base, portOffsets.clusterDnsHealth);
  const name = 'cluster-dns';
  const flags = {
    kubeconfig: join(base.options.dataDir, 'cluster-dns.kubeconfig'),
    'bind-address': host,
    port: String(port),
    'cluster-ip': base.dnsServiceIp,
    ...(base.options.egress === true || base.hostNode !== undefined ? { forward: '/etc/resolv.conf' } : {}),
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
    'cluster-cidr': base.podCidr,
    'healthz-bind-address': health,
  };
  return { name, role: name, package: name, args: toArgs(flags), healthUrl: `http://${health}/readyz` };
}

function nodeProcesses(base: Placement, i: number, address: string): ProcessSpec[] {
  const { dataDir, runtime, nodeCapacity, egress = false } = base.options;
  const node = nodeName(i);
  const container = base.containers?.nodes[i - 1];
  const inNode = container === undefined ? { node } : { node, networkNamespace: container.namespace };
  const ofContainers =
    container === undefined
      ? undefined
      : containerNodeFlags({ ...container, containerdDir: containerdDirOf(dataDir, i) }, base, { pulls: egress });
  const ofHost = base.hostNode && hostNodeFlags(base.hostNode);
  // The standard health ports reveal another kubelet or kube-proxy on this host, whose rules would conflict.
  const health = ofHost === undefined ? address : LOOPBACK;
  const kubelet = {
    kubeconfig: join(dataDir, `kubelet-${i}.kubeconfig`),
    'hostname-override': node,
    'node-ip': address,
    'node-labels': nodeLabels(i),
    'root-dir': stateDir(base, node),
    'eviction-hard': EVICTION_HARD,
    // Overrides a --config file's directory, in which the nodes would delete each other's logs as orphans.
    ...(base.options.nodes > 1 ? { 'pod-logs-dir': '' } : {}),
    ...(ofContainers === undefined
      ? {
          'container-runtime': runtime,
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
    ...(container === undefined ? [] : [containerdProcess(base, i, container)]),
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
    kubeProxy,
  };
}

function containerdProcess(base: Placement, i: number, { namespace, runFolder }: ContainerNode): ProcessSpec {
  return {
    name: `containerd-${i}`,
    role: 'containerd',
    node: nodeName(i),
    package: 'containerd',
    args: ['--config', join(containerdDirOf(base.options.dataDir, i), 'config.toml')],
    networkNamespace: namespace,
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
  };
  const healthUrl = `http://${hostAddress}:${KUBE_PROXY_HEALTH_PORT}/livez`;
  return { name, role: 'kube-proxy', package: 'kube-proxy', args: toArgs(flags), healthUrl };
}

export function toArgs(flags: Readonly<Record<string, string>>): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}
