/** The processes of a control-plane machine and their flags, for both `naru up` and Compose. */
import { join } from 'node:path';
import { hostCidrOf, isAddon, nodeTopology } from '@naru/api';
import { formatHostPort } from '@naru/component';
import {
  apiserverPolicyFlags,
  DEFAULT_STORAGE_CLASS,
  defaultControllers,
  LOOPBACK,
  nodeName,
} from '@naru/embedded/cluster-defaults';
import { EVICTION_HARD, hostProxyFlags, nodeProcesses, type RuntimeSettings } from '../nodes/node-processes.ts';
import type { ClusterNodes } from '../nodes/nodes.ts';
import { nodeCount, sharedKubelet } from '../nodes/shared-nodes.ts';
import { isDisabled } from '../spec/addons.ts';
import { primaryOf } from '../spec/container-network.ts';
import { files } from '../spec/data-dir-layout.ts';
import { HOST_NAME } from '../spec/host-name.ts';
import { passedSettings } from '../spec/option-rows.ts';
import type { ClusterOptions, EtcdOptions } from '../spec/options.ts';
import { ANY_ADDRESS, ANY_DUAL_STACK_ADDRESS, KUBE_PROXY_HEALTH_PORT, portOffsets } from '../spec/ports.ts';
import {
  configure,
  flagValue,
  overrideFlags,
  servingFlags,
  toArgs,
  withApiServers,
  type Flags,
  type ProcessSpec,
  type Role,
} from '../spec/process-spec.ts';
import type { StoreMember } from '../spec/store-members.ts';
import type { Placement, ControlPlane } from './machine.ts';

type Base = Omit<ControlPlane, 'processes'>;

export const nodeLabels = (i: number): readonly string[] =>
  Object.entries(nodeTopology(i)).map((label) => label.join('='));

/** Whether other machines can join the control plane. Compose has its own replicas instead. */
const maySpanMachines = ({ options, place }: Placement): boolean =>
  options.listen !== undefined && place.isUnsupervised !== true;

