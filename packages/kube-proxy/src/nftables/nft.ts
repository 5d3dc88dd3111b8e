import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ipFamilyNames, type IpFamilyName } from '@naru/api';
import { BULK_TIMEOUT_MS, removeTree, runProgram } from '@naru/node';
import { nftFamily } from '../plan/nftables-rules.ts';
import type { AffinityClients } from '../plan/nftables-table.ts';
import { removePolicyTable } from '../plan/policy-table.ts';

interface ListedElement {
  readonly val: string;
  /** In seconds, as is `expires`. */
  readonly timeout?: number;
  readonly expires?: number;
}

interface ListedSet {
  readonly table: string;
  readonly name: string;
  readonly elem?: readonly { readonly elem?: ListedElement }[];
}

const elementText = ({ val, timeout = 0, expires = timeout }: ListedElement): string =>
  timeout === 0 ? val : `${val} timeout ${timeout}s expires ${expires}s`;

/** Runs nft in this process's network namespace. */
export class Nft {
  /** Applies the commands atomically; rejects with nft's error message. */
  async run(commands: readonly string[]): Promise<void> {
    await this.#submit(commands, []);
  }

  /** A dry run: the kernel validates the commands and changes nothing. */
  async check(commands: readonly string[]): Promise<void> {
    await this.#submit(commands, ['--check']);
  }

  async #submit(commands: readonly string[], flags: readonly string[]): Promise<void> {
    if (commands.length === 0) return;
    // Use a temporary file: nft opens its input by path, which fails for the pipes that Node creates.
    const dir = await mkdtemp(join(tmpdir(), 'kube-proxy-'));
    try {
      const file = join(dir, 'rules.nft');
      await writeFile(file, `${commands.join('\n')}\n`);
      await runProgram('nft', [...flags, '-f', file], { timeoutMs: BULK_TIMEOUT_MS });
    } finally {
      await removeTree(dir);
    }
  }

  /** Lists the clients in the session affinity sets; empty if the table does not exist. */
  async affinityClients(family: IpFamilyName): Promise<AffinityClients> {
    const args = ['-j', 'list', 'sets', nftFamily(family)];
    const { stdout } = await runProgram('nft', args).catch(() => ({ stdout: '{}' }));
    const { nftables = [] } = JSON.parse(stdout) as { readonly nftables?: readonly { readonly set?: ListedSet }[] };
    return new Map(
      nftables.flatMap(({ set }) =>
        set?.table === 'kube-proxy' && set.name.startsWith('affinity-')
          ? [
              [
                set.name,
                (set.elem ?? []).flatMap(({ elem }) => (elem === undefined ? [] : [elementText(elem)])),
              ] as const,
            ]
          : [],
      ),
    );
  }

  /**
   * The names of the chains, maps and sets of the kube-proxy table that are not empty; none if the table does not exist. With
   * `chain`, only that one is read.
   */
  async nonEmptyObjects(family: IpFamilyName, chain?: string): Promise<ReadonlySet<string>> {
    const table = [nftFamily(family), 'kube-proxy'];
    const args = ['list', ...(chain === undefined ? ['table', ...table] : ['chain', ...table, chain])];
    const { stdout } = await runProgram('nft', args).catch(() => ({ stdout: '' }));
    const objects = [...stdout.matchAll(/^\t(chain|map|set) (\S+) \{((?:\n\t\t.*)*)/gmu)];
    const isFilled = (kind = '', body = ''): boolean =>
      kind === 'chain' ? /^\t\t(?!type )/mu.test(body) : body.includes('elements = ');
    return new Set(objects.flatMap(([, kind, name = '', body]) => (isFilled(kind, body) ? [name] : [])));
  }

  /** Deletes the kube-proxy tables of these IP families, if they exist. */
  async removeTables(families: readonly IpFamilyName[] = ipFamilyNames): Promise<void> {
    const tables = families.map((family) => `${nftFamily(family)} kube-proxy`);
    await this.run(tables.flatMap((table) => [`add table ${table}`, `delete table ${table}`]));
  }

  /** Deletes the NetworkPolicy tables, which ends enforcement. */
  async removePolicies(): Promise<void> {
    await this.run([...removePolicyTable('IPv4'), ...removePolicyTable('IPv6')]);
  }
}
