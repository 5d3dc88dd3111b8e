import { execFile, spawn, type ChildProcessByStdio } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';
import type { TAP } from 'tap';
import { reservePortBase } from '@naru/testkit';
import { MachineSystem } from './machine-system.ts';

const run = promisify(execFile);
const currentVersion = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');

async function ip(...args: readonly string[]): Promise<void> {
  await run('ip', args);
}

/**
 * Network namespaces that act as machines, on an isolated switch. Each has a data directory named after it. They share the host's
 * processes, /run, cgroups and hostname, unless they are booted.
 */
export class Machines implements AsyncDisposable {
  readonly #dir: string;
  readonly #names: readonly string[];
  readonly #systems = new Map<string, MachineSystem>();
  readonly #wereBooted = new Set<string>();
  readonly #releases = new Map<string, string>();

  private constructor(dir: string, names: readonly string[]) {
    this.#dir = dir;
    this.#names = names;
  }

  static async start(dir: string, names: readonly string[]): Promise<Machines> {
    const machines = new Machines(dir, names);
    const middle = machines.namespaceOf('switch');
    await ip('netns', 'add', middle);
    await ip('-n', middle, 'link', 'add', 'br0', 'type', 'bridge');
    await ip('-n', middle, 'link', 'set', 'br0', 'up');
    for (const each of names) await machines.#createNetwork(each);
    return machines;
  }