export function describePlacement(placement: Placement): ControlPlane {
  const { options, place, nodes, etcd, members, remoteMembers, pki } = placement;
  const allMembers = [...members, ...remoteMembers];
  const base = {
    ...placement,
    hasControlPlane: true,
    allMembers,
    storeEndpoints: etcd?.servers ?? allMembers.map(({ clientUrl }) => clientUrl),
    nodeAddresses: nodes.settings.map(({ address }) => address),
  } as const;
  const hasNodes = nodeCount(options) > 0 || base.expectsJoinedNodes;
  const hasTraffic = hasNodes && nodes.pods !== 'simulated';
  return {
    ...base,
    processes: [
      ...members.map((member) => kvProcess(base, member)),
      ...Array.from({ length: options.apiservers }, (_, i) => apiserverProcess(base, i + 1)),
      controllerManagerProcess(base),
      componentProcess(base, 'scheduler', {}, [portOffsets.scheduler, '/healthz']),
      ...(hasNodes ? [metricsServerProcess(base)] : []),
      ...(hasTraffic ? [clusterDnsProcess(base), ingressProcess(base)] : []),
      ...(nodes.hostProxy ? [hostProxyProcess(options, nodes.hostProxy)] : []),
      ...nodes.settings.flatMap((settings, i) => localNodeProcesses(base, i + 1, settings)),
      ...(nodes.shared ? [sharedKubelet(nodes.shared, options, pki)] : []),
    ]
      .filter(({ role }) => !isAddon(role) || !isDisabled(role, options))
      .map((spec) => (maySpanMachines(base) ? withApiServers(spec, options.dataDir) : spec))
      .map((spec) => (maySpanMachines(base) || place.isUnsupervised ? spec : withoutRivals(spec, options)))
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

/** A component of which a machine runs one. It has a kubeconfig of its own, and serves its health check over plain HTTP. */
function componentProcess(base: Placement, name: Role, flags: Flags, [offset, path]: [number, string]): ProcessSpec {
  const { dataDir, portBase } = base.options;
  const health = `${base.bindAddresses.health}:${portBase + offset}`;
  const kubeconfig = join(dataDir, `${name}.kubeconfig`);
  const args = toArgs({ kubeconfig, ...flags, ...base.nodes.flags?.[name], 'healthz-bind-address': health });
  return { name, role: name, package: name, args, healthUrl: `http://${health}${path}` };
}

function kvProcess(base: Base, member: StoreMember): ProcessSpec {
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

function apiserverProcess(base: Base, i: number): ProcessSpec {
  const { pki, apiserverMetricsPort: metricsPort } = base;
  const { publishedNodePorts } = base.place;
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
    ...base.nodes.flags?.apiserver,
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
  const { ipFamily = 'ipv4' } = base.options;
  const maskFlag = { ipv4: 'node-cidr-mask-size', dual: 'node-cidr-mask-size-ipv4', ipv6: undefined }[ipFamily];
  const flags = {
    'allocate-node-cidrs': 'true',
    'cluster-cidr': base.podCidr,
    ...(maskFlag === undefined ? {} : { [maskFlag]: '24' }),
    'load-balancer-cidr': isDisabled('load-balancer', base.options) ? '' : base.loadBalancerCidr,
    ...(base.options.loadBalancerPool === undefined ? {} : { 'load-balancer-pool': base.options.loadBalancerPool }),
    'local-storage-class': DEFAULT_STORAGE_CLASS,
    'create-local-storage-class': isDisabled('storage-class', base.options) ? 'never' : 'always',
    controllers: defaultControllers.join(','),
    'root-ca-file': join(base.pki, 'ca.crt'),
    'cluster-signing-cert-file': join(base.pki, 'ca.crt'),
    'cluster-signing-key-file': join(base.pki, 'ca.key'),
    'service-account-private-key-file': join(base.pki, 'sa.key'),
    ...(base.options.legacyTokens === true
      ? { 'feature-gates': 'LegacyServiceAccountTokenNoAutoGeneration=false' }
      : {}),
  };
  return componentProcess(base, 'controller-manager', flags, [portOffsets.controllerManager, '/healthz']);
}

function clusterDnsProcess(base: Placement): ProcessSpec {
  const { options, place, nodes, podCidr, bindAddresses } = base;
  const targets = place.hostTarget === undefined ? (nodes.hostTargets ?? []) : [place.hostTarget];
  const own = [LOOPBACK, ...bindAddresses.clusterDns.split(',')].map((each) => hostCidrOf(each));
  const flags = {
    'bind-address': bindAddresses.clusterDns,
    port: String(options.portBase + portOffsets.clusterDns),
    'reuse-port': 'true',
    // Other hosts can send to every address of this one, so cluster-dns must tell them from pods and from the host itself. It knows
    // the nodes by itself. For process pods, it listens only on an address that is private already.
    ...(nodes.pods === 'containers' && { 'allowed-clients': [podCidr, ...own].join() }),
    'cluster-ip': base.dnsServiceIp,
    hosts: targets.map((target) => `${HOST_NAME}=${target}`).join(),
    ...(nodes.hasEgress && { forward: '/etc/resolv.conf' }),
  };
  return componentProcess(base, 'cluster-dns', flags, [portOffsets.clusterDnsHealth, '/readyz']);
}

function metricsServerProcess(base: Placement): ProcessSpec {
  const name = 'metrics-server';
  const flags = {
    'bind-address': base.bindAddresses.metricsServer,
    'secure-port': String(base.options.portBase + portOffsets.metricsServer),
    ...servingFlags(base.pki, name),
  };
  return componentProcess(base, name, flags, [portOffsets.metricsServerHealth, '/healthz']);
}

function ingressProcess(base: Placement): ProcessSpec {
  const { portBase, listen, listenIpv6 } = base.options;
  const { nodes, ingressAddress, publishedIngressPorts: published } = base;
  const exposed = listen === ANY_ADDRESS || listen === LOOPBACK ? undefined : listen;
  const isOnAll = listen === ANY_ADDRESS && published === undefined;
  // Process pods could not bind port 80 of their own addresses beside a wildcard.
  const wildcard = isOnAll && nodes.pods === 'containers' ? ANY_DUAL_STACK_ADDRESS : undefined;
  const extra = [wildcard, exposed, listenIpv6].filter((each) => each !== undefined);
  const own = isOnAll ? (nodes.identity?.address ?? ANY_ADDRESS) : (exposed ?? primaryOf(ingressAddress));
  const at = (offset: number): string => formatHostPort({ host: base.bindAddresses.ingress, port: portBase + offset });
  const name = 'ingress';
  const flags = {
    'http-bind-address': at(portOffsets.ingressHttp),
    'https-bind-address': at(portOffsets.ingressHttps),
    ...servingFlags(base.pki, name),
    ...(extra.length === 0 ? {} : { 'extra-bind-addresses': extra.join() }),
    ...(published === undefined
      ? {}
      : { 'published-http-port': String(published.http), 'published-https-port': String(published.https) }),
    'publish-status-address': published === undefined ? own : LOOPBACK,
    'pod-network-address': ingressAddress,
    ...(nodes.identity && { 'node-name': nodes.identity.name }),
    'reuse-port': 'true',
    'cluster-cidr': base.podCidr,
  };
  return componentProcess(base, name, flags, [portOffsets.ingressHealth, '/readyz']);
}

function localNodeProcesses(base: Placement, i: number, settings: RuntimeSettings): readonly ProcessSpec[] {
  const { options, nodes, pki } = base;
  const kubelet = {
    'root-dir': stateDir(base, nodeName(i)),
    'eviction-hard': EVICTION_HARD,
    // Overrides a --config file's directory, in which the nodes would delete each other's logs as orphans.
    ...(options.nodes > 1 ? { 'pod-logs-dir': '' } : {}),
    address: primaryOf(settings.address),
    ...servingFlags(pki, `kubelet-${i}`),
    'client-ca-file': join(pki, 'ca.crt'),
    ...settings.kubelet,
  };
  const { name: node = nodeName(i), labels = nodeLabels(i) } = nodes.identity ?? {};
  return nodeProcesses({ ...settings, kubelet, node, suffix: `-${i}`, dataDir: options.dataDir, labels });
}

/** A kube-proxy for the control plane's host, so that it can reach Services and pods and serve NodePorts like a node. */
function hostProxyProcess(options: ClusterOptions, proxy: NonNullable<ClusterNodes['hostProxy']>): ProcessSpec {
  const { address, ipv6Address } = proxy;
  const health = `${address}:${KUBE_PROXY_HEALTH_PORT}`;
  const args = toArgs({
    kubeconfig: join(options.dataDir, 'kube-proxy.kubeconfig'),
    'hostname-override': 'host',
    'node-ip': address,
    ...hostProxyFlags(options, [address, ipv6Address ?? []].flat().join(), { servesHost: true }),
    'healthz-bind-address': health,
    'route-pods': 'true',
    ...proxy.flags,
  });
  const role = 'kube-proxy';
  return { name: 'kube-proxy-host', role, package: role, args, healthUrl: `http://${health}/livez` };
}
