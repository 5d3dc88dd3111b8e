import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually, freePorts, type StoreCluster } from '@naru/testkit';
import { Agent, request, type Dispatcher } from 'undici';
import { CertificateAuthority } from '../../packages/naru/src/pki/certificate-authority.ts';
import { apiserverFlags } from '../../test/interop/apiserver-flags.ts';
import { upstreamProgram } from '../../test/interop/upstream-programs.ts';
import type { Side } from '../compare.ts';
import { commandAtCommit } from '../command-at-commit.ts';
import { membersCpuSeconds, membersResidentMiB, startStoreCluster } from '../kv/store-cluster.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';
import { endProgram, startProgram, type Program } from '../program.ts';
import { NAMESPACE } from './objects.ts';

const READY_DEADLINE_MS = 120_000;
const READY_POLL_MS = 10;
const CONNECTIONS = 32;

/** Of a user in system:masters. */
export const TOKEN = 'bench-of-apiservers';
/** Of a ServiceAccount, whose requests priority and fairness limits. */
export const WORKLOAD_TOKEN = 'bench-of-workloads';
export const WORKLOAD_USER = 'system:serviceaccount:default:workload';

interface Apiserver {
  readonly url: string;
  readonly program: Program;
}

/** A store, and apiservers on it: ours on kv-raft, or kube-apiserver 1.34 on etcd, with the same flags. */
export class ApiSystem implements AsyncDisposable {
  readonly side: Side;
  readonly dir: string;
  /** How long the store took to start and elect itself. */
  readonly storeStartMs: number;
  readonly store: StoreCluster;
  readonly #agent = new Agent({
    connect: { rejectUnauthorized: false },
    connections: CONNECTIONS,
    bodyTimeout: 0,
    allowH2: false,
  });
  readonly #apiservers: Apiserver[] = [];
  /** Of naru, if it is not this checkout. */
  #commit: string | undefined;

  private constructor(side: Side, dir: string, store: StoreCluster, storeStartMs: number) {
    this.side = side;
    this.dir = dir;
    this.store = store;
    this.storeStartMs = storeStartMs;
  }

  /** The store and certificates; no apiserver yet. */
  static async prepare(side: Side, storeMembers = 1, commit?: string): Promise<ApiSystem> {
    const dir = await mkdtemp(join(tmpdir(), 'naru-bench-apiserver-'));
    await writeCertificates(dir);
    const startMs = performance.now();
    const store = await startStoreCluster(side === 'ours' ? 'kv-raft' : 'etcd', storeMembers, commit);
    const system = new ApiSystem(side, dir, store, performance.now() - startMs);
    system.#commit = commit;
    return system;
  }

  /** With one apiserver, and the ServiceAccount that Pods need. */
  static async start(side: Side, commit?: string): Promise<ApiSystem> {
    const system = await ApiSystem.prepare(side, 1, commit);
    try {
      await system.startApiserver();
      await system.createServiceAccount();
      return system;
    } catch (error) {
      await system[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** URLs of the apiservers, the first one first. */
  get urls(): readonly string[] {
    return this.#apiservers.map((each) => each.url);
  }

  /** The process ID of the first API server. */
  get pid(): number | undefined {
    return this.#apiservers[0]?.program.child.pid;
  }

  get url(): string {
    return this.urls[0] ?? '';
  }

  /** Starts one more apiserver; resolves when /readyz says ok. @returns how long that took, in milliseconds */
  async startApiserver(flags: readonly string[] = []): Promise<number> {
    const [port = 0] = await freePorts(1);
    const command =
      this.side === 'ours'
        ? await commandAtCommit(this.#commit, 'apiserver')
        : ([upstreamProgram('kube-apiserver')] as const);
    const started = performance.now();
    const program = startProgram([...command, ...flagsOf(port, this.store.urls.join()), ...flags], { cwd: this.dir });
    const url = `https://127.0.0.1:${port}`;
    this.#apiservers.push({ url, program });
    while (!(await this.#isReady(url))) {
      if (program.child.exitCode !== null) throw new Error(`apiserver (${this.side}) ended: ${program.output()}`);
      if (performance.now() - started > READY_DEADLINE_MS)
        throw new Error(`apiserver (${this.side}) is not ready: ${program.output()}`);
      await delay(READY_POLL_MS);
    }
    return performance.now() - started;
  }

  async #isReady(url: string): Promise<boolean> {
    return await this.call('GET', '/readyz', undefined, url).then(
      () => true,
      () => false,
    );
  }

  /** Ends the newest apiserver. */
  async stopApiserver(): Promise<void> {
    const apiserver = this.#apiservers.pop();
    if (apiserver !== undefined) await endProgram(apiserver.program, 'SIGTERM');
  }

  /** One request. @returns the answer's body @throws Error when it is not a success */
  async call(method: Dispatcher.HttpMethod, path: string, body?: object, url = this.url): Promise<string> {
    const answer = await request(`${url}${path}`, {
      method,
      dispatcher: this.#agent,
      headers: {
        authorization: `Bearer ${TOKEN}`,
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
      },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await answer.body.text();
    if (answer.statusCode >= 300) throw new Error(`${method} ${path}: ${answer.statusCode} ${text.slice(0, 500)}`);
    return text;
  }

  /** Reads a response without keeping it. @returns its size in bytes */
  async download(path: string, accept: string): Promise<number> {
    const headers = { authorization: `Bearer ${TOKEN}`, accept };
    const { statusCode, body } = await request(`${this.url}${path}`, { dispatcher: this.#agent, headers });
    if (statusCode !== 200) throw new Error(`GET ${path}: ${statusCode} ${await body.text()}`);
    let bytes = 0;
    for await (const chunk of body) bytes += (chunk as Buffer).length;
    return bytes;
  }

  /** Creates many objects, as many at once as there are connections. */
  async createAll(path: string, objects: readonly object[]): Promise<void> {
    const rest = objects.values();
    const create = async (): Promise<void> => {
      for (const object of rest) await this.call('POST', path, object);
    };
    await Promise.all(Array.from({ length: CONNECTIONS }, create));
  }

  /** What no controller makes here: Pods are refused without it. */
  async createServiceAccount(): Promise<void> {
    const body = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } };
    // Ready is not yet having the namespace.
    await eventually(async () => await this.call('POST', `/api/v1/namespaces/${NAMESPACE}/serviceaccounts`, body), {
      deadlineMs: READY_DEADLINE_MS,
    });
  }

  /** CPU seconds that the apiservers have used so far. */
  async cpuSeconds(): Promise<number> {
    const each = await Promise.all(this.#apiservers.map(async ({ program }) => await cpuSecondsOf(program.child.pid)));
    return each.reduce((sum, seconds) => sum + seconds, 0);
  }

  async storeCpuSeconds(): Promise<number> {
    return await membersCpuSeconds(this.store);
  }

  async storeResidentMiB(): Promise<number> {
    const [member = Number.NaN] = await membersResidentMiB(this.store);
    return member;
  }

  /** Of the first apiserver. */
  async residentMiB(): Promise<number> {
    return await residentMiBOf(this.pid);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#apiservers.map(async ({ program }) => await endProgram(program, 'SIGTERM')));
    await this.#agent.destroy();
    // Only a process that exits by itself writes its CPU profile.
    if (this.side === 'ours') await this.store.stopAll('SIGTERM');
    await this.store[Symbol.asyncDispose]();
    await rm(this.dir, { recursive: true, force: true });
  }
}

async function writeCertificates(dir: string): Promise<void> {
  const authority = await CertificateAuthority.create('bench');
  const hosts = ['127.0.0.1', '10.0.0.1', 'localhost', 'kubernetes.default.svc'];
  const pairs = {
    ca: authority.pem,
    apiserver: await authority.issue({ commonName: 'kube-apiserver', hosts, usages: ['server'] }),
    kubelet: await authority.issue({ commonName: 'admin', organizations: ['system:masters'], usages: ['client'] }),
  };
  for (const [name, { cert, key }] of Object.entries(pairs)) {
    await writeFile(join(dir, `${name}.crt`), cert);
    await writeFile(join(dir, `${name}.key`), key);
  }
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  await writeFile(join(dir, 'sa.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
  await writeFile(
    join(dir, 'tokens.csv'),
    `${TOKEN},bench,bench,system:masters\n${WORKLOAD_TOKEN},${WORKLOAD_USER},workload,system:serviceaccounts\n`,
  );
}

function flagsOf(port: number, etcdServers: string): readonly string[] {
  return [
    ...apiserverFlags({ port, etcdServers, authorizationMode: 'Node,RBAC' }),
    '--enable-admission-plugins=NodeRestriction',
    '--allow-privileged',
    '--kubelet-client-certificate=kubelet.crt',
    '--kubelet-client-key=kubelet.key',
    '--max-requests-inflight=4000',
    '--max-mutating-requests-inflight=2000',
  ];
}
