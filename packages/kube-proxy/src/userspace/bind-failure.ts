import { allowPortCommand } from '@naru/node';

/** Why a Service's address could not be bound, and the remedy. `lowestPort` is the lowest that this process may bind. */
export function explainBindFailure(error: NodeJS.ErrnoException, port: number, lowestPort: number): string {
  if (error.code === 'EACCES' && port < lowestPort)
    return `${error.message}. Ports below ${lowestPort} need root: give the Service a port of ${lowestPort} or above, or run \`${allowPortCommand(port)}\`; kube-proxy retries`;
  if (error.code === 'EADDRINUSE')
    return `${error.message}. Stop the process that uses the port, or change the Service's port; kube-proxy retries`;
  if (error.code === 'EADDRNOTAVAIL')
    return `${error.message}. The userspace mode serves only local addresses: add the address to this node, or use --proxy-mode=nftables`;
  return error.message;
}
