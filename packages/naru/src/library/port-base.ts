import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { resolves } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { describePortConflict } from '../host/port-conflict.ts';
import { describeCluster } from '../machine/describe-machine.ts';
import { LOOPBACK_BLOCKS } from '../nodes/loopback-nodes.ts';
import { defaultOptions, type ClusterOptions } from '../spec/options.ts';
import { PORTS_PER_CLUSTER } from '../spec/ports.ts';

/** The port bases from here on lie below the NodePorts and the ephemeral ports. Each has its own block of loopback addresses. */
const FIRST_PORT_BASE = 20_400;

async function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy());
  return (await resolves(once(server.listen({ host: LOOPBACK, port }), 'listening'))) ? server.unref() : undefined;
}

/**
 * Finds a port base whose ports and addresses are free. Until disposal it listens on the last port of the range, which the cluster
 * does not use, so that clusters that start at the same time choose different ranges.
 * @throws Error if all are taken
 */
export async function reservePortBase(
  nodes: Pick<ClusterOptions, 'nodes' | 'nodeGroups' | 'ipFamily'>,
): Promise<Disposable & { readonly portBase: number }> {
  for (let i = 0; i < LOOPBACK_BLOCKS; i++) {
    const portBase = FIRST_PORT_BASE + i * PORTS_PER_CLUSTER;
    const lock = await tryListen(portBase + PORTS_PER_CLUSTER - 1);
    if (lock === undefined) continue;
    const { processes } = describeCluster({ ...defaultOptions, dataDir: '/', runtime: 'hollow', portBase, ...nodes });
    if ((await describePortConflict(processes, portBase)) === undefined)
      return { portBase, [Symbol.dispose]: () => void lock.close() };
    lock.close();
  }
  throw new Error(`none of the ${LOOPBACK_BLOCKS} port ranges from ${FIRST_PORT_BASE} on is free`);
}
