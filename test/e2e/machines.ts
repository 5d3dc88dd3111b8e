import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');

async function ip(...args: readonly string[]): Promise<void> {
  await run('ip', args);
}

/** Network namespaces that stand for machines, on a switch that leads nowhere else. The data dir of each is a folder of its name. */
export class Machines implements AsyncDisposable {
  readonly #folder: string;
  readonly #names: readonly string[];

  private constructor(folder: string, names: readonly string[]) {
    this.#folder = folder;
    this.#names = names;
  }

  static async start(folder: string, names: readonly string[]): Promise<Machines> {
    const machines = new Machines(folder, names);
    const middle = machines.namespaceOf('switch');
    await ip('netns', 'add', middle);
    await ip('-n', middle, 'link', 'add', 'br0', 'type', 'bridge');
    await ip('-n', middle, 'link', 'set', 'br0', 'up');
    for (const each of names) {
      const namespace = machines.namespaceOf(each);
      await ip('netns', 'add', namespace);
      await ip('-n', namespace, 'link', 'set', 'lo', 'up');
      await ip('-n', namespace, 'link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', each, 'netns', middle);
      await ip('-n', middle, 'link', 'set', each, 'master', 'br0', 'up');
      await ip('-n', namespace, 'addr', 'add', `${machines.addressOf(each)}/24`, 'dev', 'eth0');
      await ip('-n', namespace, 'link', 'set', 'eth0', 'up');
    }
    return machines;
  }

  namespaceOf(machine: string): string {
    return `naru-${process.pid}-${machine}`;
  }

  addressOf(machine: string): string {
    return `198.51.100.${this.#names.indexOf(machine) + 1}`;
  }

  /** Pulls a machine's cable, or puts it back. */
  async setCable(machine: string, state: 'up' | 'down'): Promise<void> {
    await ip('-n', this.namespaceOf('switch'), 'link', 'set', machine, state);
  }

  async within(machine: string, program: string, ...args: readonly string[]): Promise<string> {
    const command = [`--net=/run/netns/${this.namespaceOf(machine)}`, program, ...args];
    return (await run('nsenter', command, { cwd: this.#folder })).stdout;
  }

  async naru(machine: string, ...args: readonly string[]): Promise<string> {
    return await this.naruIn(machine, join(this.#folder, machine), ...args);
  }

  async naruIn(machine: string, dataDir: string, ...args: readonly string[]): Promise<string> {
    const main = join(root, 'packages', 'naru', 'src', 'main.ts');
    return await this.within(machine, process.execPath, main, ...args, `--data-dir=${dataDir}`);
  }

  /** With all that runs on them. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#names.toReversed()) await this.naru(each, 'reset').catch(() => undefined);
    for (const each of [...this.#names, 'switch']) await ip('netns', 'del', this.namespaceOf(each));
  }
}
