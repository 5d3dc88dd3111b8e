import type { Cidr } from '@naru/api';
import {
  connectComponent,
  EventRecorder,
  getByKey,
  newLeaderElectionClient,
  type RestClientOptions,
} from '@naru/client';
import { formatHostPort, HealthServer, type Component, type Environment } from '@naru/component';
import {
  announcementTag,
  listeningSockets,
  lowestBindablePort,
  writeNetworkPolicyState,
  type ListeningSocket,
} from '@naru/node';
import { Announcer, type AnnounceOptions } from './announcer/announcer.ts';
import { LanHost } from './announcer/lan-host.ts';
import { Iptables } from './iptables/iptables.ts';
import { IptablesProxier } from './iptables/iptables-proxier.ts';
import { enableStrictARP, Ipvs } from './ipvs/ipvs.ts';
import { IpvsProxier, type IpvsOptions } from './ipvs/ipvs-proxier.ts';
import { KernelProxier, type KernelRules } from './kernel-proxier.ts';
import { removeOtherModes } from './kernel-state.ts';
import { newProxyMetrics } from './metrics.ts';
import { detectMode, policyObstacle, warnWithoutIPv6 } from './mode-detection.ts';
import {
  defaultNodePortAddresses,
  interfaceAddresses,
  wildcardFamiliesOf,
  type NodePortAddresses,
} from './node-addresses.ts';
import { PolicyEnforcer } from './network-policy/policy-enforcer.ts';
import { warnOfUnenforcedPolicies } from './network-policy/policy-warnings.ts';
import { deleteFlowsOf } from './network-policy/released-addresses.ts';
import { NftablesProxier, type NftablesProxierOptions } from './nftables/nftables-proxier.ts';
import { Nft } from './nftables/nft.ts';
import { NodeLoadBalancer } from './node-load-balancer.ts';
import { NodeRoutes } from './node-routes.ts';
import { proxiedServices, Proxier, type ProxyMode } from './proxier.ts';
import { ProxyHealth } from './proxy-health.ts';
import { ServiceHealth } from './service-health.ts';
import { ServiceWarnings } from './service-warnings.ts';
import { explainBindFailure, isHarmlessBindFailure } from './userspace/bind-failure.ts';
import { portsOf } from './userspace/node-port-claim.ts';
import { UserspaceProxier } from './userspace/userspace-proxier.ts';

export const proxyModes = ['userspace', 'nftables', 'iptables', 'ipvs', 'auto'] as const;
export const DEFAULT_PROXY_MODE = 'userspace' satisfies (typeof proxyModes)[number];
export const DEFAULT_SYNC_PERIOD_MS = 30_000;
/** Gives requests for the announcers' Lease a timeout of half as much, so that a renewal can try several API servers. */
const LEASE_DEADLINE_MS = 4000;

interface KernelOptions {
  readonly clusterCIDR: NftablesProxierOptions['clusterCIDR'];
  readonly masqueradeAll: boolean;
  readonly masqueradeBit: number;
  /** Whether the iptables mode may serve NodePorts on IPv4 loopback addresses. Default: true. */
  readonly localhostNodePorts?: boolean;
  /** IPVS virtual servers in these CIDRs stay when the rules of the ipvs mode are removed. */
  readonly excludeCIDRs?: readonly Cidr[];
}

/** How traffic is forwarded: by this process, or by kernel rules that it maintains. `auto` probes the kernel. */
type ModeOptions =
  | { readonly kind: 'userspace' }
  | ({ readonly kind: 'nftables' | 'iptables' | 'auto' } & KernelOptions)
  | ({ readonly kind: 'ipvs' } & KernelOptions & IpvsOptions);

export const networkPolicyModes = ['ignore', 'warn', 'enforce'] as const;
type NetworkPolicyMode = (typeof networkPolicyModes)[number];

