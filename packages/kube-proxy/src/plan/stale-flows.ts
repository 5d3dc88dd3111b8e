import { familyOf } from '@naru/api';
import { formatHostPort, type HostPort } from '@naru/component';
import type { ServicePortPlan } from './service-plan.ts';

/** The serving endpoints behind each UDP address of a Service. Both are given as `address:port`. */
export type UdpFrontends = ReadonlyMap<string, ReadonlySet<string>>;

/** A UDP conntrack entry: the address that the client sent to, and the one that replies. They are equal without DNAT. */
export interface UdpFlow {
  readonly destination: HostPort;
  readonly endpoint: HostPort;
}

export function udpFrontends(ports: readonly ServicePortPlan[], nodePortAddresses: readonly string[]): UdpFrontends {
  const frontends = new Map<string, ReadonlySet<string>>();
  for (const { protocol, family, clusterIP, externalIPs, loadBalancerIPs, port, nodePort, serving } of ports) {
    if (protocol !== 'UDP') continue;
    const endpoints = new Set(serving.map(({ key }) => key));
    for (const host of [clusterIP, ...externalIPs, ...loadBalancerIPs])
      frontends.set(formatHostPort({ host, port }), endpoints);
    for (const host of nodePort === 0 ? [] : nodePortAddresses)
      if (familyOf(host) === family) frontends.set(formatHostPort({ host, port: nodePort }), endpoints);
  }
  return frontends;
}

/** Parses a line of `conntrack --dump`. */
export function parseUdpFlow(line: string): UdpFlow | undefined {
  const match = /^udp .{0,200}? dst=(\S+) sport=\d+ dport=(\d+) .*?\bsrc=(\S+) dst=\S+ sport=(\d+) /u.exec(line);
  if (match === null) return undefined;
  const [, host = '', port, replyHost = '', replyPort] = match;
  return { destination: { host, port: Number(port) }, endpoint: { host: replyHost, port: Number(replyPort) } };
}

/**
 * Whether a flow to a Service address leads to an endpoint that no longer serves, or began before the Service had endpoints. TCP
 * recovers from both by itself, but a UDP client that keeps sending keeps its entry alive.
 */
export function isStale({ destination, endpoint }: UdpFlow, serving: ReadonlySet<string>): boolean {
  const key = formatHostPort(endpoint);
  return !serving.has(key) && (serving.size > 0 || key !== formatHostPort(destination));
}
