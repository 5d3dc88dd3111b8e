// A store, an API server and kubelets, each as a separate process.
import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { RestClient } from '@naru/client';
import { generateKeyPairSync } from 'node:crypto';
import { componentMain } from '@naru/testkit';

interface Listening {
  readonly child: ChildProcess;
  /** Ports by purpose, in the order in which they were announced. */
  readonly ports: readonly { readonly port: number; readonly purpose?: string }[];
}

/** Starts a component and waits for as many `listening` lines as it is to print. */
async function startComponent(name: string, args: readonly string[], sockets: number): Promise<Listening> {
  const child = spawn(process.execPath, [componentMain(name), ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ports: { port: number; purpose?: string }[] = [];
  const last: string[] = [];
  return await new Promise<Listening>((resolve, reject) => {
    child.once('exit', (code) => reject(new Error(`${name} ended with ${code}:\n${last.join('\n')}`)));
    createInterface({ input: child.stdout }).on('line', (line) => {
      last.push(line);
      if (last.length > 20) last.shift();
      if (!line.includes('"msg":"listening"')) return;
      ports.push(JSON.parse(line) as { port: number });
      if (ports.length === sockets) resolve({ child, ports });
    });
  });
}

async function stopComponent(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = new Promise((resolve) => child.once('exit', resolve));
  child.kill(signal);
  await exited;
}

export interface RunningKubelet {
  /** Of its API. */
  readonly port: number;
  readonly rootDir: string;
  stop(signal: NodeJS.Signals): Promise<void>;
}

export class ControlPlane implements AsyncDisposable {
  readonly dir = mkdtempSync(join(tmpdir(), 'kubelet-e2e-'));
  readonly #children: ChildProcess[] = [];
  readonly #kubelets: ChildProcess[] = [];
  #client: RestClient | undefined;
  #nodeClient: RestClient | undefined;
  #server = '';

  get client(): RestClient {
    if (this.#client === undefined) throw new Error('not started');
    return this.#client;
  }

  /** Has the kubelet's identity. */
  get nodeClient(): RestClient {
    return (this.#nodeClient ??= new RestClient({ server: this.#server, bearerToken: 'node-token' }));
  }

  async start(): Promise<void> {
    const { dir } = this;
    const store = await startComponent(
      'kv-raft',
      [
        `--data-dir=${join(dir, 'store')}`,
        '--listen-client-urls=http://127.0.0.1:0',
        '--listen-peer-urls=http://127.0.0.1:0',
      ],
      2,
    );
    this.#children.push(store.child);
    const storePort = store.ports.find(({ purpose }) => purpose === 'client')?.port;
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    writeFileSync(join(dir, 'sa.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
    writeFileSync(
      join(dir, 'tokens.csv'),
      'admin-token,admin,1,"system:masters"\nnode-token,system:node:node-1,2,"system:nodes"\n',
    );
    const api = await startComponent(
      'apiserver',
      [
        `--etcd-servers=http://127.0.0.1:${storePort}`,
        '--bind-address=127.0.0.1',
        '--secure-port=0',
        '--service-cluster-ip-range=127.97.0.0/16',
        '--service-account-issuer=https://kubernetes.default.svc',
        `--service-account-signing-key-file=${join(dir, 'sa.key')}`,
        `--service-account-key-file=${join(dir, 'sa.key')}`,
        `--token-auth-file=${join(dir, 'tokens.csv')}`,
        '--authorization-mode=Node,RBAC',
        '--enable-admission-plugins=NodeRestriction',
      ],
      1,
    );
    this.#children.push(api.child);
    this.#server = `http://127.0.0.1:${api.ports[0]?.port}`;
    this.#client = new RestClient({ server: this.#server, bearerToken: 'admin-token' });
    writeFileSync(
      join(dir, 'kubelet.kubeconfig'),
      JSON.stringify({
        apiVersion: 'v1',
        kind: 'Config',
        'current-context': 'c',
        contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
        clusters: [{ name: 'c', cluster: { server: this.#server } }],
        users: [{ name: 'u', user: { token: 'node-token' } }],
      }),
    );
  }

  async startKubelet(args: readonly string[] = []): Promise<RunningKubelet> {
    const rootDir = join(this.dir, 'node-1');
    const { child, ports } = await startComponent(
      'kubelet',
      [
        `--kubeconfig=${join(this.dir, 'kubelet.kubeconfig')}`,
        '--hostname-override=node-1',
        '--node-ip=127.0.0.1',
        `--root-dir=${rootDir}`,
        '--port=0',
        '--pod-cidr=127.98.0.0/16',
        '--healthz-bind-address=',
        ...args,
      ],
      1,
    );
    this.#kubelets.push(child);
    return {
      port: ports[0]?.port ?? 0,
      rootDir,
      stop: async (signal) => await stopComponent(child, signal),
    };
  }

  /** Ends everything, the pods' processes too. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#kubelets) await stopComponent(child, 'SIGKILL');
    const cleanup = spawn(
      process.execPath,
      [componentMain('kubelet'), '--cleanup', '--cleanup-grace-period=0s', `--root-dir=${join(this.dir, 'node-1')}`],
      { stdio: 'ignore' },
    );
    await new Promise((resolve) => cleanup.once('exit', resolve));
    await this.#client?.[Symbol.asyncDispose]();
    await this.#nodeClient?.[Symbol.asyncDispose]();
    for (const child of this.#children.toReversed()) await stopComponent(child, 'SIGKILL');
    rmSync(this.dir, { recursive: true, force: true });
  }
}
