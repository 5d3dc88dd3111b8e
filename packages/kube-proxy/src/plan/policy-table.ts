/** The nftables table that enforces NetworkPolicies, and the transactions that write it. */
import type { IpFamilyName } from '@naru/api';
import { nftFamily } from './nftables-rules.ts';

export interface PolicySet {
  readonly kind: 'set' | 'map';
  readonly type: string;
  /** `KEY`, or in a map `KEY : VERDICT`. */
  readonly elements: ReadonlySet<string>;
}

/** IPVS takes the packets for Services out of the input hook at priority 99. Before that, they seem to be for the node. */
const priorities = { input: 110, forward: 0, output: 0 } as const;

export interface PolicyChain {
  /** Set for a base chain. */
  readonly hook: keyof typeof priorities | undefined;
  readonly rules: readonly string[];
}

/** Invariant: a name determines its set's type, or its chain's hook. */
export interface PolicyTable {
  readonly sets: ReadonlyMap<string, PolicySet>;
  readonly chains: ReadonlyMap<string, PolicyChain>;
}

const tableOf = (family: IpFamilyName): string => `${nftFamily(family)} naru-network-policies`;

/** Commands that delete the policy table. They add it first, because deleting a missing table is an error. */
export const removePolicyTable = (family: IpFamilyName): readonly string[] => [
  `add table ${tableOf(family)}`,
  `delete table ${tableOf(family)}`,
];

/** Commands that replace whatever the kernel has with `table`. */
export const replacePolicyTable = (family: IpFamilyName, table: PolicyTable): readonly string[] => [
  ...removePolicyTable(family),
  `add table ${tableOf(family)} { comment "NetworkPolicies of this node's pods"; }`,
  ...updatePolicyTable(family, { from: { sets: new Map(), chains: new Map() }, to: table }),
];

/** Commands that write only the differences. Their order ensures that nothing refers to a missing set or chain. */
export function updatePolicyTable(
  family: IpFamilyName,
  { from, to }: { readonly from: PolicyTable; readonly to: PolicyTable },
): readonly string[] {
  const table = tableOf(family);
  const commands: string[] = [];
  for (const [name, { kind, type }] of to.sets)
    if (!from.sets.has(name)) commands.push(`add ${kind} ${table} ${name} { type ${type}; }`);
  for (const [name, { hook }] of to.chains)
    if (!from.chains.has(name))
      commands.push(
        `add chain ${table} ${name}${hook === undefined ? '' : ` { type filter hook ${hook} priority ${priorities[hook]}; }`}`,
      );
  for (const [name, { rules }] of to.chains) {
    const old = from.chains.get(name)?.rules;
    if (old?.join('\n') === rules.join('\n')) continue;
    if (old !== undefined) commands.push(`flush chain ${table} ${name}`);
    for (const rule of rules) commands.push(`add rule ${table} ${name} ${rule}`);
  }
  for (const [name, { elements }] of to.sets) {
    const old = from.sets.get(name)?.elements ?? new Set<string>();
    const removed = [...old.difference(elements)].map((element) => element.split(' : ')[0]);
    const added = [...elements.difference(old)];
    if (removed.length > 0) commands.push(`delete element ${table} ${name} { ${removed.join(', ')} }`);
    if (added.length > 0) commands.push(`add element ${table} ${name} { ${added.join(', ')} }`);
  }
  const unused = [...from.chains.keys()].filter((name) => !to.chains.has(name));
  for (const verb of ['flush', 'delete']) for (const name of unused) commands.push(`${verb} chain ${table} ${name}`);
  for (const [name, { kind }] of from.sets) if (!to.sets.has(name)) commands.push(`delete ${kind} ${table} ${name}`);
  return commands;
}
