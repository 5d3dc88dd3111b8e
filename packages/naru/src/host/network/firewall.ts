/**
 * Adds and removes the host's iptables rules. Each rule carries its owner's name as a comment, so that it can be removed later.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);

const iptables = async (...args: readonly string[]): Promise<unknown> => await run('iptables', ['-w', ...args]);

/** An iptables rule in the form that follows `iptables -A`: `CHAIN …`. */
export type Rule = string;

const named = (rule: Rule, name: string): readonly string[] => `${rule} -m comment --comment ${name}`.split(' ');

/** Inserts each rule at the top of its chain, unless it already exists. */
export async function addRules(rules: readonly Rule[], name: string): Promise<void> {
  for (const rule of rules.map((each) => named(each, name)))
    await iptables('-C', ...rule).catch(async () => await iptables('-I', ...rule));
}

/** Deletes the rules, ignoring any that do not exist. */
export async function removeRules(rules: readonly Rule[], name: string): Promise<void> {
  for (const rule of rules) await iptables('-D', ...named(rule, name)).catch(() => undefined);
}