export interface ProxyOptions {
  readonly api: RestClientOptions;
  readonly nodeName: string;
  /** Overrides the addresses of the Node object. */
  readonly nodeIP: string | undefined;
  /** The IP in the other family, on a dual-stack node. */
  readonly secondaryNodeIP?: string | undefined;
  /** Default: all addresses in the iptables and ipvs modes, otherwise `primary`. */
  readonly nodePortAddresses?: NodePortAddresses | undefined;
  /** Ports that Services may not take on the host's addresses (see --reserved-ports), besides the API's and the health port. */
  readonly reservedPorts?: readonly number[];
  /** The userspace kube-proxy that this one replaces, and whose NodePorts it may share. */
  readonly replacesPid?: number | undefined;
  /** Interval between repairs of the kernel's rules. */
  readonly syncPeriodMs?: number;
  /** Default: userspace. */
  readonly mode?: ModeOptions;
  /** Default: `ignore`, which leaves NetworkPolicies to the CNI plugin. */
  readonly networkPolicies?: NetworkPolicyMode;
  /** The bridge to which the node's pods attach. Policies then also deny addresses on it that belong to no pod. */
  readonly podBridge?: string | undefined;
  /** Where to list the pods that the policy rules cover, for the kubelet. */
  readonly networkPolicyStateFile?: string | undefined;
  /** Whether to add a route to each other node's pod CIDR. */
  readonly routesPods?: boolean;
  /** Set to announce the addresses of the cluster's load balancer pool on this host's LAN, and to serve load balancers on the node's. */
  readonly announce?: AnnounceOptions | undefined;
  /** Address of the health and metrics endpoints; undefined disables them. */
  readonly healthz: { readonly host: string; readonly port: number } | undefined;
  /** Address of /proxyMode, which also serves the metrics. */
  readonly metrics?: ProxyOptions['healthz'];
}

