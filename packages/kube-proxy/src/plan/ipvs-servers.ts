/** Plans the IPVS virtual servers and the ipset entries of one Service port. */
import { cidrContains, familyOf, hostCidrOf, parseCidr, parseIp } from '@naru/api';
import { formatHostPort } from '@naru/component';
import { checkedRange } from './checked-values.ts';
import type { Backend } from './endpoints.ts';
import type { IpsetName } from './ipvs-rules.ts';
import type { ServicePortPlan, TrafficPolicy } from './service-plan.ts';

/** An IPVS virtual server, with its fields in ipvsadm syntax. */
export interface VirtualServer {
  /** Protocol flag and address, such as `-t 10.96.0.7:80`. */
  readonly key: string;
  /** The scheduler and persistence (session affinity) options. */
  readonly options: string;
  /** Endpoints such as `10.244.1.2:8080`. If empty, existing connections drain and no new ones are accepted. */
  readonly realServers: readonly string[];
}

export interface PortServers {
  readonly servers: readonly VirtualServer[];
  /** The Service IPs that the node must own in order to receive their traffic. */
  readonly addresses: readonly string[];
  readonly entries: readonly (readonly [IpsetName, string])[];
}

export interface ServerOptions {
  /** The IPVS scheduling algorithm, such as `rr`. */
  readonly scheduler: string;
  /** The node addresses that serve NodePorts. */
  readonly nodeAddresses: readonly string[];
}

const serviceFlags = { TCP: '-t', UDP: '-u', SCTP: '--sctp-service' } as const;

export function planServers(plan: ServicePortPlan, { scheduler, nodeAddresses }: ServerOptions): PortServers {
  const { protocol, clusterIP, port, nodePort, backends, internalPolicy, externalPolicy } = plan;
  const servers = new Map<string, VirtualServer>();
  const entries: (readonly [IpsetName, string])[] = [];
  const entryOf = (address: string, number: number): string => `${address},${protocol.toLowerCase()}:${number}`;
  const serve = (address: string, number: number, targets: readonly Backend[]): void => {
    const key = `${serviceFlags[protocol]} ${formatHostPort({ host: address, port: number })}`;
    servers.set(key, {
      key,
      options: optionsOf(scheduler, plan.affinitySeconds),
      realServers: targets.map((each) => each.key),
    });
  };
  /**
   * Adds the ipset entries. Without endpoints there are none, so traffic is rejected; if the policy excludes them all, it is
   * dropped.
   */
  const enter = (set: IpsetName, entry: string, policy: TrafficPolicy): void => {
    if (backends.Cluster.length === 0) return;
    entries.push([set, entry]);
    if (backends[policy].length === 0) entries.push(['NO-LOCAL-ENDPOINT', entry]);
  };

  serve(clusterIP, port, backends[internalPolicy]);
  enter('CLUSTER-IP', entryOf(clusterIP, port), internalPolicy);

  const external = [...plan.externalIPs, ...plan.loadBalancerIPs];
  const onNode = nodePort === 0 ? [] : nodeAddresses.filter((each) => familyOf(each) === plan.family);
  // Without local endpoints, fall back to all endpoints for pods and the node itself; iptables drops external traffic.
  const targets = backends[externalPolicy].length > 0 ? backends[externalPolicy] : backends.Cluster;
  const set = externalPolicy === 'Local' ? 'EXTERNAL-IP-LOCAL' : 'EXTERNAL-IP';
  for (const [address, number] of [
    ...external.map((each) => [each, port] as const),
    ...onNode.map((each) => [each, nodePort] as const),
  ]) {
    serve(address, number, targets);
    enter(set, entryOf(address, number), externalPolicy);
  }
  const endpoints = new Map([...backends.Cluster, ...backends.Local].map((each) => [each.key, each]));
  const hairpins = new Set(plan.hairpinAddresses);
  for (const { address, port: number } of endpoints.values())
    if (hairpins.has(address)) entries.push(['LOOP-BACK', `${entryOf(address, number)},${address}`]);
  return { servers: [...servers.values()], addresses: [clusterIP, ...external], entries };
}

function optionsOf(scheduler: string, affinitySeconds: number | undefined): string {
  const persistence = affinitySeconds === undefined ? '' : ` -p ${affinitySeconds}`;
  // Include the source port in the hash; otherwise all connections from one client would reach the same endpoint.
  return `-s ${scheduler}${persistence}${scheduler === 'mh' ? ' -b mh-port' : ''}`;
}

/**
 * Adds the load balancer IPs to the source ranges if those allow a node address. The node owns the load balancer IPs in the ipvs
 * mode, so its own traffic to one of them has that IP as its source.
 */
export function withNodeAsSource(plan: ServicePortPlan, nodeAddresses: readonly string[]): ServicePortPlan {
  const { sourceRanges = [], loadBalancerIPs } = plan;
  const ranges = sourceRanges.map(parseCidr).filter((each) => each !== undefined);
  const isAllowed = nodeAddresses.some((address) => {
    const ip = parseIp(address);
    return ip !== undefined && ranges.some((range) => cidrContains(range, ip));
  });
  const own = loadBalancerIPs.flatMap((each) => checkedRange(hostCidrOf(each)) ?? []);
  return isAllowed ? { ...plan, sourceRanges: [...sourceRanges, ...own] } : plan;
}
