import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';
import { componentCommand } from '../../packages/naru/src/supervisor/component-command.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';
import { endProgram, startProgram, type Program } from '../program.ts';

const READY_DEADLINE_MS = 60_000;

export type StoreName = 'kv-raft' | 'etcd';

/** One member's process. */
export interface StoreMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  program: Program | undefined;
}

/** Ports of loopback that nobody listens on. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  for (const server of servers) {
    server.listen({ host: '127.0.0.1', port: 0 });
    await once(server, 'listening');
  }
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  for (const server of servers) server.close();
  return ports;
}

/** Members of kv-raft or of etcd, three unless told otherwise, with the same flags: plain http on loopback, new data folders on one disk, fsync on. */
export class StoreCluster implements AsyncDisposable {
  readonly store: StoreName;
  readonly members: readonly StoreMember[];
  readonly #program: readonly [string, ...string[]];
  readonly #dataDir: string;

  private constructor(
    store: StoreName,
    members: readonly StoreMember[],
    from: { readonly program: readonly [string, ...string[]]; readonly dataDir: string },
  ) {
    this.store = store;
    this.members = members;
    this.#program = from.program;
    this.#dataDir = from.dataDir;
  }

  static async start(store: StoreName, names: readonly string[] = ['a', 'b', 'c']): Promise<StoreCluster> {
    const ports = await freePorts(2 * names.length);
    const members = names.map((name, i) => ({
      name,
      clientUrl: `http://127.0.0.1:${ports[2 * i] ?? 0}`,
      peerUrl: `http://127.0.0.1:${ports[2 * i + 1] ?? 0}`,
      program: undefined,
    }));
    const program =
      store === 'etcd' ? (['etcd', '--log-level=error'] as const) : (await componentCommand(console.error))('kv-raft');
    const dataDir = await mkdtemp(join(tmpdir(), 'naru-bench-'));
    const cluster = new StoreCluster(store, members, { program, dataDir });
    for (const member of members) cluster.startMember(member);
    await cluster.leader();
    return cluster;
  }

  startMember(member: StoreMember): void {
    const flags = [
      `--name=${member.name}`,
      `--data-dir=${join(this.#dataDir, member.name)}`,
      `--listen-client-urls=${member.clientUrl}`,
      `--advertise-client-urls=${member.clientUrl}`,
      `--listen-peer-urls=${member.peerUrl}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      `--initial-cluster=${this.members.map((each) => `${each.name}=${each.peerUrl}`).join()}`,
    ];
    member.program = startProgram([...this.#program, ...flags]);
  }

  /** Ends a member's process and waits until it is gone. */
  async stopMember(member: StoreMember, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { program } = member;
    member.program = undefined;
    if (program !== undefined) await endProgram(program, signal);
  }

  /** The leader, once all living members agree on one. */
  async leader(): Promise<StoreMember> {
    return await eventually(
      async () => {
        const living = this.members.filter((each) => each.program !== undefined);
        for (const { program, name } of living)
          if (program?.child.exitCode !== null) throw new Error(`${this.store} ${name} exited: ${program?.output()}`);
        const told = await Promise.all(
          living.map(async (member) => {
            await using client = new EtcdClient({ endpoints: [member.clientUrl] });
            const { leader, header } = await client.status();
            return { member, leader, id: header.memberId };
          }),
        );
        const leader = told.find((each) => each.id === each.leader);
        if (leader === undefined || new Set(told.map((each) => each.leader)).size !== 1) throw new Error('no leader');
        return leader.member;
      },
      { deadlineMs: READY_DEADLINE_MS },
    );
  }

  /** CPU seconds that all members have used so far. */
  async cpuSeconds(): Promise<number> {
    const each = await Promise.all(this.members.map(async ({ program }) => await cpuSecondsOf(program?.child.pid)));
    return each.reduce((sum, seconds) => sum + seconds, 0);
  }

  /** Resident memory of each member in MiB. */
  async residentMiB(): Promise<readonly number[]> {
    return await Promise.all(this.members.map(async ({ program }) => await residentMiBOf(program?.child.pid)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map(async (each) => await this.stopMember(each, 'SIGKILL')));
    await rm(this.#dataDir, { recursive: true, force: true });
  }
}
