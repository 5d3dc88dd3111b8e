/** Checks that a cluster's addresses exist and its ports are free before any process is started. */
import { createServer } from 'node:net';
import type { HostPort } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { RefusedError } from '../base/errors.ts';
import { ANY_ADDRESS, KUBE_PROXY_HEALTH_PORT, KUBELET_HEALTH_PORT, KUBELET_PORT } from '../spec/ports.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import { addressesOf } from './host-addresses.ts';

/** The addresses on which a process will listen, derived from its flags and its health URL. */
function listenersOf({ healthUrl, args, networkNamespace }: ProcessSpec): readonly HostPort[] {
  // A process in its own network namespace cannot conflict with the host's ports.
  if (networkNamespace !== undefined || healthUrl.startsWith('unix:')) return [];
  const flags = new Map(args.map((each) => [each.slice(2, each.indexOf('=')), each.slice(each.indexOf('=') + 1)]));
  const [address, port] = [flags.get('address'), flags.get('port')];
  const metrics = flags.get('metrics-bind-address') ?? '';
  const metricsUrl = URL.parse(`http://${metrics}`)?.href ?? [];
  const urls = [healthUrl, metricsUrl, flags.get('listen-peer-urls')?.split(',') ?? []]
    .flat()
    .map((each) => new URL(each));
  return [
    ...urls.map(({ hostname: host, port: own }) => ({ host, port: Number(own) })),
    ...(address === undefined || port === undefined ? [] : [{ host: address, port: Number(port) }]),
  ];
}

/** The code of the error with which listening fails; undefined if it succeeds. */
async function listenError({ host, port }: HostPort): Promise<string | undefined> {
  const server = createServer();
  return await new Promise((resolve) => {
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

export const hasAddress = async (host: string): Promise<boolean> =>
  (await listenError({ host, port: 0 })) !== 'EADDRNOTAVAIL';

/** @throws RefusedError if the host does not have the address that `flag` has set */
export async function requireAddress(flag: 'listen' | 'node-ip', address: string | undefined): Promise<void> {
  if (address !== undefined && !(await hasAddress(address))) throw missingAddress(flag, address);
}

export function missingAddress(flag: 'listen' | 'node-ip', address: string): RefusedError {
  const own = addressesOf(ANY_ADDRESS);
  const none =
    flag === 'listen'
      ? `--listen ${ANY_ADDRESS} for all, or --listen '' for localhost only`
      : "or --node-ip '' to detect it at each start";
  return new RefusedError(
    `--${flag} ${address}: this host does not have that address (it has ${own.join(', ') || 'none'}). Pass --${flag} with another one, ${none}`,
  );
}

async function adviceFor({ host, port }: HostPort, portBase: number | undefined): Promise<string> {
  const stop = 'stop the process that listens on this port, possibly on 0.0.0.0';
  const example = portBase && `for example --port-base ${portBase > 64_000 ? portBase - 1000 : portBase + 1000}`;
  if (![KUBELET_HEALTH_PORT, KUBELET_PORT, KUBE_PROXY_HEALTH_PORT].includes(port))
    return example ? `choose another port range, ${example}` : 'stop the program or the other cluster that uses it';
  // If the port is free on an unused address of the loopback block, its listener is not on 0.0.0.0, but has this node's address.
  const [block] = /^127\.[1-9]\d*/u.exec(host) ?? [];
  if (block === undefined || (await listenError({ host: `${block}.237.1`, port })) !== undefined) return stop;
  const cause =
    'clusters share their node addresses if their port bases are in the same hundred, or a multiple of 6200 apart';
  return `${cause}. Stop the other cluster${example ? `, or choose another hundred, ${example}` : ''}`;
}

/**
 * A one-line message that names the first port already in use and the remedy; undefined if all ports are free. `portBase` is used
 * to suggest another port range, unless it is undefined because the cluster exists.
 * `others` are further ports of 127.0.0.1.
 */
export async function describePortConflict(
  processes: readonly ProcessSpec[],
  portBase: number | undefined,
  others: readonly { readonly name: string; readonly port: number }[] = [],
): Promise<string | undefined> {
  const users = [
    ...processes.map((each) => ({ name: each.name, listeners: listenersOf(each) })),
    ...others.map(({ name, port }) => ({ name, listeners: [{ host: LOOPBACK, port }] })),
  ];
  for (const spec of users)
    for (const listener of spec.listeners) {
      // The process reports any other error itself when it starts.
      if ((await listenError(listener)) !== 'EADDRINUSE') continue;
      const { host, port } = listener;
      return `cannot start ${spec.name}: ${host}:${port} is already in use; ${await adviceFor(listener, portBase)}`;
    }
  return undefined;
}
