import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { componentMain } from './component-main.ts';
import { eventually } from './eventually.ts';
import { freePort } from './ports.ts';
import { runProgram, type Result } from './process-cluster.ts';
import { TestAuthority } from './test-authority.ts';

const OUTPUT_CHARACTERS_MAX = 100_000;
const REQUEST_TIMEOUT_MS = 10_000;

export interface StoreMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  /** Set from `startMember` until `stopMember` or `exitOf`. */
  child: ChildProcess | undefined;
  /** The end of stdout and stderr since the last start. */
  output: string;
}

export interface StoreClusterOptions {
  /** Default: kv-raft. etcd comes from the PATH (Debian's etcd-server). */
  readonly kind?: 'kv-raft' | 'etcd';
  /** The number of founding members, named a, b, c and so on. Default: 3. */
  readonly size?: number;
  /** Passed to every member. */
  readonly flags?: readonly string[];
  /** Serves clients over TLS and requires their certificates. The files in `tls` are issued for this common name. */
  readonly tlsUser?: string;
  /** Replaces the program that `kind` selects. */
  readonly command?: readonly [string, ...string[]];
  readonly env?: NodeJS.ProcessEnv;
}

interface MemberList {
  readonly members: readonly { readonly ID: string; readonly name?: string; readonly peerURLs: readonly string[] }[];
}

interface Status {
  readonly header: { readonly member_id: string };
  readonly leader?: string;
}

function initialClusterFlag(members: readonly StoreMember[]): string {
  return `--initial-cluster=${members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}`;
}

