/** The fixture of the tests of backups: machines that share no cache or temporary file, and whose calls of restic are recorded. */
import { mkdir, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { eventually, type Result } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { requireContainerd } from '../containers/container-cluster.ts';
import { MachineCluster, parseTable } from '../high-availability/machine-cluster.ts';
import { ResticWrapper } from './restic-wrapper.ts';

/** A credentials file. Each machine has its own /run. */
export const CREDENTIALS = '/run/backup-credentials';
export const patient = { deadlineMs: 180_000 };

export interface Backup {
  readonly id: string;
  readonly timeMs: number;
  readonly isComplete: boolean;
}

export class BackupMachines {
  readonly cluster: MachineCluster;
  readonly restic: ResticWrapper;

  private constructor(cluster: MachineCluster, restic: ResticWrapper) {
    this.cluster = cluster;
    this.restic = restic;
  }

  /** Boots machines until the test ends. It changes this process's environment, which the machines' commands inherit. */
  static async boot(t: Test, names: readonly string[]): Promise<BackupMachines> {
    await requireContainerd(t);
    const cluster = await MachineCluster.boot(names);
    t.teardown(async () => await cluster[Symbol.asyncDispose]());
    const bin = join(cluster.dir, 'bin');
    await mkdir(bin);
    return new BackupMachines(cluster, await ResticWrapper.install(bin));
  }

  /** Gives later commands the wrapper of restic, and a home and a temporary directory that only their machine sees. */
  async isolate(names: readonly string[]): Promise<void> {
    for (const each of names) await this.cluster.machines.within(each, 'mkdir', '/run/home', '/run/tmp');
    const PATH = [join(this.cluster.dir, 'bin'), process.env['PATH']].join(delimiter);
    Object.assign(process.env, { PATH, HOME: '/run/home', XDG_CACHE_HOME: '/run/home/.cache', TMPDIR: '/run/tmp' });
  }

  async writeCredentials(machine: string, variables: Readonly<Record<string, string>>): Promise<void> {
    const file = join(this.cluster.dir, 'credentials');
    const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}\n`);
    await writeFile(file, lines.join(''), { mode: 0o600 });
    await this.cluster.machines.within(machine, 'mv', file, CREDENTIALS);
  }

  /** Runs a `naru` command that may fail. */
  async attempt(machine: string, ...args: readonly string[]): Promise<Result> {
    return await this.cluster.machines.naruOutput(machine, ...args).then(
      (output) => ({ code: 0, ...output }),
      ({ code, stdout, stderr }: Result) => ({ code, stdout, stderr }),
    );
  }

  /** The backups, oldest first. */
  async list(machine: string, ...flags: readonly string[]): Promise<readonly Backup[]> {
    const rows = parseTable(await this.cluster.machines.naru(machine, 'backup', '--list', ...flags));
    return rows.map(({ ID = '', TIME = '', STATE }) => ({
      id: ID,
      timeMs: Date.parse(TIME),
      isComplete: STATE === 'complete',
    }));
  }

  async apply(machine: string, items: readonly object[]): Promise<void> {
    const file = join(this.cluster.dir, 'objects.json');
    await writeFile(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await eventually(async () => await this.cluster.kubectl(machine, 'apply', '-f', file));
  }
}
