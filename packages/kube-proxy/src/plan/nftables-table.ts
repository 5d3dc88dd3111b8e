import type { IpFamilyName } from '@naru/api';
import { nftFamily, type ServiceRules } from './nftables-rules.ts';

export interface TableOptions {
  readonly family: IpFamilyName;
  /** The fwmark bit that marks a packet for masquerading. */
  readonly masqueradeBit: number;
}

/** Delay before an unreferenced chain is deleted. Kernels before 6.2 release the references to a chain asynchronously. */
const STALE_MS = 1000;

/** The session affinity entries in nft element syntax, keyed by set name. */
export type AffinityClients = ReadonlyMap<string, readonly string[]>;

interface Claim {
  readonly owner: string;
  readonly verdict: string | undefined;
}

/**
 * Tracks the desired and applied nftables table of one IP family and computes the commands for the difference. It does no I/O and
 * assumes that each transaction succeeds. After `reset`, the next transaction rebuilds the whole table.
 */
export class NftablesTable {
  readonly #options: TableOptions;
  readonly #name: string;
  readonly #services = new Map<string, ServiceRules>();
  readonly #chains = new Map<string, readonly string[]>();
  readonly #affinitySets = new Set<string>();
  /** The Services that claim each map element. If two claim the same address, the first one wins. */
  readonly #claims = new Map<string, readonly Claim[]>();
  #nodePortAddresses: readonly string[] = [];

  /** The chains, affinity sets and elements that were last applied to the kernel. */
  readonly #appliedChains = new Set<string>();
  readonly #appliedAffinitySets = new Set<string>();
  readonly #appliedElements = new Map<string, string | undefined>();
  /** Unreferenced chains that await deletion, with the time at which each became stale. */
  readonly #stale = new Map<string, number>();
  #isUnknown = true;

  readonly #changedChains = new Set<string>();
  readonly #changedElements = new Set<string>();

  constructor(options: TableOptions) {
    this.#options = options;
    this.#name = `${nftFamily(options.family)} kube-proxy`;
  }

  /** Replaces a Service's rules; undefined removes them. */
  set(service: string, rules: ServiceRules | undefined): void {
    const old = this.#services.get(service);
    if (rules === undefined) this.#services.delete(service);
    else this.#services.set(service, rules);
    for (const chain of new Set([...(old?.chains.keys() ?? []), ...(rules?.chains.keys() ?? [])])) {
      const wanted = rules?.chains.get(chain);
      if (wanted?.join('\n') === old?.chains.get(chain)?.join('\n')) continue;
      if (wanted === undefined) this.#chains.delete(chain);
      else this.#chains.set(chain, wanted);
      this.#changedChains.add(chain);
    }
    for (const set of old?.affinitySets ?? []) this.#affinitySets.delete(set);
    for (const set of rules?.affinitySets ?? []) this.#affinitySets.add(set);
    for (const element of new Set([...(old?.elements.keys() ?? []), ...(rules?.elements.keys() ?? [])])) {
      const isWanted = rules?.elements.has(element) === true;
      this.#claim(element, service, isWanted ? { owner: service, verdict: rules.elements.get(element) } : undefined);
    }
  }