/** Member processes of kv-raft or etcd, which take the same flags. Disposal or the end of this process kills them and deletes their data. */
export class StoreCluster implements AsyncDisposable {
  readonly members: StoreMember[] = [];
  /** Holds the members' data directories. Tests may put their own files here. */
  readonly directory = mkdtempSync(join(tmpdir(), 'naru-store-'));
  /** Paths of the CA certificate, and of the certificate and key for members and clients. They exist with `tlsUser`. */
  readonly tls = {
    ca: join(this.directory, 'ca.crt'),
    cert: join(this.directory, 'tls.crt'),
    key: join(this.directory, 'tls.key'),
  } as const;
  readonly #options: StoreClusterOptions;
  readonly #bootstrapFlags = new Map<StoreMember, readonly string[]>();
  /** Settles when a process has ended and its output is complete. */
  readonly #closed = new WeakMap<ChildProcess, Promise<unknown>>();
  readonly #destroy = (): void => {
    for (const { child } of this.members) child?.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
  };

  protected constructor(options: StoreClusterOptions) {
    this.#options = options;
    process.once('exit', this.#destroy);
  }

  /** Starts the members, and resolves when they agree on a leader. */
  static async start(options: StoreClusterOptions = {}): Promise<StoreCluster> {
    await using stack = new AsyncDisposableStack();
    const cluster = stack.use(await StoreCluster.prepare(options));
    await cluster.startAll();
    stack.move();
    return cluster;
  }

  /** Assigns addresses and directories, and starts nothing. */
  static async prepare(options: StoreClusterOptions = {}): Promise<StoreCluster> {
    const cluster = new StoreCluster(options);
    await cluster.prepareFounders();
    return cluster;
  }

  protected async prepareFounders(): Promise<void> {
    const { size = 3, tlsUser } = this.#options;
    for (let i = 0; i < size; i++) await this.newMember(String.fromCodePoint(0x61 + i));
    for (const member of this.members) this.#bootstrapFlags.set(member, [initialClusterFlag(this.members)]);
    if (tlsUser === undefined) return;
    const authority = await TestAuthority.create('store-ca');
    const { cert, key } = await authority.issue({ subject: [{ CN: [tlsUser] }], hosts: ['127.0.0.1'] });
    writeFileSync(this.tls.ca, authority.cert);
    writeFileSync(this.tls.cert, cert);
    writeFileSync(this.tls.key, key);
  }

  /** The client URLs. */
  get urls(): readonly string[] {
    return this.members.map(({ clientUrl }) => clientUrl);
  }

  /** @throws Error if there is no such member */
  member(name: string): StoreMember {
    const member = this.members.find((each) => each.name === name);
    if (member === undefined) throw new Error(`no member is named ${name}`);
    return member;
  }

  /** Assigns addresses and a directory to a further member. Add it through the API, then call `joinMember`. */
  async newMember(name: string, address = '127.0.0.1'): Promise<StoreMember> {
    const member: StoreMember = {
      name,
      clientUrl: `${this.#options.tlsUser === undefined ? 'http' : 'https'}://${address}:${await freePort()}`,
      peerUrl: `http://${address}:${await freePort()}`,
      dataDir: join(this.directory, name),
      child: undefined,
      output: '',
    };
    this.members.push(member);
    return member;
  }

  /** The flags that name a member and its cluster, which the restore commands take too. */
  identityFlags(member: StoreMember): readonly string[] {
    return [
      `--name=${member.name}`,
      `--data-dir=${member.dataDir}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      ...(this.#bootstrapFlags.get(member) ?? []),
    ];
  }

  /** Starts all members, and resolves when they agree on a leader. */
  async startAll(): Promise<void> {
    for (const member of this.members) this.startMember(member);
    await this.leader();
  }

  /** Starts a member that has been added to the cluster, which now consists of `members`. */
  joinMember(member: StoreMember, members: readonly StoreMember[] = this.members): void {
    this.#bootstrapFlags.set(member, ['--initial-cluster-state=existing', initialClusterFlag(members)]);
    this.startMember(member);
  }

  /** Starts a member's process, with `flags` for this start only. It does not wait. */
  startMember(member: StoreMember, flags: readonly string[] = []): void {
    const { ca, cert, key } = this.tls;
    const tlsFlags = [`--trusted-ca-file=${ca}`, `--cert-file=${cert}`, `--key-file=${key}`, '--client-cert-auth'];
    const child = this.spawnMember(member, [
      ...this.identityFlags(member),
      `--listen-client-urls=${member.clientUrl}`,
      `--advertise-client-urls=${member.clientUrl}`,
      `--listen-peer-urls=${member.peerUrl}`,
      ...(this.#options.tlsUser === undefined ? [] : tlsFlags),
      ...(this.#options.flags ?? []),
      ...flags,
    ]);
    const note = (output: Buffer | Error): void => {
      member.output = (member.output + output.toString()).slice(-OUTPUT_CHARACTERS_MAX);
    };
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', note);
    this.#closed.set(child, new Promise((resolve) => child.on('error', note).once('close', resolve)));
    member.child = child;
    member.output = '';
  }

  protected spawnMember(_member: StoreMember, flags: readonly string[]): ChildProcess {
    const { kind, command, env } = this.#options;
    const [program, ...args] = command ?? (kind === 'etcd' ? ['etcd'] : [process.execPath, componentMain('kv-raft')]);
    return spawn(program, [...args, ...flags], { stdio: ['ignore', 'pipe', 'pipe'], env });
  }

  /** Signals a member's process, if it has one. Resolves like `exitOf`. */
  async stopMember(member: StoreMember, signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    member.child?.kill(signal);
    return await this.exitOf(member);
  }

  async stopAll(signal: 'SIGTERM' | 'SIGKILL'): Promise<(number | null)[]> {
    return await Promise.all(this.members.map(async (each) => await this.stopMember(each, signal)));
  }

  /** Waits until a member's process has ended. @returns its exit status; null if a signal ended it or it had no process */
  async exitOf(member: StoreMember): Promise<number | null> {
    const { child } = member;
    if (child === undefined) return null;
    await this.#closed.get(child);
    if (member.child === child) member.child = undefined;
    return child.exitCode;
  }

  /** Waits until all started members agree on a leader among them. @throws Error as soon as one of them has exited */
  async leader(): Promise<StoreMember> {
    const found = await eventually(async () => {
      const started = this.members.filter(({ child }) => child !== undefined);
      for (const { name, child, output } of started)
        if (child?.exitCode !== null) return new Error(`member ${name} has exited: ${output.slice(-2000)}`);
      const statuses = await Promise.all(started.map(async (each) => await this.status(each)));
      const leader = started[statuses.findIndex(({ header, leader }) => header.member_id === leader)];
      if (leader === undefined || new Set(statuses.map((each) => each.leader)).size > 1)
        throw new Error('the members do not agree on a running leader');
      return leader;
    });
    if (found instanceof Error) throw found;
    return found;
  }

  async status(member: StoreMember, timeoutMs?: number): Promise<Status> {
    return (await this.post(member, '/v3/maintenance/status', {}, timeoutMs)) as Status;
  }

  /** Waits until all members have the same revision and the same hash of their keys. */
  async converged(): Promise<void> {
    const stateOf = async (member: StoreMember): Promise<string> => {
      const { header, hash } = (await this.post(member, '/v3/maintenance/hash')) as {
        readonly header: { readonly revision: string };
        readonly hash: number;
      };
      return `${header.revision}/${hash}`;
    };
    await eventually(async () => {
      const states = await Promise.all(this.members.map(stateOf));
      if (new Set(states).size > 1) throw new Error(`members differ: ${states.join()}`);
    });
  }

  /** Calls a member's JSON gateway. @throws Error with the response body unless the status is 200 */
  async post(member: StoreMember, path: string, body: object = {}, timeoutMs = REQUEST_TIMEOUT_MS): Promise<unknown> {
    const url = `${member.clientUrl}${path}`;
    const options = { method: 'POST', agent: false, signal: AbortSignal.timeout(timeoutMs) };
    const { ca, cert, key } = this.tls;
    const request =
      this.#options.tlsUser === undefined
        ? httpRequest(url, options)
        : httpsRequest(url, { ...options, ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) });
    const [response] = (await once(request.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
    const answer = await text(response);
    if (response.statusCode !== 200) throw new Error(`${path} at ${member.name}: ${answer}`);
    return JSON.parse(answer);
  }

  /** Calls a method of the Cluster service at a started member other than `subject`, until it is accepted. */
  async changeMembers(method: string, body: object, subject: StoreMember): Promise<MemberList> {
    const other = this.members.find((each) => each !== subject && each.child !== undefined);
    if (other === undefined) throw new Error(`no member other than ${subject.name} is started`);
    return (await eventually(async () => await this.post(other, `/v3/cluster/member/${method}`, body))) as MemberList;
  }

  /** Removes a member and adds it again at its peer URL. @returns its new ID */
  async addAgain(member: StoreMember, options: { readonly isLearner: boolean }): Promise<string> {
    const idIn = ({ members }: MemberList): string | undefined =>
      members.find(({ peerURLs }) => peerURLs.includes(member.peerUrl))?.ID;
    await this.changeMembers('remove', { ID: idIn(await this.changeMembers('list', {}, member)) }, member);
    return idIn(await this.changeMembers('add', { peerURLs: [member.peerUrl], ...options }, member)) ?? '';
  }

  /** Runs etcdctl against the started members. */
  async etcdctl(args: readonly string[], options: Parameters<typeof runProgram>[2] = {}): Promise<Result> {
    const { ca, cert, key } = this.tls;
    const urls = this.members.filter(({ child }) => child !== undefined).map(({ clientUrl }) => clientUrl);
    const tlsFlags = this.#options.tlsUser === undefined ? [] : [`--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
    return await runProgram('etcdctl', [`--endpoints=${urls.join()}`, ...tlsFlags, ...args], options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopAll('SIGKILL');
    process.off('exit', this.#destroy);
    this.#destroy();
  }
}
