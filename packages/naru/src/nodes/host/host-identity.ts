import { hostname } from 'node:os';
import { isDns1123Subdomain } from '@naru/api';
import { UsageError } from '@naru/component';
import { mainAddress } from '../../host/host-addresses.ts';
import { ANY_ADDRESS } from '../../spec/ports.ts';
import type { NodeIdentity } from '../nodes.ts';

/**
 * The node of --host-node. The name is chosen once, because volumes are bound to it. The address follows the host's until it is
 * `fixed`, when the control plane has other machines.
 * @throws UsageError
 */
export function identifyHost(listen: string, before: NodeIdentity | undefined, fixed?: string): NodeIdentity {
  if (process.getuid?.() !== 0)
    throw new UsageError('--host-node requires root; run the command with sudo, or run `sudo naru server`');
  if (listen.startsWith('127.'))
    throw new UsageError(`--listen ${listen}: pods cannot reach a node on a loopback address`);
  const address = fixed ?? (listen === ANY_ADDRESS ? mainAddress(before?.address) : listen);
  if (address === undefined) throw new UsageError('--host-node: this host has no IPv4 address on any network');
  const name = before?.name ?? hostname().toLowerCase();
  const [problem] = isDns1123Subdomain(name);
  if (problem !== undefined)
    throw new UsageError(`--host-node: the hostname ${name} is not a valid node name: ${problem}`);
  return { name, labels: [], ...before, address };
}
