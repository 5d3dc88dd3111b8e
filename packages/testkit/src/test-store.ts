import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { componentMain } from './component-main.ts';
import { eventually } from './eventually.ts';
import { startRealEtcd } from './real-etcd.ts';
import { testEnvironment } from './test-environment.ts';

export type StoreKind = 'in-memory' | 'kv-raft' | 'etcd';

/** A single-member store with an empty data directory. Disposal stops it and deletes the directory. */
export interface Store extends AsyncDisposable {
  readonly clientUrl: string;
  /** Serves an in-process connection. Only the in-memory store has it. */
  readonly accept?: (stream: Duplex) => void;
}

interface NamedStore extends Store {
  /** The member's name. */
  readonly name: string;
}

const ANY_PORT_URL = 'http://127.0.0.1:0';
const ETCD_PORTS = { from: 21_200, to: 21_299 };

async function startInProcess(): Promise<NamedStore> {
  const { startInMemory } = await import('@naru/kv-raft');
  const server = await startInMemory(testEnvironment());
  const sockets = new Set<Socket>();
  const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    sockets.add(socket.once('close', () => sockets.delete(socket)));
    server.accept(socket);
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  return {
    name: 'default',
    clientUrl: `http://127.0.0.1:${(listener.address() as AddressInfo).port}`,
    accept: (stream) => server.accept(stream),
    [Symbol.asyncDispose]: async () => {
      listener.close();
      for (const socket of sockets) socket.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}

async function startKvRaft(): Promise<NamedStore> {
  const dataDir = await mkdtemp(join(tmpdir(), 'naru-kv-'));
  const name = 'a';
  const urlFlags = ['listen-client-urls', 'advertise-client-urls', 'listen-peer-urls', 'initial-advertise-peer-urls'];
  const args = [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--initial-cluster=${name}=${ANY_PORT_URL}`,
    ...urlFlags.map((flag) => `--${flag}=${ANY_PORT_URL}`),
  ];
  const child = spawn(process.execPath, [componentMain('kv-raft'), ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'close');
  // Kill the store on exit, because a test file that throws outside its tests skips disposal.
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  const stop = async (): Promise<void> => {
    process.off('exit', kill);
    kill();
    await exited;
    await rm(dataDir, { recursive: true, force: true });
  };
  try {
    const clientUrl = await new Promise<string>((resolve, reject) => {
      let lastLine = '';
      createInterface({ input: child.stdout }).on('line', (line) => {
        lastLine = line;
        if (!line.includes('"msg":"listening"')) return;
        const { port, purpose } = JSON.parse(line) as { readonly port: number; readonly purpose: string };
        if (purpose === 'client') resolve(`http://127.0.0.1:${port}`);
      });
      exited.then(() => reject(new Error(`kv-raft exited with ${child.exitCode}: ${lastLine}`)), reject);
    });
    await eventually(async () => {
      const answer = await fetch(`${clientUrl}/v3/kv/range`, { method: 'POST', body: '{"key":"AA=="}' });
      if (!answer.ok) throw new Error(`kv-raft returned HTTP ${answer.status}`);
    });
    return { name, clientUrl, [Symbol.asyncDispose]: stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/**
 * Starts a store and waits until it serves reads. The default is `in-memory`, or `etcd` with NARU_TEST_STORE=etcd.
 * - `in-memory` runs in this process. It serves only the JSON gateway, so a gRPC client needs another kind.
 * - `kv-raft` and `etcd` (from the PATH) are processes with a data directory.
 */
export async function startStore(
  kind: StoreKind = process.env['NARU_TEST_STORE'] === 'etcd' ? 'etcd' : 'in-memory',
): Promise<NamedStore> {
  if (kind === 'in-memory') return await startInProcess();
  return kind === 'kv-raft' ? await startKvRaft() : await startRealEtcd({ ports: ETCD_PORTS });
}
