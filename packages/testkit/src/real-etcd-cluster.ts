import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from './eventually.ts';
import { runProgram } from './process-cluster.ts';
import { TestAuthority } from './test-authority.ts';

interface Member {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  child?: ChildProcess;
}

/** A three-member cluster of the `etcd` on the PATH, restored from a snapshot. It requires TLS client certificates. */
export class RealEtcdCluster implements AsyncDisposable {
  /** Paths of the CA certificate, the client certificate and the client key. */
  readonly tls: Readonly<Record<'ca' | 'cert' | 'key', string>>;
  readonly #directory: string;
  readonly #members: readonly Member[];
  readonly #killAll = (): void => {
    for (const { child } of this.#members) child?.kill('SIGKILL');
  };

  private constructor(directory: string, firstPort: number) {
    this.#directory = directory;
    this.tls = { ca: this.#path('ca.crt'), cert: this.#path('client.crt'), key: this.#path('client.key') };
    this.#members = [0, 1, 2].map((i) => ({
      name: `etcd-${i + 1}`,
      clientUrl: `https://127.0.0.1:${firstPort + 2 * i}`,
      peerUrl: `http://127.0.0.1:${firstPort + 2 * i + 1}`,
    }));
    process.once('exit', this.#killAll);
  }

  /** Uses six consecutive ports starting at `firstPort`. Resolves when all members are healthy. */
  static async restore(snapshot: string, firstPort: number): Promise<RealEtcdCluster> {
    const cluster = new RealEtcdCluster(await mkdtemp(join(tmpdir(), 'naru-etcd-')), firstPort);
    try {
      await cluster.#issueCertificates();
      for (const member of cluster.#members) await cluster.#start(member, snapshot);
      await eventually(async () => await cluster.etcdctl('endpoint', 'health'));
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  get clientUrls(): readonly string[] {
    return this.#members.map(({ clientUrl }) => clientUrl);
  }

  /** Runs etcdctl against the running members; resolves with its output. */
  async etcdctl(...args: readonly string[]): Promise<string> {
    const { ca, cert, key } = this.tls;
    const endpoints = this.#members.filter(({ child }) => child?.killed === false).map(({ clientUrl }) => clientUrl);
    const flags = [`--endpoints=${endpoints.join()}`, `--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
    return (await runProgram('etcdctl', [...flags, ...args])).stdout;
  }

  /** Kills the leader with SIGKILL. @returns its client URL */
  async killLeader(): Promise<string> {
    const leader = await eventually(async () => {
      const rows = (await this.etcdctl('endpoint', 'status')).split('\n').map((line) => line.split(', '));
      // The first boolean column is IS LEADER.
      const url = rows.find((row) => row.find((cell) => cell === 'true' || cell === 'false') === 'true')?.[0];
      return this.#members.find(({ clientUrl }) => clientUrl === url) ?? false;
    });
    await kill(leader);
    return leader.clientUrl;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#members.map(kill));
    process.off('exit', this.#killAll);
    await rm(this.#directory, { recursive: true, force: true });
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  async #issueCertificates(): Promise<void> {
    const authority = await TestAuthority.create('etcd-ca');
    await writeFile(this.tls.ca, authority.cert);
    for (const name of ['server', 'client']) {
      const { cert, key } = await authority.issue({ subject: [{ CN: [name] }], hosts: ['127.0.0.1'] });
      await writeFile(this.#path(`${name}.crt`), cert);
      await writeFile(this.#path(`${name}.key`), key);
    }
  }

  async #start(member: Member, snapshot: string): Promise<void> {
    const { name, clientUrl, peerUrl } = member;
    const identity = [
      `--name=${name}`,
      `--data-dir=${this.#path(name)}`,
      `--initial-cluster=${this.#members.map((each) => `${each.name}=${each.peerUrl}`).join()}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
    await runProgram('etcdctl', ['snapshot', 'restore', snapshot, ...identity]);
    const serving = [
      `--listen-peer-urls=${peerUrl}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--cert-file=${this.#path('server.crt')}`,
      `--key-file=${this.#path('server.key')}`,
      `--trusted-ca-file=${this.tls.ca}`,
      '--client-cert-auth',
    ];
    member.child = spawn('etcd', [...identity, ...serving], { stdio: 'ignore' });
    await once(member.child, 'spawn');
  }
}

async function kill({ child }: Member): Promise<void> {
  if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}