  async #createNetwork(machine: string): Promise<void> {
    const [namespace, middle] = [this.namespaceOf(machine), this.namespaceOf('switch')];
    const peer = ['peer', 'name', machine, 'netns', middle];
    await ip('netns', 'add', namespace);
    await ip('-n', namespace, 'link', 'set', 'lo', 'up');
    await ip('-n', namespace, 'link', 'add', 'eth0', 'address', this.macAddressOf(machine), 'type', 'veth', ...peer);
    await ip('-n', middle, 'link', 'set', machine, 'master', 'br0', 'up');
    await ip('-n', namespace, 'addr', 'add', `${this.addressOf(machine)}/24`, 'dev', 'eth0');
    await ip('-n', namespace, 'link', 'set', 'eth0', 'up');
  }

  namespaceOf(machine: string): string {
    return `naru-test-${process.pid}-${machine}`;
  }

  addressOf(machine: string): string {
    return `198.51.100.${this.#names.indexOf(machine) + 1}`;
  }

  macAddressOf(machine: string): string {
    return `02:00:00:00:00:${(this.#names.indexOf(machine) + 1).toString(16).padStart(2, '0')}`;
  }

  dataDirOf(machine: string): string {
    return join(this.#dir, machine);
  }

  /** Pulls a machine's cable, or puts it back. */
  async setCable(machine: string, state: 'up' | 'down'): Promise<void> {
    await ip('-n', this.namespaceOf('switch'), 'link', 'set', machine, state);
  }

  /** Makes the switch drop a machine's packets, until `reconnect` or `boot`. Its link stays up. */
  async cut(machine: string): Promise<void> {
    await ip('-n', this.namespaceOf('switch'), 'link', 'set', machine, 'nomaster');
  }

  async reconnect(machine: string): Promise<void> {
    await ip('-n', this.namespaceOf('switch'), 'link', 'set', machine, 'master', 'br0');
  }

  /**
   * Gives a machine its own processes, mounts, /run, cgroups and hostname, and a network without rules or routes.
   * @param image a root file system, whose systemd the machine boots. Without one, it starts nothing
   * @param connect configures the network before the machine boots
   */
  async boot(machine: string, image?: string, connect?: (namespace: string) => Promise<void>): Promise<void> {
    const networkNamespace = this.namespaceOf(machine);
    await ip('-n', this.namespaceOf('switch'), 'link', 'del', machine);
    await ip('netns', 'del', networkNamespace);
    await this.#createNetwork(machine);
    this.#wereBooted.add(machine);
    await connect?.(networkNamespace);
    const systemd =
      image === undefined ? undefined : { image, disk: join(this.#dir, `${machine}-disk`), shared: this.#dir };
    this.#systems.set(machine, await MachineSystem.boot({ hostname: machine, networkNamespace, systemd }));
  }

  /** Shuts down a machine that runs systemd. */
  async shutDown(machine: string): Promise<void> {
    await this.within(
      machine,
      'systemd-run',
      '--quiet',
      '--on-active=100ms',
      '--timer-property=AccuracySec=1ms',
      'systemctl',
      'poweroff',
    );
    await this.#systems.get(machine)?.exited;
    await this.powerOff(machine);
  }

  /** Keeps a booted machine's changes to the system's directories from the host and the other machines, until it is powered off. */
  async overlaySystem(machine: string): Promise<void> {
    const script = `for dir in /etc /opt /var/lib /var/log; do
      mkdir -p /run/upper$dir /run/work$dir
      mount -t overlay -o lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir overlay $dir
    done`;
    await this.within(machine, 'sh', '-ec', script);
  }

  /** Kills all processes of a booted machine. Its peers receive no reset, and only its files remain. */
  async powerOff(machine: string): Promise<void> {
    await this.cut(machine);
    const system = this.#systems.get(machine);
    this.#systems.delete(machine);
    await system?.[Symbol.asyncDispose]();
  }

  /** Powers a booted machine off, and deletes its data dir. */
  async wipe(machine: string): Promise<void> {
    await this.powerOff(machine);
    await rm(this.dataDirOf(machine), { recursive: true, force: true });
  }

  /** Selects the version that `naru` runs on a machine: the result of `ensureRelease`, or by default this checkout. */
  install(machine: string, main: string = currentVersion): void {
    this.#releases.set(machine, main);
  }

  #nsenterArguments(machine: string, command: readonly string[]): readonly string[] {
    const system = this.#systems.get(machine);
    // Entering a mount namespace resets the working directory.
    if (system !== undefined) return [...system.nsenterFlags, 'env', `--chdir=${this.#dir}`, ...command];
    if (this.#wereBooted.has(machine)) throw new Error(`${machine} is powered off`);
    return [`--net=/run/netns/${this.namespaceOf(machine)}`, ...command];
  }

  async #run(machine: string, command: readonly string[]): Promise<{ stdout: string; stderr: string }> {
    return await run('nsenter', this.#nsenterArguments(machine, command), { cwd: this.#dir, maxBuffer: 64 << 20 });
  }

  #naruCommand(machine: string, dataDir: string, args: readonly string[]): readonly string[] {
    return [process.execPath, this.#releases.get(machine) ?? currentVersion, ...args, `--data-dir=${dataDir}`];
  }

  spawn(machine: string, ...command: readonly string[]): ChildProcessByStdio<Writable, Readable, null> {
    const args = this.#nsenterArguments(machine, command);
    return spawn('nsenter', args, { cwd: this.#dir, stdio: ['pipe', 'pipe', 'inherit'] });
  }

  async within(machine: string, program: string, ...args: readonly string[]): Promise<string> {
    return (await this.#run(machine, [program, ...args])).stdout;
  }

  /** Runs kubectl on a control-plane machine, as the cluster's admin. */
  async kubectl(machine: string, ...args: readonly string[]): Promise<string> {
    const kubeconfig = join(this.dataDirOf(machine), 'admin.kubeconfig');
    return await this.within(machine, 'kubectl', `--kubeconfig=${kubeconfig}`, ...args);
  }

  /** The routes, links, firewall rules and forwarding setting of a machine, without the empty tables that iptables leaves. */
  async networkStateOf(machine: string): Promise<string> {
    const commands =
      'ip -4 route show table all; ip -br link; iptables-save; nft list tables; sysctl net.ipv4.ip_forward';
    const text = await this.within(machine, 'sh', '-ec', commands);
    return text.replaceAll(/^(?:[#:*].*|COMMIT|table ip6? (?:nat|filter|mangle|raw))\n/gmu, '');
  }

  async naru(machine: string, ...args: readonly string[]): Promise<string> {
    return await this.naruIn(machine, this.dataDirOf(machine), ...args);
  }

  async naruIn(machine: string, dataDir: string, ...args: readonly string[]): Promise<string> {
    return (await this.#run(machine, this.#naruCommand(machine, dataDir, args))).stdout;
  }

  /** Like `naru`, with the warnings and remarks too. */
  async naruOutput(machine: string, ...args: readonly string[]): Promise<{ stdout: string; stderr: string }> {
    return await this.#run(machine, this.#naruCommand(machine, this.dataDirOf(machine), args));
  }

  /** Removes the machines and stops their processes. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#names.toReversed()) {
      if (this.#wereBooted.has(each)) await this.powerOff(each);
      else await this.naru(each, 'reset').catch(() => undefined);
    }
    for (const each of [...this.#names, 'switch']) await ip('netns', 'del', this.namespaceOf(each));
  }
}

/** Starts machines in a temporary directory, until the test ends. The port base is for their cluster, whose names are host-wide. */
export async function startMachines(
  t: TAP,
  names: readonly string[],
): Promise<{ readonly machines: Machines; readonly dir: string; readonly portBase: number }> {
  const { portBase } = await reservePortBase();
  const dir = await mkdtemp(join(tmpdir(), 'naru-machines-'));
  t.teardown(async () => await rm(dir, { recursive: true, force: true }));
  const machines = await Machines.start(dir, names);
  t.teardown(async () => await machines[Symbol.asyncDispose]());
  return { machines, dir, portBase };
}
