import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { parseFlags, systemClock, type Clock } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import { testEnvironment } from '@naru/testkit';
import type { Disk } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { flags, toOptions } from '../../src/flags.ts';
import { start, type KvRaftOptions, type RunningKvRaft } from '../../src/index.ts';

export const MIB = 2 ** 20;

/** A whole member with real files, in this process. */
export class SingleMember implements AsyncDisposable {
  server!: RunningKvRaft;
  client!: EtcdClient;
  readonly #options: KvRaftOptions;
  readonly #clock: Clock;
  #running = new AsyncDisposableStack();

  private constructor(options: KvRaftOptions, clock: Clock) {
    this.#clock = clock;
    this.#options = options;
  }

  static async start(
    dataDir: string,
    more: readonly string[] = [],
    disk: Disk = nodeDisk,
    clock: Clock = systemClock,
  ): Promise<SingleMember> {
    const ports = ['--listen-client-urls=http://127.0.0.1:0', '--listen-peer-urls=http://127.0.0.1:0'];
    const options = await toOptions(parseFlags(flags, [`--data-dir=${dataDir}`, ...ports, ...more]));
    const member = new SingleMember({ ...options, member: { ...options.member, disk } }, clock);
    await member.restart();
    return member;
  }

  async restart(): Promise<void> {
    await this.stop();
    this.server = this.#running.use(await start(this.#options, testEnvironment({ clock: this.#clock })));
    this.server.failed?.catch(() => undefined);
    const endpoints = [`http://127.0.0.1:${this.server.clientAddresses[0]?.port ?? 0}`];
    this.client = this.#running.use(new EtcdClient({ endpoints }));
  }

  /** The value repeats the key. */
  async put(key: string, bytes: number): Promise<void> {
    await this.client.put({ key: Buffer.from(key), value: Buffer.alloc(bytes, key) });
  }

  async expect(key: string, bytes: number): Promise<void> {
    const { kvs } = await this.client.range({ key: Buffer.from(key) });
    assert(kvs[0]?.value.equals(Buffer.alloc(bytes, key)) === true, `${key} must have its value`);
  }

  files(pattern: string): string[] {
    return globSync(join(this.#options.member.dataDir, 'member', pattern)).toSorted();
  }

  async stop(): Promise<void> {
    await this.#running.disposeAsync();
    this.#running = new AsyncDisposableStack();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
