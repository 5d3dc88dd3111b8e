import type { IpFamilyName } from '@naru/api';
import {
  declarations,
  deletions,
  jumpChanges,
  localnetGuard,
  ownChains,
  partsOf,
  restoreInput,
  type Command,
  type SavedChains,
} from './iptables-ownership.ts';
import type { PortRules } from './iptables-rules.ts';

/** Where a node serves NodePorts. */
interface NodePortScope {
  /** `all` includes the addresses that the node gains later. */
  readonly addresses: 'all' | readonly string[];
  readonly hasLoopback: boolean;
}

/**
 * Tracks the desired and applied chains of one IP family and computes the iptables-restore input for the difference. It does no
 * I/O and assumes that each restore succeeds; call `reset` after a failure.
 */
export class IptablesTables {
  readonly #family: IpFamilyName;
  readonly #mark: string;
  readonly #services = new Map<string, readonly PortRules[]>();
  #nodePorts: NodePortScope = { addresses: [], hasLoopback: false };
  /** The rules last applied, keyed by `TABLE CHAIN`; undefined if the kernel's state is unknown. */
  #applied: ReadonlyMap<string, readonly string[]> | undefined;

  constructor(options: { readonly family: IpFamilyName; readonly masqueradeBit: number }) {
    this.#family = options.family;
    this.#mark = `0x${(2 ** options.masqueradeBit).toString(16)}`;
  }

  /** Whether no Service has rules in this IP family. */
  get isEmpty(): boolean {
    return this.#services.size === 0;
  }

  get isUnknown(): boolean {
    return this.#applied === undefined;
  }

  set(service: string, ports: readonly PortRules[]): void {
    if (ports.length === 0) this.#services.delete(service);
    else this.#services.set(service, ports);
  }

  get servesLoopback(): boolean {
    return this.#nodePorts.hasLoopback;
  }

  setNodePortAddresses(scope: NodePortScope): void {
    // Only a full sync adds the rule that protects loopback addresses.
    if (scope.hasLoopback && !this.servesLoopback) this.reset();
    this.#nodePorts = scope;
  }

  reset(): void {
    this.#applied = undefined;
  }

  /** Whether the kernel has all jumps, and each chain has as many rules as were applied. Their text is printed differently. */
  isIntact(saved: SavedChains): boolean {
    const hasRules = [...(this.#applied ?? [])].every(([key, rules]) => saved.get(key)?.length === rules.length);
    return hasRules && this.#hooks(saved).length === 0;
  }

  /**
   * Returns the iptables-restore input, or undefined if nothing changed. A full sync needs the kernel's current chains, in order to
   * remove stale ones and to add the jumps from the built-in chains.
   */
  restore(saved?: SavedChains): string | undefined {
    const wanted = this.#wanted();
    const applied = this.#applied;
    this.#applied = wanted;
    const changed = [...wanted].filter(([key, rules]) => applied?.get(key)?.join('\n') !== rules.join('\n'));
    const gone = [...(applied?.keys() ?? ownChains(saved ?? new Map()))].filter((key) => !wanted.has(key));
    return restoreInput([
      // Declare all chains first, because rules jump between them.
      ...declarations([...changed.map(([key]) => key), ...gone]),
      ...(saved === undefined ? [] : this.#hooks(saved)),
      ...changed.flatMap(([key, rules]) => {
        const [table, chain] = partsOf(key);
        return rules.map((rule): Command => [table, `-A ${chain} ${rule}`]);
      }),
      ...deletions(gone, saved),
    ]);
  }

  /** The commands that are needed in chains that kube-proxy shares with other programs. */
  #hooks(saved: SavedChains): readonly Command[] {
    return [...(this.servesLoopback ? localnetGuard(saved) : []), ...jumpChanges(saved)];
  }

  #wanted(): ReadonlyMap<string, readonly string[]> {
    const mark = this.#mark;
    const chains = new Map<string, string[]>([
      ['nat KUBE-MARK-MASQ', [`-j MARK --or-mark ${mark}`]],
      ['nat KUBE-POSTROUTING', []],
      ['nat KUBE-NODEPORTS', []],
      ['nat KUBE-SERVICES', []],
      ['filter KUBE-SERVICES', []],
      ['filter KUBE-EXTERNAL-SERVICES', []],
      ['filter KUBE-PROXY-FIREWALL', []],
      ['filter KUBE-NODEPORTS', []],
      [
        'filter KUBE-FORWARD',
        [
          '-m conntrack --ctstate INVALID -j DROP',
          `-m mark --mark ${mark}/${mark} -j ACCEPT`,
          '-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT',
        ],
      ],
    ]);
    for (const ports of this.#services.values())
      for (const port of ports) {
        for (const [chain, rules] of port.chains) chains.set(chain, [...rules]);
        for (const [chain, rules] of port.shared) for (const rule of rules) chains.get(chain)?.push(rule);
      }
    chains.get('nat KUBE-POSTROUTING')?.push(
      `-m mark ! --mark ${mark}/${mark} -j RETURN`,
      // Clear the mark, so that a packet that traverses the stack again is not masqueraded twice.
      `-j MARK --xor-mark ${mark}`,
      '-j MASQUERADE --random-fully',
    );
    // Each port of a Service asks for the same health check node port.
    chains.set('filter KUBE-NODEPORTS', [...new Set(chains.get('filter KUBE-NODEPORTS'))]);
    for (const match of this.#nodePortMatches()) chains.get('nat KUBE-SERVICES')?.push(`${match} -j KUBE-NODEPORTS`);
    return chains;
  }

  #nodePortMatches(): readonly string[] {
    const { addresses, hasLoopback } = this.#nodePorts;
    const [only, loopback] = this.#family === 'IPv4' ? ['/32', '127.0.0.0/8'] : ['/128', '::1/128'];
    if (addresses !== 'all') return addresses.map((address) => `-d ${address}${only}`);
    return [`${hasLoopback ? '' : `! -d ${loopback} `}-m addrtype --dst-type LOCAL`];
  }
}