  /** The addresses at which this node serves NodePorts. */
  setNodePortAddresses(addresses: readonly string[]): void {
    for (const address of new Set([...this.#nodePortAddresses, ...addresses]))
      this.#claim(
        `nodeport-ips ${address}`,
        '',
        addresses.includes(address) ? { owner: '', verdict: undefined } : undefined,
      );
    this.#nodePortAddresses = addresses;
  }

  /** Whether no Service has rules in this IP family. */
  get isEmpty(): boolean {
    return this.#services.size === 0;
  }

  /** The names of the chains that have rules, and of the shared maps and sets that have elements, after the last transaction. */
  nonEmptyObjects(): ReadonlySet<string> {
    const fixed = baseTable(this.#name, this.#options).flatMap(
      (line) => /^add rule \S+ \S+ (\S+)/u.exec(line)?.[1] ?? [],
    );
    const chains = [...this.#appliedChains].filter((chain) => !this.#stale.has(chain));
    const maps = [...this.#appliedElements.keys()].map((element) => element.slice(0, element.indexOf(' ')));
    return new Set([...fixed, ...chains, ...maps]);
  }

  /** Marks the kernel's state as unknown, which forces a full sync. */
  reset(): void {
    this.#isUnknown = true;
  }

  /** The earliest time at which a stale chain can be deleted; undefined if there is none. */
  get staleUntilMs(): number | undefined {
    const [since] = this.#stale.values();
    return since === undefined || this.#isUnknown ? undefined : since + STALE_MS;
  }

  /** Whether the next transaction rebuilds the whole table. */
  get isUnknown(): boolean {
    return this.#isUnknown;
  }

  /**
   * Returns the pending commands, which must be applied atomically. A rebuild restores the session affinity entries in `clients`
   * whose endpoints still exist.
   */
  transaction(nowMs: number, clients: AffinityClients = new Map()): readonly string[] {
    const isNew = this.#isUnknown;
    const commands = isNew ? this.#begin() : [];
    this.#addSets(commands);
    for (const [set, elements] of isNew ? clients : [])
      if (this.#affinitySets.has(set) && elements.length > 0)
        commands.push(`add element ${this.#name} ${set} { ${elements.join(', ')} }`);
    this.#changeChains(commands, nowMs);
    this.#changeElements(commands);
    this.#removeStale(commands, nowMs);
    return commands;
  }

  #claim(element: string, owner: string, claim: Claim | undefined): void {
    const claims = this.#claims.get(element) ?? [];
    const at = claims.findIndex((each) => each.owner === owner);
    const others = at === -1 ? claims : claims.toSpliced(at, 1);
    const next = claim === undefined ? others : others.toSpliced(at === -1 ? others.length : at, 0, claim);
    if (next.length === 0) this.#claims.delete(element);
    else this.#claims.set(element, next);
    this.#changedElements.add(element);
  }

  #begin(): string[] {
    this.#isUnknown = false;
    for (const applied of [this.#appliedChains, this.#appliedAffinitySets, this.#appliedElements, this.#stale])
      applied.clear();
    this.#changedChains.clear();
    for (const chain of this.#chains.keys()) this.#changedChains.add(chain);
    this.#changedElements.clear();
    for (const element of this.#claims.keys()) this.#changedElements.add(element);
    // Add the table first, because deleting a missing table is an error.
    return [`add table ${this.#name}`, `delete table ${this.#name}`, ...baseTable(this.#name, this.#options)];
  }

  #addSets(commands: string[]): void {
    const type = this.#options.family === 'IPv4' ? 'ipv4_addr' : 'ipv6_addr';
    for (const set of this.#affinitySets)
      if (!this.#appliedAffinitySets.has(set)) {
        commands.push(`add set ${this.#name} ${set} { type ${type}; flags dynamic,timeout; }`);
        this.#appliedAffinitySets.add(set);
      }
  }

  #changeChains(commands: string[], nowMs: number): void {
    // Create all chains before adding rules, because rules jump between them.
    for (const chain of this.#changedChains) {
      const isApplied = this.#appliedChains.has(chain);
      if (isApplied) commands.push(`flush chain ${this.#name} ${chain}`);
      this.#stale.delete(chain);
      if (!this.#chains.has(chain)) {
        if (isApplied) this.#stale.set(chain, nowMs);
      } else if (!isApplied) {
        commands.push(`add chain ${this.#name} ${chain}`);
        this.#appliedChains.add(chain);
      }
    }
    for (const chain of this.#changedChains)
      for (const rule of this.#chains.get(chain) ?? []) commands.push(`add rule ${this.#name} ${chain} ${rule}`);
    this.#changedChains.clear();
  }

  #changeElements(commands: string[]): void {
    const added: { readonly map: string; readonly text: string }[] = [];
    for (const element of this.#changedElements) {
      const [claim] = this.#claims.get(element) ?? [];
      const isApplied = this.#appliedElements.has(element);
      const applied = this.#appliedElements.get(element);
      if (claim === undefined ? !isApplied : isApplied && applied === claim.verdict) continue;
      const [, map = '', key = ''] = /^(\S+) (.*)$/u.exec(element) ?? [];
      const textOf = (verdict: string | undefined): string => (verdict === undefined ? key : `${key} : ${verdict}`);
      if (isApplied) {
        commands.push(`delete element ${this.#name} ${map} { ${textOf(applied)} }`);
        this.#appliedElements.delete(element);
      }
      if (claim === undefined) continue;
      added.push({ map, text: textOf(claim.verdict) });
      this.#appliedElements.set(element, claim.verdict);
    }
    for (const [map, elements] of Map.groupBy(added, (each) => each.map))
      commands.push(`add element ${this.#name} ${map} { ${elements.map(({ text }) => text).join(', ')} }`);
    this.#changedElements.clear();
  }

  #removeStale(commands: string[], nowMs: number): void {
    for (const set of this.#appliedAffinitySets)
      if (!this.#affinitySets.has(set)) {
        commands.push(`delete set ${this.#name} ${set}`);
        this.#appliedAffinitySets.delete(set);
      }
    for (const [chain, sinceMs] of this.#stale)
      if (sinceMs + STALE_MS <= nowMs) {
        commands.push(`delete chain ${this.#name} ${chain}`);
        this.#stale.delete(chain);
        this.#appliedChains.delete(chain);
      }
  }
}

/** The commands that create the table's Service-independent maps, sets and chains. */
function baseTable(table: string, { family, masqueradeBit }: TableOptions): string[] {
  const ip = nftFamily(family);
  const address = family === 'IPv4' ? 'ipv4_addr' : 'ipv6_addr';
  const mark = `0x${(2 ** masqueradeBit).toString(16)}`;
  const byAddress = `${ip} daddr . meta l4proto . th dport vmap`;
  const byNodePort = `${ip} daddr @nodeport-ips meta l4proto . th dport vmap`;
  const addressMap = `type ${address} . inet_proto . inet_service : verdict;`;
  const portMap = 'type inet_proto . inet_service : verdict;';
  const hook = (type: string, where: string, priority: string | number): string =>
    `{ type ${type} hook ${where} priority ${priority}; }`;
  // Filters that match a Service address run before DNAT (priority -100); those for untranslated packets run after it.
  const baseChains = {
    'filter-prerouting-pre-dnat': hook('filter', 'prerouting', -110),
    'filter-output-pre-dnat': hook('filter', 'output', -110),
    'filter-input': hook('filter', 'input', 0),
    'filter-forward': hook('filter', 'forward', 0),
    'filter-output-post-dnat': hook('filter', 'output', -90),
    'nat-prerouting': hook('nat', 'prerouting', -100),
    'nat-output': hook('nat', 'output', -100),
    'nat-postrouting': hook('nat', 'postrouting', 100),
  };
  const chains = {
    // Reject TCP with a reset. A local socket is locked when the ICMP error arrives, and would only fail on its retry a second
    // later.
    'reject-chain': ['meta l4proto tcp reject with tcp reset', 'reject'],
    'firewall-check': [`${byAddress} @firewall-ips`],
    'endpoints-check': [`${byAddress} @no-endpoint-services`, `${byNodePort} @no-endpoint-nodeports`],
    'cluster-ips-check': [`${ip} daddr @cluster-ips goto reject-chain`],
    services: [`${byAddress} @service-ips`, `${byNodePort} @service-nodeports`],
    'mark-for-masquerade': [`meta mark set meta mark or ${mark}`],
    masquerading: [
      // Masquerade hairpin traffic: a pod that reaches itself would otherwise see its own address and not accept the reply.
      `${ip} saddr . ${ip} daddr @hairpins masquerade fully-random`,
      `meta mark and ${mark} == 0 return`,
      `meta mark set meta mark xor ${mark}`,
      'masquerade fully-random',
    ],
  };
  const jumps = [
    'filter-prerouting-pre-dnat ct state new jump firewall-check',
    'filter-output-pre-dnat ct state new jump firewall-check',
    'filter-input ct state new jump endpoints-check',
    'filter-forward ct state new jump endpoints-check',
    'filter-forward ct state new jump cluster-ips-check',
    'filter-output-post-dnat ct state new jump endpoints-check',
    'filter-output-post-dnat ct state new jump cluster-ips-check',
    'nat-prerouting jump services',
    'nat-output jump services',
    'nat-postrouting jump masquerading',
  ];
  return [
    `add table ${table} { comment "rules for kube-proxy"; }`,
    ...['service-ips', 'no-endpoint-services', 'firewall-ips'].map(
      (map) => `add map ${table} ${map} { ${addressMap} }`,
    ),
    ...['service-nodeports', 'no-endpoint-nodeports'].map((map) => `add map ${table} ${map} { ${portMap} }`),
    ...['cluster-ips', 'nodeport-ips'].map((set) => `add set ${table} ${set} { type ${address}; }`),
    `add set ${table} hairpins { type ${address} . ${address}; }`,
    ...Object.entries(baseChains).map(([chain, definition]) => `add chain ${table} ${chain} ${definition}`),
    ...Object.keys(chains).map((chain) => `add chain ${table} ${chain}`),
    ...Object.entries(chains).flatMap(([chain, rules]) => rules.map((rule) => `add rule ${table} ${chain} ${rule}`)),
    ...jumps.map((rule) => `add rule ${table} ${rule}`),
  ];
}
