/** What process and hollow nodes have in common: they and their pods have loopback addresses, and they run no images. */
import { loopbackRanges, wellKnownServiceIps } from '@naru/embedded/cluster-defaults';
import { givenRangeFlags } from '../spec/address-ranges.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { PORTS_PER_CLUSTER } from '../spec/ports.ts';
import { EGRESS_NEEDS_CONTAINERD } from '../spec/problems.ts';
import type { Flags } from '../spec/process-spec.ts';
import { adviseOtherRuntime } from './image-advice.ts';
import { withoutResources } from './node-host.ts';
import { hostProxyFlags } from './node-processes.ts';
import type { ClusterNodes } from './nodes.ts';

export const LOOPBACK_BLOCKS = 62;

export const blockOf = (portBase: number): number =>
  4 * (1 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS));

/** The address of node `i`, counted from 1. */
export const loopbackNodeAddress = (block: number, i: number): string =>
  `127.${block}.${Math.floor(i / 250)}.${(i % 250) + 1}`;

/** The flags of a kube-proxy that opens the Services' ports itself. */
export const userspaceProxyFlags = (options: ClusterOptions, address: string, i: number): Flags => ({
  ...hostProxyFlags(options, address, { servesHost: i === 1 }),
  'network-policies': 'warn',
});

export function loopbackNodes(
  runtime: 'process' | 'hollow',
  options: ClusterOptions,
  block: number,
): Omit<ClusterNodes, 'pods' | 'settings' | 'notice'> {
  const { apiservers, ipFamily, egress, cni } = options;
  const ranges = loopbackRanges(block, ipFamily);
  return {
    network: { ...ranges, ingressAddress: `127.${block}.239.1`, ...wellKnownServiceIps(ranges.serviceCidr) },
    hasEgress: false,
    // IPv6 has only one loopback address.
    apiserverAddresses:
      apiservers === 1 || ipFamily === 'ipv6'
        ? []
        : Array.from({ length: apiservers }, (_, i) => `127.${block}.236.${i + 1}`),
    problems: [
      egress === true && EGRESS_NEEDS_CONTAINERD,
      ...givenRangeFlags(options).map(
        (flag) => `--${flag} requires a runtime that runs images; ${runtime} nodes use loopback addresses`,
      ),
      cni === 'none' && '--cni none requires a runtime that runs images; see `naru doctor`',
    ],
    adviseOnImages: async (context) => await adviseOtherRuntime(options.portBase, context),
    openHost: () => withoutResources(runtime),
  };
}
