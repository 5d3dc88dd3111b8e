// The real API server on kv-raft, started on import and stopped at the end of the test file.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { RestClient } from '@naru/client';
import { componentMain, startStore } from '@naru/testkit';
import t from 'tap';

const folder = await mkdtemp(join(tmpdir(), 'naru-scheduler-'));
t.teardown(async () => await rm(folder, { recursive: true }));

interface Process {
  readonly child: ChildProcess;
  readonly port: number;
  /** How often it has logged this message. */
  readonly said: (message: string) => number;
  readonly exited: Promise<number | null>;
}

/** Starts a component and waits for its `listening` line. */
export async function start(name: string, args: readonly string[]): Promise<Process> {
  const main = componentMain(name);
  const child = spawn(process.execPath, [main, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit').then(([code]) => code as number | null);
  t.teardown(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const lines: string[] = [];
  const port = await new Promise<number>((resolve, reject) => {
    createInterface({ input: child.stdout }).on('line', (line) => {
      lines.push(line);
      const entry = JSON.parse(line) as { readonly msg?: string; readonly port?: number };
      if (entry.msg === 'listening' && entry.port !== undefined) resolve(entry.port);
    });
    void exited.then((code) => reject(new Error(`${name} ended with ${code}: ${lines.join('\n')}`)));
  });
  return { child, port, exited, said: (message) => lines.filter((line) => line.includes(`"msg":"${message}"`)).length };
}

const tokens = join(folder, 'tokens.csv');
await writeFile(tokens, 'admin,admin,1,"system:masters"\nscheduler,system:kube-scheduler,2,\n');
const storeProcess = await startStore();
t.teardown(async () => await storeProcess[Symbol.asyncDispose]());
export const apiserver = await start('apiserver', [
  `--etcd-servers=${storeProcess.clientUrl}`,
  '--bind-address=127.0.0.1',
  '--secure-port=0',
  `--token-auth-file=${tokens}`,
  '--authorization-mode=Node,RBAC',
]);
export const server = `http://127.0.0.1:${apiserver.port}`;
export const client = new RestClient({ server, bearerToken: 'admin' });
t.teardown(async () => await client[Symbol.asyncDispose]());
export const kubeconfig = join(folder, 'scheduler.kubeconfig');
await writeFile(
  kubeconfig,
  JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'c', cluster: { server } }],
    users: [{ name: 'u', user: { token: 'scheduler' } }],
    contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'x',
  }),
);
