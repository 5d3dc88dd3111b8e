import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, StoreCluster, type StoreMember } from '@naru/testkit';
import type { DiskFault } from './member-hook.ts';
import { Network, type Host } from './network.ts';
import type { Undo } from './undo.ts';

/** The source, because bugs are planted in it as it loads. */
const MAIN = join(import.meta.dirname, '..', '..', 'packages', 'kv-raft', 'src', 'main.ts');
const HOOK = join(import.meta.dirname, 'member-hook.ts');
/** A member that takes longer to report its status counts as unreachable. */
const STATUS_TIMEOUT_MS = 2000;

export interface ClusterOptions {
  readonly size: number;
  /** Puts each member in its own network namespace. Needs root. */
  readonly namespaces: boolean;
  /** Makes each data directory a file system of this size. Needs root. */
  readonly diskBytes?: number | undefined;
  /** A bug of packages/kv-raft/test/simulation/plants.ts. */
  readonly plant?: string | undefined;
  readonly flags?: readonly string[];
}

/** kv-raft processes with injectable process, disk and network faults. A member that exits has no `child`. */
export class Cluster extends StoreCluster {
  readonly network: Network | undefined;
  /** Unexpected exits and other misbehavior of the processes. */
  readonly problems: string[] = [];
  readonly #options: ClusterOptions;
  readonly #undo: Undo;
  readonly #hosts = new Map<StoreMember, Host>();
  readonly #paused = new Set<StoreMember>();
  readonly #mayExit = new Set<StoreMember>();
  #replacements = 0;

  private constructor(options: ClusterOptions, undo: Undo) {
    super(options);
    this.#options = options;
    this.#undo = undo;
    this.network = options.namespaces ? new Network(undo) : undefined;
  }

  static async launch(options: ClusterOptions, undo: Undo): Promise<Cluster> {
    await using stack = new AsyncDisposableStack();
    const cluster = stack.use(new Cluster(options, undo));
    await cluster.prepareFounders();
    await cluster.startAll();
    if (cluster.problems.length > 0) throw new Error(cluster.problems.join('\n'));
    stack.move();
    return cluster;
  }

  hostOf(member: StoreMember): Host | undefined {
    return this.#hosts.get(member);
  }

  override async newMember(name: string): Promise<StoreMember> {
    const host = this.network?.addHost();
    const member = await super.newMember(name, host?.address);
    if (host !== undefined) this.#hosts.set(member, host);
    const { diskBytes } = this.#options;
    if (diskBytes !== undefined) {
      mkdirSync(member.dataDir);
      this.#undo.add(() => execFileSync('umount', ['--lazy', member.dataDir]));
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes},mode=700`, 'naru-rob', member.dataDir]);
    }
    return member;
  }

  protected override spawnMember(member: StoreMember, flags: readonly string[]): ChildProcess {
    const argv = ['--import', HOOK, MAIN, ...flags];
    const host = this.hostOf(member);
    const [program, args] =
      host === undefined
        ? [process.execPath, argv]
        : ['ip', ['netns', 'exec', host.namespace, process.execPath, ...argv]];
    const child = spawn(program, args, {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: { ...process.env, NARU_ROBUSTNESS_PLANT: this.#options.plant },
    });
    this.#mayExit.delete(member);
    this.#paused.delete(member);
    return child.once('close', (code, signal) => {
      if (member.child !== child) return;
      member.child = undefined;
      if (!this.#mayExit.has(member))
        this.problems.push(`member ${member.name} exited by itself (${code ?? signal}): ${member.output.slice(-1500)}`);
    });
  }

  /** Allows the member's current process to exit. */
  expectExit(member: StoreMember): void {
    this.#mayExit.add(member);
  }

  override async stopMember(member: StoreMember, signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    this.expectExit(member);
    this.resume(member);
    return await super.stopMember(member, signal);
  }

  pause(member: StoreMember): void {
    this.#paused.add(member);
    member.child?.kill('SIGSTOP');
  }

  resume(member: StoreMember): void {
    if (this.#paused.delete(member)) member.child?.kill('SIGCONT');
  }

  setDisk(member: StoreMember, fault: DiskFault): void {
    if (member.child?.connected === true) member.child.send(fault);
  }

  /** The leader according to most of the members that respond, without waiting for agreement. */
  async leaderNow(): Promise<StoreMember | undefined> {
    const votes = new Map<string, number>();
    const byId = new Map<string, StoreMember>();
    const running = this.members.filter((each) => each.child !== undefined && !this.#paused.has(each));
    await Promise.all(
      running.map(async (member) => {
        const status = await this.status(member, STATUS_TIMEOUT_MS).catch(() => undefined);
        if (status !== undefined) byId.set(status.header.member_id, member);
        if (status?.leader !== undefined) votes.set(status.leader, (votes.get(status.leader) ?? 0) + 1);
      }),
    );
    const [most] = [...votes].toSorted((a, b) => b[1] - a[1]);
    return most === undefined ? undefined : byId.get(most[0]);
  }

  /** Replaces a member with a new one that has an empty disk. */
  async replace(member: StoreMember): Promise<void> {
    await this.stopMember(member, 'SIGKILL');
    const { members } = await this.changeMembers('list', {}, member);
    const known = members.find(({ name }) => name === member.name);
    if (known === undefined) throw new Error(`member ${member.name} is not listed`);
    this.members.splice(this.members.indexOf(member), 1);
    await this.#changeOnce('remove', { ID: known.ID }, 'member not found');
    const fresh = await this.newMember(`replacement-${++this.#replacements}`);
    await this.#changeOnce('add', { peerURLs: [fresh.peerUrl] }, 'Peer URLs already exists');
    this.joinMember(fresh);
  }

  /** @param appliedError shows that an earlier attempt was applied, and only its response was lost */
  async #changeOnce(method: string, body: object, appliedError: string): Promise<void> {
    await eventually(async () => {
      await this.post(await this.leader(), `/v3/cluster/member/${method}`, body).catch((error: unknown) => {
        if (!String(error).includes(appliedError)) throw error;
      });
    });
  }

  /** Removes all faults and starts the members that are down. */
  heal(): void {
    this.network?.heal();
    for (const member of this.members) {
      this.resume(member);
      this.setDisk(member, { syncDelayMs: 0, errorCode: undefined });
      rmSync(join(member.dataDir, 'ballast'), { force: true });
      if (member.child === undefined) this.startMember(member);
    }
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await this.stopAll('SIGKILL');
    this.#undo.run();
    await super[Symbol.asyncDispose]();
  }
}
