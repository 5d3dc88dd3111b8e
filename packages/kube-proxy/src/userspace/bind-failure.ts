import type { Service } from '@naru/api';
import { allowPortCommand } from '@naru/node';

const needsRoot = (error: NodeJS.ErrnoException, port: number, lowestPort: number): boolean =>
  error.code === 'EACCES' && port < lowestPort;

/**
 * Whether every cluster without root has this failure, and works all the same: its pods get the direct addresses of the API and of
 * cluster-dns. A `kube-dns` with a selector leads to another DNS server, which pods reach only through the Service.
 */
export function isHarmlessBindFailure(
  { metadata, spec }: Service,
  error: Error,
  port: number,
  lowestPort: number,
): boolean {
  const isBuiltIn = ['default/kubernetes', 'kube-system/kube-dns'].includes(`${metadata.namespace}/${metadata.name}`);
  return isBuiltIn && spec?.selector === undefined && needsRoot(error, port, lowestPort);
}

/** Why a Service's address could not be bound, and the remedy. `lowestPort` is the lowest that this process may bind. */
export function explainBindFailure(error: NodeJS.ErrnoException, port: number, lowestPort: number): string {
  if (needsRoot(error, port, lowestPort))
    return `${error.message}. Ports below ${lowestPort} need root: give the Service a port of ${lowestPort} or above, or run \`${allowPortCommand(port)}\`; kube-proxy retries`;
  if (error.code === 'EADDRINUSE')
    return `${error.message}. Stop the process that uses the port, or change the Service's port; kube-proxy retries`;
  if (error.code === 'EADDRNOTAVAIL')
    return `${error.message}. The userspace mode serves only local addresses: add the address to this node, or use --proxy-mode=nftables`;
  return error.message;
}
