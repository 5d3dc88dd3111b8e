import { attempt, familyOf, isLoopback } from '@naru/api';
import { readAsciiText } from '@naru/component';
import { parseResolvConf } from '../plan/pod-network.ts';
import type { DNSConfig } from '../runtime-service.ts';

const HOST_RESOLV_CONF = '/etc/resolv.conf';
const SYSTEMD_STUB = '127.0.0.53';
/** Lists the servers to which systemd-resolved's stub forwards. */
const SYSTEMD_RESOLV_CONF = '/run/systemd/resolve/resolv.conf';

function readIfPresent(path: string): string {
  return attempt(() => readAsciiText(path)) ?? '';
}

/**
 * The node's DNS settings that a pod's are based on. A pod with its own network namespace cannot reach the loopback nameservers of
 * /etc/resolv.conf. If no other is listed, it gets systemd-resolved's upstream servers, or else the cluster DNS. Any other
 * `resolvConf` keeps its loopback nameservers.
 */
export function nodeResolver(
  options: { readonly resolvConf: string; readonly clusterDNS: readonly string[]; readonly hostNetwork: boolean },
  read: (path: string) => string = readIfPresent,
): DNSConfig {
  const { resolvConf, clusterDNS, hostNetwork } = options;
  const load = (path: string): DNSConfig => {
    const config = parseResolvConf(read(path));
    // The zone of an address such as fe80::1%3 is an interface of the host.
    return { ...config, servers: config.servers.filter((address) => hostNetwork || !address.includes('%')) };
  };
  const host = load(resolvConf);
  if (hostNetwork || resolvConf !== HOST_RESOLV_CONF) return host;
  const upstream = host.servers.includes(SYSTEMD_STUB) ? load(SYSTEMD_RESOLV_CONF).servers : [];
  // Pods are only known to have an address in the family of the cluster DNS.
  const family = familyOf(clusterDNS[0] ?? '');
  const servers = [host.servers, upstream, clusterDNS]
    .map((each) => each.filter((address) => !isLoopback(address)))
    .find((each) => each.some((address) => familyOf(address) === family));
  return servers === undefined ? host : { ...host, servers };
}
