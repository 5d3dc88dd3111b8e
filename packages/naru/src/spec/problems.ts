/** The parts of the rules for a start that several kinds of machine share. Pure. */
import { UsageError } from '@naru/component';
import type { ClusterOptions, EtcdOptions } from './options.ts';

/** A rule's message if it is broken. */
export type Problem = string | false | undefined;

export const EGRESS_NEEDS_CONTAINERD =
  "--egress requires --runtime containerd; the other runtimes already use the host's network";

/** The problem with the ingress's options in a cluster that has no ingress. */
export function withoutIngress({ ingressProxy, trustedProxies }: ClusterOptions, cause: string): Problem {
  const reason = `needs the ingress, which does not run with ${cause}`;
  if (ingressProxy) return `--ingress-proxy ${ingressProxy} ${reason}; use --ingress-proxy built-in`;
  return trustedProxies && `--trusted-proxies ${reason}; remove it with --trusted-proxies ''`;
}

/** The first of etcd's URLs that only this host's network namespace reaches. */
export const loopbackServerOf = (etcd: EtcdOptions | undefined): string | undefined =>
  etcd?.servers.find((each) => /^(?:localhost|127\..*|\[::1\])$/u.test(new URL(each).hostname));

export type FixedValue = string | number | boolean;

/** How a cluster was created, such as "with --kv 3". */
export const describeFixed = (flag: string, value: FixedValue): string =>
  typeof value === 'boolean' ? `${value ? 'with' : 'without'} it` : `with --${flag} ${value}`;

export const fixedOptionError = (dataDir: string, flag: string, value: FixedValue): UsageError =>
  new UsageError(
    `--${flag} cannot be changed: the cluster in ${dataDir} was created ${describeFixed(flag, value)}; choose another --data-dir, or delete the cluster with \`naru reset\``,
  );
