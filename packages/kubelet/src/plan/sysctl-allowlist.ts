/** The sysctls that pods may set on a node (k8s.io/kubernetes/pkg/kubelet/sysctl). */
import type { Pod } from '@naru/api';
import { dottedSysctl, hostNamespaceOf, isSysctlName, sysctlNamespace } from '@naru/api/rules';
import type { Refusal } from './admit.ts';
import { specOf } from './pod-spec.ts';

/** These cannot affect other pods. Upstream drops some on kernels before 4.15, which Node does not run on. */
const safeSysctls = [
  'kernel.shm_rmid_forced',
  'net.ipv4.ip_local_port_range',
  'net.ipv4.ip_local_reserved_ports',
  'net.ipv4.ip_unprivileged_port_start',
  'net.ipv4.ping_group_range',
  'net.ipv4.tcp_fin_timeout',
  'net.ipv4.tcp_keepalive_intvl',
  'net.ipv4.tcp_keepalive_probes',
  'net.ipv4.tcp_keepalive_time',
  'net.ipv4.tcp_notsent_lowat',
  'net.ipv4.tcp_rmem',
  'net.ipv4.tcp_slow_start_after_idle',
  'net.ipv4.tcp_syncookies',
  'net.ipv4.tcp_wmem',
];

const prefixOf = (pattern: string): string | undefined => (pattern.endsWith('*') ? pattern.slice(0, -1) : undefined);

/** Why a name, or a pattern that ends in `*`, cannot be in `--allowed-unsafe-sysctls`; undefined if it can. */
export function sysctlPatternProblem(pattern: string): string | undefined {
  if (!isSysctlName(pattern.replace(/\*$/u, 'x'))) return 'must be the name of a sysctl, or a prefix followed by *';
  return sysctlNamespace(prefixOf(pattern) ?? pattern) === undefined ? 'is not known to be namespaced' : undefined;
}

function matches(pattern: string, name: string): boolean {
  const prefix = prefixOf(pattern);
  return prefix === undefined ? pattern === name : name.startsWith(prefix);
}

/** Rejects a pod that sets a sysctl that is neither safe nor allowed, or is in a namespace of the host. */
export function refuseSysctls(pod: Pod, allowedUnsafe: readonly string[]): Refusal | undefined {
  const spec = specOf(pod);
  for (const sysctl of spec.securityContext?.sysctls ?? []) {
    const name = dottedSysctl(sysctl.name);
    const forbidden = (why: string): Refusal => ({
      reason: 'SysctlForbidden',
      message: `forbidden sysctl: ${JSON.stringify(name)} ${why}`,
    });
    if (![...safeSysctls, ...allowedUnsafe].some((pattern) => matches(dottedSysctl(pattern), name)))
      return forbidden('not allowlisted');
    const shared = hostNamespaceOf(name, spec);
    if (shared !== undefined) return forbidden(`not allowed with host ${shared} enabled`);
  }
  return undefined;
}
