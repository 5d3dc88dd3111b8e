/**
 * Adds and removes the host's iptables rules. Each rule carries its owner's name as a comment, so that it can be removed later.
 */
import type { IpFamilyName } from '@naru/api';
import { runProgram } from '@naru/node';

export const iptablesOf = { IPv4: 'iptables', IPv6: 'ip6tables' } as const satisfies Record<IpFamilyName, string>;

export interface Rule {
  readonly family: IpFamilyName;
  /** The words that follow `iptables -A`: `CHAIN …`. */
  readonly text: string;
}

export const rulesIn = (family: IpFamilyName, texts: readonly string[]): readonly Rule[] =>
  texts.map((text) => ({ family, text }));

async function iptables(command: string, { family, text }: Rule, name: string): Promise<void> {
  await runProgram(iptablesOf[family], ['-w', command, ...`${text} -m comment --comment ${name}`.split(' ')]);
}

/** Inserts each rule at the top of its chain, unless it already exists. */
export async function addRules(rules: readonly Rule[], name: string): Promise<void> {
  for (const rule of rules) await iptables('-C', rule, name).catch(async () => await iptables('-I', rule, name));
}

/** Deletes the rules, ignoring any that do not exist. */
export async function removeRules(rules: readonly Rule[], name: string): Promise<void> {
  for (const rule of rules) await iptables('-D', rule, name).catch(() => undefined);
}
