/**
 * Adds and removes the host's iptables rules. Each rule carries its owner's name as a comment, so that it can be removed later.
 */
import type { IpFamilyName } from '@naru/api';
import { resolves } from '@naru/component';
import { runProgram } from '@naru/node';

export const iptablesOf = { IPv4: 'iptables', IPv6: 'ip6tables' } as const satisfies Record<IpFamilyName, string>;

export interface Rule {
  readonly family: IpFamilyName;
  /** The words that follow `iptables -A`: `CHAIN …`. */
  readonly text: string;
}

export const rulesIn = (family: IpFamilyName, texts: readonly string[]): readonly Rule[] =>
  texts.map((text) => ({ family, text }));

const withOwner = (text: string, name: string): string => `${text} -m comment --comment ${name}`;

async function iptables(command: string, { family, text }: Rule, name: string): Promise<void> {
  await runProgram(iptablesOf[family], ['-w', command, ...withOwner(text, name).split(' ')]);
}

/** Checks all rules of a family with one process, and changes nothing. */
async function hasAll(family: IpFamilyName, rules: readonly Rule[], name: string): Promise<boolean> {
  const table = / -t (\w+)/u;
  const byTable = Map.groupBy(rules, ({ text }) => table.exec(text)?.[1] ?? 'filter');
  const lines = [...byTable].flatMap(([tableName, own]) => [
    `*${tableName}`,
    ...own.map(({ text }) => `-C ${withOwner(text.replace(table, ''), name)}`),
    'COMMIT',
  ]);
  const input = `${lines.join('\n')}\n`;
  return await resolves(runProgram(`${iptablesOf[family]}-restore`, ['-w', '5', '--noflush'], { input }));
}

/** Inserts the missing rules at the top of their chains, so that each is above those before it. @returns whether any was missing */
export async function addRules(rules: readonly Rule[], name: string): Promise<boolean> {
  const changed = new Set<string>();
  for (const [family, own] of Map.groupBy(rules, (each) => each.family))
    for (const rule of (await hasAll(family, own, name)) ? [] : own) {
      const chain = `${family} ${/^\S+(?: -t \w+)?/u.exec(rule.text)?.[0]}`;
      if (changed.has(chain)) await removeRules([rule], name);
      else if (await resolves(iptables('-C', rule, name))) continue;
      await iptables('-I', rule, name);
      changed.add(chain);
    }
  return changed.size > 0;
}

/** Deletes the rules, ignoring any that do not exist. */
export async function removeRules(rules: readonly Rule[], name: string): Promise<void> {
  for (const rule of rules) await iptables('-D', rule, name).catch(() => undefined);
}
