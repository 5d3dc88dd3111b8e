import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { IPFamily } from '../plan/endpoints.ts';
import type { Table } from '../plan/iptables-rules.ts';
import { jumps, type IptablesTables } from '../plan/iptables-tables.ts';
import { runWithInput } from '../run-with-input.ts';

const run = promisify(execFile);
const tables = ['nat', 'filter'] as const satisfies readonly Table[];
/** Wait up to 5 seconds for the xtables lock. */
const WAIT = ['-w', '5'] as const;
const OUTPUT_BYTES_MAX = 256 << 20;

/** Runs iptables and ip6tables in this process's network namespace. */
export class Iptables {
  readonly #program: string;

  constructor(program: 'iptables' | 'iptables-legacy' = 'iptables') {
    this.#program = program;
  }

  #programOf(family: IPFamily): string {
    return family === 'IPv4' ? this.#program : this.#program.replace('ip', 'ip6');
  }

  /** Applies the pending chain changes. A full sync also adds the jumps from the built-in chains. */
  async write(family: IPFamily, due: IptablesTables): Promise<void> {
    const isNew = due.isUnknown;
    const rules = due.restore(isNew ? await this.chains(family) : []);
    if (rules !== undefined) await this.restore(family, rules);
    if (isNew) await this.addJumps(family);
  }

  /**
   * Runs iptables-restore on the chains named in `rules` only, atomically per table. Rejects with the program's error message.
   */
  async restore(family: IPFamily, rules: string): Promise<void> {
    await runWithInput(`${this.#programOf(family)}-restore`, [...WAIT, '--noflush', '--counters'], rules);
  }

  /** Lists the existing kube-proxy chains, as `TABLE CHAIN`. */
  async chains(family: IPFamily): Promise<readonly string[]> {
    const saved = await this.#save(family);
    const found = tables.flatMap((table) =>
      [...saved[table].matchAll(/^:(KUBE-\S+)/gmu)].map(([, chain = '']) => `${table} ${chain}`),
    );
    return found.filter((each) => isOwn(each));
  }

  async #save(family: IPFamily): Promise<Readonly<Record<Table, string>>> {
    const save = async (table: Table): Promise<string> =>
      (await run(`${this.#programOf(family)}-save`, ['-t', table], { maxBuffer: OUTPUT_BYTES_MAX })).stdout;
    const [nat, filter] = await Promise.all([save('nat'), save('filter')]);
    return { nat, filter };
  }

  /** Inserts any missing jumps from the built-in chains to kube-proxy's chains. */
  async addJumps(family: IPFamily): Promise<void> {
    const saved = await this.#save(family);
    for (const [table, chain, rule] of jumps.toReversed()) {
      // Fast path. The slow `-C` check below covers iptables versions that print the rule differently.
      if (saved[table].includes(`\n-A ${chain} ${rule}\n`)) continue;
      const place = [...WAIT, '-t', table];
      const words = rule.split(' ');
      const isThere = await run(this.#programOf(family), [...place, '-C', chain, ...words]).then(
        () => true,
        () => false,
      );
      if (!isThere) await run(this.#programOf(family), [...place, '-I', chain, ...words]);
    }
  }

  /** Removes all of kube-proxy's chains and the jumps to them. */
  async removeAll(): Promise<void> {
    for (const family of ['IPv4', 'IPv6'] as const) {
      for (const [table, chain, rule] of jumps)
        await run(this.#programOf(family), [...WAIT, '-t', table, '-D', chain, ...rule.split(' ')]).catch(
          () => undefined,
        );
      const present = await this.chains(family).catch(() => []);
      for (const table of tables) {
        const own = present.filter((each) => each.startsWith(`${table} `)).map((each) => each.slice(table.length + 1));
        if (own.length === 0) continue;
        const lines = [...own.map((chain) => `:${chain} - [0:0]`), ...own.map((chain) => `-X ${chain}`)];
        await this.restore(family, `*${table}\n${lines.join('\n')}\nCOMMIT\n`);
      }
    }
  }
}

/** Excludes the `KUBE-` chains that this kube-proxy does not manage, such as the kubelet's. */
const isOwn = (chain: string): boolean => !/ KUBE-(?:KUBELET-CANARY|FIREWALL|IPTABLES-HINT|PROXY-CANARY)$/u.test(chain);
