/**
 * The tests' port allocator, for programs that cannot listen on port 0. Ports are reserved in blocks, against every other test
 * process on the machine, and lie below the NodePorts and the ephemeral ports.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';

/** Reserves a value for `naru up --port-base`, and with it the cluster's address ranges, until disposal or the end of the process. */
export async function reservePortBase(): Promise<Disposable & { readonly portBase: number }> {
  // Loaded at first use, because it imports much of the CLI.
  const { reservePortBase: reserve } = await import('@naru/naru/port-base');
  return await reserve({ nodes: 2 });
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen({ host: '127.0.0.1', port });
  return await once(server, 'listening').then(
    async () => await new Promise((resolve) => server.close(() => resolve(true))),
    () => false,
  );
}

async function* unusedPorts(): AsyncGenerator<number, never> {
  for (;;) {
    const { portBase } = await reservePortBase();
    // The block's last port is its lock.
    for (let port = portBase; port < portBase + 99; port++) if (await isFree(port)) yield port;
  }
}

const ports = unusedPorts();

/** A port that no other call or test process receives while this process runs. Prefer port 0 where the server reports its port. */
export async function freePort(): Promise<number> {
  return (await ports.next()).value;
}

export async function freePorts(count: number): Promise<number[]> {
  return await Promise.all(Array.from({ length: count }, freePort));
}
