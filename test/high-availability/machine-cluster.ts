import { copyFile, cp, glob, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { Machines } from '../containers/machines.ts';
import type { Target } from './attempts.ts';
import { documented } from './manual-commands.ts';
import { Probes } from './probes.ts';

const LOG_LINES = 4;
const LOG_LINE_LENGTH = 400;
const WRITES_NAMESPACE = 'kube-public';

/** A row of one of the CLI's tables, by column heading. */
type Row = Readonly<Record<string, string | undefined>>;

export function parseTable(text: string): readonly Row[] {
  const [headings = [], ...rows] = text
    .trimEnd()
    .split('\n')
    .map((line) => line.split(/ {2,}/u));
  return rows.map((row) => Object.fromEntries(headings.map((heading, i) => [heading, row[i]])));
}

/** Booted machines that an operator turns into a cluster, and a machine `client` that is no part of it. */
export class MachineCluster implements AsyncDisposable {
  readonly machines: Machines;
  readonly dir: string;
  readonly #acknowledged = new Set<string>();

  private constructor(machines: Machines, dir: string) {
    this.machines = machines;
    this.dir = dir;
  }

  static async boot(names: readonly string[]): Promise<MachineCluster> {
    const dir = await mkdtemp(join(tmpdir(), 'naru-ha-'));
    const all = [...names, 'client'];
    const machines = await Machines.start(dir, all);
    for (const each of all) await machines.boot(each);
    return new MachineCluster(machines, dir);
  }

  kubeconfigOf(machine: string): string {
    return join(this.machines.dataDirOf(machine), 'admin.kubeconfig');
  }

  /** Uses the API server of a control-plane machine. */
  async kubectl(machine: string, ...args: readonly string[]): Promise<string> {
    return await this.machines.kubectl(machine, ...args);
  }

  async get(machine: string, jsonPath: string, ...args: readonly string[]): Promise<string> {
    return await this.kubectl(machine, 'get', ...args, `--output=jsonpath=${jsonPath}`);
  }

  /** Creates a control-plane token on `machine`. @returns the manual's join command, which must be the printed one */
  async invite(machine: string): Promise<readonly string[]> {
    const printed = (await this.machines.naru(machine, ...(await documented('token create --control-plane')))).trim();
    const words = printed.split(' ');
    const valueOf = (flag: string): string => words[words.indexOf(flag) + 1] ?? '';
    const command = await documented('join https://192.168.1.10:6443 --control-plane', {
      '192.168.1.10': this.machines.addressOf(machine),
      ' TOKEN': ` ${valueOf('--token')}`,
      ' HASH': ` ${valueOf('--ca-hash')}`,
      ' KEY': ` ${valueOf('--certificate-key')}`,
    });
    if (`naru ${command.join(' ')}` !== `${printed} --detach`) throw new Error(`the manual differs from: ${printed}`);
    return command;
  }

  async members(machine: string): Promise<readonly Row[]> {
    return parseTable(await this.machines.naru(machine, ...(await documented('member list'))));
  }

  /** The processes that run on a machine. */
  async processes(machine: string): Promise<readonly Row[]> {
    return parseTable(await this.machines.naru(machine, 'status')).filter((row) => row['PID'] !== '-');
  }

  /** Waits until `naru status` on a machine says, for example, `1 of 3`. */
  async survives(machine: string, failures: string): Promise<void> {
    const status = await documented('status');
    await eventually(
      async () => {
        const { stdout, stderr } = await this.machines.naruOutput(machine, ...status);
        if (!stderr.includes(`survives the failure of ${failures} machine`)) throw new Error(stdout + stderr);
      },
      { deadlineMs: 120_000 },
    );
  }

  /** Asserts that a machine sees one voter on each of `first`, `second` and `third`. */
  async checkOneVoterEach(t: Test, machine: string): Promise<void> {
    await this.survives(machine, '1 of 3');
    // A machine lists a member that it has given up as `removed`, until it has stopped the member's process.
    const rows = await eventually(async () => {
      const listed = await this.members(machine);
      return listed.every((row) => row['STATE'] !== 'removed') && listed;
    });
    const members = rows.map((row) => `${row['MACHINE']} ${row['ROLE']}`);
    t.same(members.toSorted(), ['first voter', 'second voter', 'third voter'], `${machine} sees one voter per machine`);
  }

  probes(): Probes {
    return new Probes(this.machines, this.#acknowledged);
  }

  /** Writes to the API server of the machine that the probe runs on. */
  localWrites(machine: string): Target {
    return { kind: 'write', kubeconfig: this.kubeconfigOf(machine), context: 'naru', namespace: WRITES_NAMESPACE };
  }

  /** Writes through the contexts of these machines, in a copy of the first one's kubeconfig. */
  async writesTo(
    machines: readonly string[],
    kind: 'write' | 'secret' = 'write',
  ): Promise<Readonly<Record<string, Target>>> {
    const kubeconfig = join(this.dir, 'client.kubeconfig');
    await copyFile(this.kubeconfigOf(machines[0] ?? ''), kubeconfig);
    const target = { kind, kubeconfig, namespace: WRITES_NAMESPACE };
    return Object.fromEntries(machines.map((each) => [`API on ${each}`, { ...target, context: `naru-${each}` }]));
  }

  get acknowledgedWrites(): number {
    return this.#acknowledged.size;
  }

  /** The acknowledged writes that a machine's API server does not return. */
  async lostWrites(machine: string): Promise<readonly string[]> {
    const expected = [...this.#acknowledged];
    const names = await this.get(machine, '{.items[*].metadata.name}', 'configmaps', '-n', WRITES_NAMESPACE);
    const stored = new Set(names.split(' '));
    return expected.filter((each) => !stored.has(each));
  }

  /** Copies all logs to `destination`. @returns the last warnings and errors of each process */
  async saveLogs(destination: string): Promise<readonly string[]> {
    await rm(destination, { recursive: true, force: true });
    const report: string[] = [];
    for (const file of (await Array.fromAsync(glob('*/logs/*', { cwd: this.dir }))).toSorted()) {
      await cp(join(this.dir, file), join(destination, file));
      const lines = (await readFile(join(destination, file), 'utf8')).split('\n');
      const notable = lines.filter((line) => !/^$|^\{"level":[123]0,|level=info/u.test(line)).slice(-LOG_LINES);
      report.push(...notable.map((line) => `${file}: ${line.slice(0, LOG_LINE_LENGTH)}`));
    }
    return report;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.machines[Symbol.asyncDispose]();
    await rm(this.dir, { recursive: true, force: true });
  }
}
