import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { componentMain } from './component-main.ts';
import { eventually } from './eventually.ts';
import { startRealEtcd } from './real-etcd.ts';

export type StoreKind = 'etcd' | 'kv-raft';

/** A single-member store with an empty data directory. Disposal stops it and deletes the directory. */
export interface Store extends AsyncDisposable {
  readonly clientUrl: string;
}

interface NamedStore extends Store {
  /** The member's name. */
  readonly name: string;
}

const ANY_PORT_URL = 'http://127.0.0.1:0';
const ETCD_PORTS = { from: 21_200, to: 21_299 };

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

/** Starts a store and waits until it serves reads. The default is kv-raft, or etcd from the PATH with NARU_TEST_STORE=etcd. */
export async function startStore(
  kind: StoreKind = process.env['NARU_TEST_STORE'] === 'etcd' ? 'etcd' : 'kv-raft',
): Promise<NamedStore> {
  return kind === 'kv-raft' ? await startKvRaft() : await startRealEtcd({ ports: ETCD_PORTS });
}