/** Starts kube-proxy. Resolves before the informers have synced. */
export async function start(options: ProxyOptions, environment: Environment): Promise<Component> {
  const { clock, logger, signal } = environment;
  const { nodeName, nodeIP, syncPeriodMs = DEFAULT_SYNC_PERIOD_MS } = options;
  const stop = new AbortController();
  await using cleanup = new AsyncDisposableStack();
  const api = { ...options.api, clock, userAgent: 'kube-proxy' };
  const { registry, client, informers } = connectComponent(cleanup, api, environment);
  const recorder = cleanup.use(new EventRecorder({ client, component: 'kube-proxy', host: nodeName, logger, clock }));
  const metrics = newProxyMetrics(registry);
  const proxyHealth = new ProxyHealth({ clock, syncPeriodMs });
  const warnings = new ServiceWarnings({ services: proxiedServices(informers), recorder, logger });
  const onRejected = (service: string, error: unknown): void => warnings.fail(service, 'FailedToSyncRules', error);
  const isInherited = options.replacesPid === undefined ? undefined : await portsOf(options.replacesPid);
  let announcer: Announcer | undefined;
  const newUserspaceProxier = (): UserspaceProxier =>
    new UserspaceProxier({
      clock,
      logger,
      onRejected,
      isInherited,
      isAnnounced: (address) => announcer?.isAnnounced(address) === true,
      onBind: () => announcer?.wake(),
      onBindFailure(owner, plan, error) {
        const service = getByKey(proxiedServices(informers), owner);
        const lowestPort = lowestBindablePort();
        if (service === undefined || isHarmlessBindFailure(service, error, plan.port, lowestPort)) return;
        const what = `"${plan.kind} for ${plan.servicePort}"`;
        const message = `can't open port ${what} (${formatHostPort({ host: plan.address, port: plan.port })}/${plan.protocol.toLowerCase()}), skipping it: ${explainBindFailure(error, plan.port, lowestPort)}`;
        recorder.event(service, { type: 'Warning', reason: 'FailedToOpenPort', message });
      },
    });
  const { mode: wanted = { kind: 'userspace' } } = options;
  const detected = wanted.kind === 'auto' ? await detectMode(logger) : undefined;
  const kind = detected?.kind ?? (wanted.kind === 'auto' ? 'userspace' : wanted.kind);
  const nodePortAddresses = options.nodePortAddresses ?? defaultNodePortAddresses(kind);
  // A userspace proxy shares its host with others, so it binds each address separately.
  const wildcardFamilies = kind === 'userspace' ? [] : wildcardFamiliesOf(nodePortAddresses);
  const iptables = detected?.iptables ?? new Iptables();
  const newMode = async (): Promise<ProxyMode & AsyncDisposable> => {
    if (wanted.kind === 'userspace' || kind === 'userspace') return newUserspaceProxier();
    const { localhostNodePorts = true, excludeCIDRs = [] } = wanted;
    const common = { iptables, onRejected, clock, logger };
    if (kind !== 'nftables' && wanted.clusterCIDR.IPv6 !== undefined) await warnWithoutIPv6(kind, iptables, logger);
    let rules: KernelRules;
    if (wanted.kind === 'ipvs') {
      const ipvs = new Ipvs();
      await ipvs.prepare(wanted);
      rules = new IpvsProxier({ ...wanted, ...common, ipvs });
    } else if (kind === 'iptables')
      rules = new IptablesProxier({ ...wanted, ...common, wildcardFamilies, localhostNodePorts });
    else rules = new NftablesProxier({ ...wanted, ...common, nft: new Nft() });
    const takeOver = async (): Promise<void> => await removeOtherModes(kind, { iptables, excludeCIDRs, logger });
    return new KernelProxier({ ...common, rules, takeOver, syncPeriodMs, status: proxyHealth.track(), metrics });
  };
  const mode = cleanup.use(await newMode());
  const health = cleanup.use(
    new ServiceHealth({
      proxyHealth,
      wildcardFamilies,
      onListenFailure: (service, error) => warnings.fail(service, 'FailedToStartServiceHealthcheck', error),
      logger,
    }),
  );
  if (options.announce !== undefined) {
    const firewall = kind === 'userspace' ? 'any' : kind === 'ipvs' ? 'iptables' : kind;
    announcer = new Announcer({
      ...options.announce,
      nodeName,
      nodeIP,
      host: new LanHost({ tag: announcementTag(nodeIP), firewall, iptables, clock }),
      sockets: mode instanceof UserspaceProxier ? mode : undefined,
      // In the ipvs mode every node has every Service address, and would answer ARP for it.
      prepare: kind === 'ipvs' ? enableStrictARP : undefined,
      client: cleanup.use(newLeaderElectionClient(api, { renewDeadlineMs: LEASE_DEADLINE_MS })),
      informers,
      recorder,
      syncPeriodMs,
      clock,
      logger,
    });
    await cleanup.use(announcer).attach(stop.signal);
  }
  let ownAddresses: NodeLoadBalancer | undefined;
  if (options.announce !== undefined && options.announce.forNodes === undefined) {
    const isOwn = (protocol: 'TCP' | 'UDP', { address, port }: ListeningSocket): boolean =>
      mode instanceof UserspaceProxier &&
      (mode.isListening(protocol, address, port) || isInherited?.({ protocol, address, port }) === true);
    const sockets = async (protocol: 'TCP' | 'UDP'): Promise<readonly ListeningSocket[]> =>
      (await listeningSockets(process.pid, protocol === 'TCP' ? 'tcp' : 'udp')).filter(
        (each) => !isOwn(protocol, each),
      );
    const host = { addresses: interfaceAddresses, sockets };
    const reservedPorts = new Set(reservedPortsOf(options));
    ownAddresses = cleanup.use(
      new NodeLoadBalancer({ nodeName, host, reservedPorts, client, informers, clock, logger }),
    );
  }
  const reservedPorts = new Set(kind === 'userspace' ? reservedPortsOf(options) : []);
  const node = { nodeName, nodeIP, secondaryNodeIP: options.secondaryNodeIP, nodePortAddresses, reservedPorts };
  const proxier = new Proxier({
    ...node,
    informers,
    mode,
    health,
    announcer,
    ownAddresses,
    syncPeriodMs,
    warnings,
    metrics,
    clock,
  });
  proxier.attach(stop.signal);
  if (options.routesPods === true)
    cleanup.use(new NodeRoutes({ informers, nodeName, clock, logger })).attach(stop.signal);
  const { signal: stopped } = stop;
  const warnOfPolicies = (reason: string): void =>
    warnOfUnenforcedPolicies({ informers, recorder, nodeName, reason, signal: stopped });
  const { podBridge: bridge, networkPolicyStateFile: stateFile } = options;
  const wantsPolicies = options.networkPolicies === 'enforce';
  const obstacle = wantsPolicies && detected !== undefined ? await policyObstacle(detected.kind) : undefined;
  if (wantsPolicies && obstacle === undefined) {
    const kernel = { nft: new Nft(), deleteFlows: deleteFlowsOf, syncPeriodMs };
    const reporting = { recorder, status: proxyHealth.track(), metrics, logger };
    const enforcer = new PolicyEnforcer({ informers, nodeName, bridge, stateFile, clock, ...kernel, ...reporting });
    cleanup.use(enforcer).attach(stopped);
  } else {
    // Rules that are no longer updated would cut off every new pod.
    if (!wantsPolicies && kind !== 'userspace') await new Nft().removePolicies().catch(() => undefined);
    if (stateFile !== undefined) await writeNetworkPolicyState(stateFile, { enforces: false, obstacle });
  }
  if (obstacle !== undefined) {
    logger.warn({ reason: obstacle }, 'network policies are not enforced on this node');
    warnOfPolicies(obstacle);
  }
  if (options.networkPolicies === 'warn') warnOfPolicies('its pods share the host network');
  // Disposal runs in reverse order, so syncing stops before the listeners close.
  cleanup.defer(() => stop.abort(new Error('kube-proxy is shutting down')));
  informers.start(stop.signal);
  if (options.healthz !== undefined) {
    const synced = (): void => {
      if (!proxier.hasSynced) throw new Error('informers have not synced');
    };
    const server = new HealthServer({
      ...options.healthz,
      // The kube-proxy that this one replaces may still hold the port.
      reusePort: true,
      logger,
      registry,
      routes: {
        '/healthz': () => proxyHealth.response(proxier.isNodeEligible),
        '/livez': () => proxyHealth.response(),
      },
      readyChecks: {
        'informer-sync': synced,
        'rule-sync': () => {
          if (!proxier.hasApplied || !proxyHealth.isReady) throw new Error('the rules are not up to date');
        },
      },
    });
    await cleanup.use(server).start();
  }
  if (options.metrics !== undefined) {
    const routes = { '/proxyMode': () => ({ status: 200, type: 'text/plain; charset=utf-8', body: kind }) };
    const server = cleanup.use(new HealthServer({ ...options.metrics, reusePort: true, logger, registry, routes }));
    // As upstream, Services keep working without this port.
    await server.start().catch((error: unknown) => logger.error({ err: error }, 'failed to start the metrics server'));
  }
  signal.throwIfAborted();
  return cleanup.move();
}

/** The userspace mode binds with SO_REUSEPORT, so it could take these ports from their owners. So could a load balancer on the node's address. */
function reservedPortsOf({ reservedPorts = [], api, healthz, metrics }: ProxyOptions): readonly number[] {
  // A URL without a port yields 0, which no Service has. Its 443 is more likely a remote API's than this host's.
  return [...reservedPorts, Number(URL.parse(api.server)?.port), healthz?.port ?? 0, metrics?.port ?? 0];
}
