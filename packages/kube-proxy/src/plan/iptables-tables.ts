import type { IPFamily } from './endpoints.ts';
import type { PortRules, Table } from './iptables-rules.ts';

/** The jumps from the built-in chains to kube-proxy's chains. They are inserted at the top, in this order. */
export const jumps: readonly (readonly [table: Table, chain: string, rule: string])[] = [
  ['nat', 'PREROUTING', '-j KUBE-SERVICES'],
  ['nat', 'OUTPUT', '-j KUBE-SERVICES'],
  ['nat', 'POSTROUTING', '-j KUBE-POSTROUTING'],
  ...['INPUT', 'FORWARD', 'OUTPUT'].flatMap((chain) =>
    ['KUBE-PROXY-FIREWALL', 'KUBE-SERVICES', 'KUBE-EXTERNAL-SERVICES'].map(
      (to) => ['filter', chain, `-m conntrack --ctstate NEW -j ${to}`] as const,
    ),
  ),
  // KUBE-FORWARD comes last because it accepts packets that are marked for masquerading.
  ['filter', 'FORWARD', '-j KUBE-FORWARD'],
];

/**
 * Tracks the desired and applied chains of one IP family and computes the iptables-restore input for the difference. It does no
 * I/O and assumes that each restore succeeds; call `reset` after a failure.
 */
export class IptablesTables {
  readonly #family: IPFamily;
  readonly #mark: string;
  readonly #services = new Map<string, readonly PortRules[]>();
  #nodePortAddresses: readonly string[] = [];
  /** The rules last applied, keyed by `TABLE CHAIN`; undefined if the kernel's state is unknown. */
  #applied: Map<string, string> | undefined;

  constructor(options: { readonly family: IPFamily; readonly masqueradeBit: number }) {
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

  /** The addresses at which this node serves NodePorts. */
  setNodePortAddresses(addresses: readonly string[]): void {
    this.#nodePortAddresses = addresses;
  }

  reset(): void {
    this.#applied = undefined;
  }

  /**
   * Returns the iptables-restore input, or undefined if nothing changed. For a full sync, `present` lists the existing chains.
   */
  restore(present: readonly string[] = []): string | undefined {
    const wanted = this.#wanted();
    const applied = this.#applied ?? new Map(present.map((chain) => [chain, '?']));
    const lines = { nat: [] as string[], filter: [] as string[] };
    const last = { nat: [] as string[], filter: [] as string[] };
    const partsOf = (key: string): [Table, string] => key.split(' ') as [Table, string];
    const changed = [...wanted].filter(([key, rules]) => applied.get(key) !== rules.join('\n'));
    const gone = [...applied.keys()].filter((key) => !wanted.has(key));
    // Declaring a chain creates or flushes it. Declare all chains first, because rules jump between them.
    for (const key of [...changed.map(([each]) => each), ...gone]) {
      const [table, chain] = partsOf(key);
      lines[table].push(`:${chain} - [0:0]`);
    }
    for (const [key, rules] of changed) {
      const [table, chain] = partsOf(key);
      for (const rule of rules) lines[table].push(`-A ${chain} ${rule}`);
    }
    for (const key of gone) {
      const [table, chain] = partsOf(key);
      last[table].push(`-X ${chain}`);
    }
    this.#applied = new Map([...wanted].map(([key, rules]) => [key, rules.join('\n')]));
    const text = (['nat', 'filter'] as const)
      .filter((table) => lines[table].length > 0)
      .map((table) => [`*${table}`, ...lines[table], ...last[table], 'COMMIT'].join('\n'));
    return text.length === 0 ? undefined : `${text.join('\n')}\n`;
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
        for (const [chain, rules] of port.shared) chains.get(chain)?.push(...rules);
      }
    chains.get('nat KUBE-POSTROUTING')?.push(
      `-m mark ! --mark ${mark}/${mark} -j RETURN`,
      // Clear the mark, so that a packet that traverses the stack again is not masqueraded twice.
      `-j MARK --xor-mark ${mark}`,
      '-j MASQUERADE --random-fully',
    );
    const only = this.#family === 'IPv4' ? '/32' : '/128';
    for (const address of this.#nodePortAddresses)
      chains.get('nat KUBE-SERVICES')?.push(`-d ${address}${only} -j KUBE-NODEPORTS`);
    return chains;
  }
}
