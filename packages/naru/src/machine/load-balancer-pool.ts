/** Validates `naru up --load-balancer-pool`. Pure. */
import {
  cidrSize,
  formatCidr,
  formatIp,
  formatIpRange,
  maskedCidr,
  parseCidr,
  parsePoolRange,
  POOL_RANGE_RULE,
  rangesContain,
  type Cidr,
} from '@naru/api';
import { invalidArgument, UsageError } from '@naru/component';
import { ANY_ADDRESS } from '../spec/ports.ts';
import type { Placement } from './machine.ts';

const FLAG = 'load-balancer-pool';
export const POOL_NEEDS_CONTAINER_NODES = `--${FLAG} requires --runtime containerd or --container-runtime-endpoint, as root`;

/**
 * Returns the pool as it is saved: a CIDR loses the network's own address and its broadcast address.
 * @param networksOf the networks of a host address
 * @throws UsageError
 */
export function checkedPool(
  { options, place, nodes }: Placement,
  networksOf: (address: string) => readonly Cidr[],
): string | undefined {
  const { loadBalancerPool = '', machines } = options;
  const listen = nodes.identity?.address ?? options.listen;
  if (loadBalancerPool === '') return undefined;
  if (!place.isOnHostNetwork || nodes.pods !== 'containers') throw new UsageError(POOL_NEEDS_CONTAINER_NODES);
  if (listen === undefined || listen === ANY_ADDRESS)
    throw new UsageError(`--${FLAG} requires --listen with this host's address on the pool's network`);
  const [network] = networksOf(listen);
  if (network === undefined)
    throw new UsageError(`--${FLAG}: no interface that is up has the --listen address ${listen}`);
  const machineAddresses = [listen, ...(machines?.others ?? []).map(({ address }) => address)];
  const ranges = loadBalancerPool.split(',').map((text) => checkRange(text.trim(), network, machineAddresses));
  return ranges.join(',');
}

function checkRange(text: string, network: Cidr, machineAddresses: readonly string[]): string {
  const range = parsePoolRange(text);
  if (range === undefined) throw invalidArgument(FLAG, text, POOL_RANGE_RULE);
  const base = maskedCidr(network).number;
  const broadcast = base + cidrSize(network) - 1n;
  const name = formatCidr(maskedCidr(network));
  if (range.first < base || range.last > broadcast)
    throw invalidArgument(
      FLAG,
      text,
      `must be within ${name}, the network of the --listen address ${formatIp(network)}`,
    );
  const machine = machineAddresses.find((each) => rangesContain([range], each));
  if (machine !== undefined) throw invalidArgument(FLAG, text, `must not contain ${machine}, the address of a machine`);
  if (range.first > base && range.last < broadcast) return text;
  const first = range.first === base ? base + 1n : range.first;
  const last = range.last === broadcast ? broadcast - 1n : range.last;
  if (parseCidr(text) === undefined || first > last)
    throw invalidArgument(FLAG, text, `must not contain the network or broadcast address of ${name}`);
  return formatIpRange({ ...range, first, last });
}
