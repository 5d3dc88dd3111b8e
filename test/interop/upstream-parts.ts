/** A control plane whose parts are Kubernetes' own or ours, and our hollow nodes. */
import { spawn, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { closeSync, openSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { componentMain, eventually, freePort, runProgram, startStore, type Store } from '@naru/testkit';
import { Agent, request, type Dispatcher } from 'undici';
import { apiserverFlags } from './apiserver-flags.ts';
import { upstreamProgram } from './upstream-programs.ts';
import { CertificateAuthority } from '../../packages/naru/src/pki/certificate-authority.ts';

/** kube-apiserver can take over a minute to start while other tests share the cores. */
const READY_DEADLINE_MS = 180_000;
const oursOf = {
  'kube-apiserver': 'apiserver',
  'kube-controller-manager': 'controller-manager',
  'kube-scheduler': 'scheduler',
  kubelet: 'kubelet',
} as const;
type Part = keyof typeof oursOf;
const parts = Object.keys(oursOf) as readonly Part[];

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}

export class UpstreamParts implements AsyncDisposable {
  readonly dir: string;
  readonly port: number;
  readonly #etcd: Store;
  readonly #children: ChildProcess[] = [];
  readonly #agent = new Agent({ connect: { rejectUnauthorized: false } });

  private constructor(dir: string, etcd: Store, port: number) {
    this.dir = dir;
    this.#etcd = etcd;
    this.port = port;
    process.once('exit', () => {
      for (const child of this.#children) child.kill('SIGKILL');
    });
  }

  /** Starts etcd, and writes certificates and a kubeconfig. Starts no component. */
  static async prepare(): Promise<UpstreamParts> {
    const dir = await mkdtemp(join(tmpdir(), 'naru-upstream-'));
    const parts = new UpstreamParts(dir, await startStore('etcd'), await freePort());
    await parts.#writeCertificates();
    return parts;
  }

  async #writeCertificates(): Promise<void> {
    const authority = await CertificateAuthority.create('reference');
    const hosts = ['127.0.0.1', '10.0.0.1', 'localhost', 'kubernetes.default.svc'];
    const pairs = {
      ca: authority.pem,
      apiserver: await authority.issue({ commonName: 'kube-apiserver', hosts, usages: ['server'] }),
      admin: await authority.issue({ commonName: 'admin', organizations: ['system:masters'], usages: ['client'] }),
      'front-proxy': await authority.issue({ commonName: 'front-proxy', usages: ['client'] }),
    };
    for (const [name, { cert, key }] of Object.entries(pairs)) {
      await writeFile(join(this.dir, `${name}.crt`), cert);
      await writeFile(join(this.dir, `${name}.key`), key);
    }
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    await writeFile(join(this.dir, 'sa.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
    await writeFile(join(this.dir, 'tokens.csv'), 'secret,bench,bench,system:masters\n');
    const base64 = (text: string): string => Buffer.from(text).toString('base64');
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [
        {
          name: 'c',
          cluster: {
            server: `https://127.0.0.1:${this.port}`,
            'certificate-authority-data': base64(pairs.ca.cert),
          },
        },
      ],
      users: [
        {
          name: 'u',
          user: {
            'client-certificate-data': base64(pairs.admin.cert),
            'client-key-data': base64(pairs.admin.key),
          },
        },
      ],
      contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
      'current-context': 'x',
    };
    await writeFile(this.kubeconfig, JSON.stringify(kubeconfig));
  }

  get kubeconfig(): string {
    return join(this.dir, 'admin.kubeconfig');
  }

  /** Disposing of the result stops the part early. */
  start(part: Part, by: 'upstream' | 'ours', flags: readonly string[]): AsyncDisposable {
    const log = openSync(join(this.dir, `${part}.log`), 'a');
    const [command, ...first] =
      by === 'upstream' ? [upstreamProgram(part)] : [process.execPath, componentMain(oursOf[part])];
    const child = spawn(command, [...first, ...flags], { cwd: this.dir, stdio: ['ignore', log, log] });
    closeSync(log);
    this.#children.push(child);
    return { [Symbol.asyncDispose]: async () => await kill(child) };
  }

  async startApiserver(by: 'upstream' | 'ours', ...flags: readonly string[]): Promise<void> {
    this.start('kube-apiserver', by, [
      ...apiserverFlags({ port: this.port, etcdServers: this.#etcd.clientUrl, authorizationMode: 'Node,RBAC' }),
      '--enable-admission-plugins=NodeRestriction',
      '--allow-privileged',
      '--requestheader-client-ca-file=ca.crt',
      '--requestheader-username-headers=X-Remote-User',
      '--requestheader-group-headers=X-Remote-Group',
      '--requestheader-extra-headers-prefix=X-Remote-Extra-',
      '--requestheader-allowed-names=front-proxy',
      '--proxy-client-cert-file=front-proxy.crt',
      '--proxy-client-key-file=front-proxy.key',
      '--kubelet-client-certificate=admin.crt',
      '--kubelet-client-key=admin.key',
      '--max-requests-inflight=4000',
      '--max-mutating-requests-inflight=2000',
      ...flags,
    ]);
    await eventually(async () => (await this.ask('GET', '/readyz')).status === 200, { deadlineMs: READY_DEADLINE_MS });
  }

  /** Our kubelet with pods that run nothing. */
  startHollowNode(name: string, address: string, ...flags: readonly string[]): void {
    this.start('kubelet', 'ours', [
      `--kubeconfig=${this.kubeconfig}`,
      `--hostname-override=${name}`,
      `--node-ip=${address}`,
      `--address=${address}`,
      `--root-dir=${join(this.dir, name)}`,
      '--container-runtime=hollow',
      '--port=0',
      `--healthz-bind-address=${address}:0`,
      ...flags,
    ]);
  }

  /** One request of an administrator; a PATCH is a merge patch. */
  async ask(method: Dispatcher.HttpMethod, path: string, body?: unknown): Promise<{ status: number; text: string }> {
    const answer = await request(`https://127.0.0.1:${this.port}${path}`, {
      method,
      dispatcher: this.#agent,
      headers: {
        authorization: 'Bearer secret',
        'user-agent': 'administrator',
        'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    return { status: answer.statusCode, text: await answer.body.text() };
  }

  async kubectl(...args: readonly string[]): Promise<string> {
    return (await runProgram('kubectl', [`--kubeconfig=${this.kubeconfig}`, ...args])).stdout;
  }

  /** The end of each component's log. */
  async logs(): Promise<string> {
    const texts = await Promise.all(
      parts.map(async (name) => {
        const text = await readFile(join(this.dir, `${name}.log`), 'utf8').catch(() => '');
        return `--- ${name}\n${text.slice(-2000)}`;
      }),
    );
    return texts.join('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#children.map(kill));
    await this.#agent.destroy();
    await this.#etcd[Symbol.asyncDispose]();
    await rm(this.dir, { recursive: true, force: true });
  }
}
