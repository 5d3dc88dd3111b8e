import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';

export interface HostNetwork {
  /** The IPv4 addresses that the node's name resolves to. */
  readonly resolved: readonly string[];
  /** The IPv4 addresses of each interface. */
  readonly interfaces: Readonly<Record<string, readonly string[]>>;
  /** The content of /proc/net/route. */
  readonly routes: string;
}

/**
 * Chooses the node's IP as upstream does without `--node-ip`: an address of the host that the node's name resolves to, or else
 * the first address of the default route's interface. Loopback and link-local addresses do not count.
 */
export function chooseNodeIP({ resolved, interfaces, routes }: HostNetwork): string | undefined {
  const own = Object.values(interfaces).flat();
  const routed = routes
    .split('\n')
    .map((line) => line.split(/\s+/u))
    .filter((columns) => columns[1] === '00000000' && columns[7] === '00000000')
    .toSorted((a, b) => Number(a[6]) - Number(b[6]))
    .flatMap(([name = '']) => interfaces[name] ?? []);
  return [...resolved.filter((each) => own.includes(each)), ...routed].find(
    (each) => !/^(?:127|169\.254)\./u.test(each),
  );
}

export async function defaultNodeIP(nodeName: string): Promise<string | undefined> {
  const resolved = await lookup(nodeName, { all: true, family: 4 }).catch(() => []);
  const interfaces = Object.entries(networkInterfaces()).map(
    ([name, all = []]) => [name, all.filter(({ family }) => family === 'IPv4').map(({ address }) => address)] as const,
  );
  return chooseNodeIP({
    resolved: resolved.map(({ address }) => address),
    interfaces: Object.fromEntries(interfaces),
    routes: await readFile('/proc/net/route', 'latin1').catch(() => ''),
  });
}
