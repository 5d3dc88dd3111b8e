import { readFile } from 'node:fs/promises';
import { ipFamilyNames, type IpFamilyName } from '@naru/api';
import { BULK_TIMEOUT_MS, runProgram } from '@naru/node';
import { parseSaved, removal, restoreInput, type SavedChains } from '../plan/iptables-ownership.ts';
import type { PortRules } from '../plan/iptables-rules.ts';
import type { IptablesTables } from '../plan/iptables-tables.ts';
import { iptablesProbe } from '../plan/probe-rules.ts';

/** Wait up to 5 seconds for the xtables lock. */
const WAIT = ['-w', '5'] as const;

/** Runs iptables and ip6tables in this process's network namespace. */
export class Iptables {
  readonly #program: string;

  constructor(program: 'iptables' | 'iptables-legacy' = 'iptables') {
    this.#program = program;
  }

  #programOf(family: IpFamilyName): string {
    return family === 'IPv4' ? this.#program : this.#program.replace('ip', 'ip6');
  }

  /** Applies the pending chain changes. */
  async write(family: IpFamilyName, due: IptablesTables): Promise<void> {
    await this.#restore(family, due.restore(due.isUnknown ? await this.save(family) : undefined));
  }

  /** Adds the rules, by default those of sample Services, to chains that see no traffic, and removes them again. */
  async check(family: IpFamilyName, ports?: readonly PortRules[]): Promise<void> {
    const { add, remove } = iptablesProbe(family, ports);
    try {
      await this.#restore(family, add);
    } finally {
      // Clean up after a failure too, because iptables-restore commits each table separately.
      await this.#restore(family, remove).catch(() => undefined);
    }
  }

  /** Changes only the chains named in `rules`, atomically per table. Rejects with the program's error message. */
  async #restore(family: IpFamilyName, rules: string | undefined): Promise<void> {
    if (rules !== undefined)
      await runProgram(`${this.#programOf(family)}-restore`, [...WAIT, '--noflush', '--counters'], {
        input: rules,
        timeoutMs: BULK_TIMEOUT_MS,
      });
  }

  /** Applies IPv4 `rules` that define `chain` in each table of `hooks`, and makes the table's hook jump to it. */
  async writeHookedChain(chain: string, hooks: Readonly<Record<string, string>>, rules: string): Promise<void> {
    await this.#restore('IPv4', rules);
    for (const [table, hook] of Object.entries(hooks)) {
      const jump = async (command: string): Promise<unknown> =>
        await runProgram(this.#program, [...WAIT, '-t', table, command, hook, '-j', chain]);
      await jump('-C').catch(async () => await jump('-I'));
    }
  }

  /** Reads the tables nat and filter. */
  async save(family: IpFamilyName): Promise<SavedChains> {
    const save = async (table: string): Promise<string> =>
      (await runProgram(`${this.#programOf(family)}-save`, ['-t', table])).stdout;
    return parseSaved((await Promise.all([save('nat'), save('filter')])).join('\n'));
  }

  /** Removes all of kube-proxy's chains and the jumps to them. A family whose tables cannot be read has none. */
  async removeAll(families: readonly IpFamilyName[] = ipFamilyNames): Promise<void> {
    for (const family of families) {
      const saved = await this.save(family).catch(() => undefined);
      if (saved !== undefined) await this.#restore(family, restoreInput(removal(saved)));
    }
  }

  /** Whether the program keeps its rules in nf_tables, apart from those of iptables-legacy. */
  async usesNftables(): Promise<boolean> {
    return (await runProgram(this.#program, ['--version'])).stdout.includes('nf_tables');
  }
}

/** Removes kube-proxy's rules from the tables of iptables-legacy. */
export async function removeLegacyRules(): Promise<void> {
  // Check /proc first, because the legacy programs create the tables just by reading them.
  const tables = await readFile('/proc/net/ip_tables_names', 'utf8').catch(() => '');
  if (tables.includes('nat')) await new Iptables('iptables-legacy').removeAll();
}
