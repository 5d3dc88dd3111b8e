/**
 * Which iptables chains and jumps belong to kube-proxy, ours or upstream's, and the commands that take them over or remove them.
 * Other programs use the prefix `KUBE-` too.
 */
import type { Table } from './iptables-rules.ts';

/** The rules of each existing chain, without `-A CHAIN`, keyed by `TABLE CHAIN`. */
export type SavedChains = ReadonlyMap<string, readonly string[]>;

/** A line of input for iptables-restore. */
export type Command = readonly [table: Table, line: string];

const fixedChains: ReadonlySet<string> = new Set([
  ...['SERVICES', 'NODEPORTS', 'POSTROUTING', 'MARK-MASQ'].map((name) => `nat KUBE-${name}`),
  ...['SERVICES', 'EXTERNAL-SERVICES', 'NODEPORTS', 'FORWARD', 'PROXY-FIREWALL'].map((name) => `filter KUBE-${name}`),
  // Only upstream's ipvs mode creates these.
  ...['LOAD-BALANCER', 'NODE-PORT'].map((name) => `nat KUBE-${name}`),
  ...['NODE-PORT', 'SOURCE-RANGES-FIREWALL', 'IPVS-FILTER', 'IPVS-OUT-FILTER'].map((name) => `filter KUBE-${name}`),
]);

const isOwn = (key: string): boolean =>
  fixedChains.has(key) || / KUBE-(?:SVC|SVL|EXT|FW|SEP|XLB)-[A-Z2-7]{16}$/u.test(key);

const filters = ['KUBE-PROXY-FIREWALL', 'KUBE-SERVICES', 'KUBE-EXTERNAL-SERVICES'].map(
  (chain) => `-m conntrack --ctstate NEW -j ${chain}`,
);

/** The jumps from each built-in chain, as iptables-save prints them. The chains that accept packets come last. */
const jumps: ReadonlyMap<string, readonly string[]> = new Map([
  ['nat PREROUTING', ['-j KUBE-SERVICES']],
  ['nat OUTPUT', ['-j KUBE-SERVICES']],
  ['nat POSTROUTING', ['-j KUBE-POSTROUTING']],
  ['filter INPUT', [...filters, '-j KUBE-NODEPORTS']],
  ['filter FORWARD', [...filters, '-j KUBE-FORWARD']],
  ['filter OUTPUT', filters],
]);

export const partsOf = (key: string): [table: Table, chain: string] => key.split(' ') as [Table, string];

/** Parses the output of iptables-save. */
export function parseSaved(text: string): SavedChains {
  const chains = new Map<string, string[]>();
  let table = '';
  for (const line of text.split('\n')) {
    if (line.startsWith('*')) table = line.slice(1);
    const [, declared, chain, rule = ''] = /^(?::(\S+)|-A (\S+) ?(.*))/u.exec(line.trimEnd()) ?? [];
    if (declared !== undefined) chains.set(`${table} ${declared}`, []);
    if (chain !== undefined) chains.get(`${table} ${chain}`)?.push(rule);
  }
  return chains;
}

export const ownChains = (saved: SavedChains): readonly string[] => [...saved.keys()].filter(isOwn);

/** The chain, as `TABLE CHAIN`, to which a rule of the chain `key` jumps. */
const targetOf = (key: string, rule: string): string => `${partsOf(key)[0]} ${/(?:^| )-[jg] (\S+)$/u.exec(rule)?.[1]}`;

/** Whether a rule is a jump that a kube-proxy added to a built-in chain. Upstream's have comments. */
function isOwnJump(key: string, rule: string): boolean {
  const ours = jumps.get(key);
  if (ours === undefined) return false;
  return ours.includes(rule) || (/--comment "(?:kubernetes|kube-proxy) /u.test(rule) && isOwn(targetOf(key, rule)));
}

/** The commands that replace the existing jumps of each built-in chain in which they differ from `wanted`. */
export function jumpChanges(saved: SavedChains, wanted = jumps): readonly Command[] {
  return [...jumps.keys()].flatMap((key) => {
    const [table, chain] = partsOf(key);
    const existing = (saved.get(key) ?? []).filter((rule) => isOwnJump(key, rule));
    const rules = wanted.get(key) ?? [];
    if (existing.join('\n') === rules.join('\n')) return [];
    return [
      ...existing.map((rule): Command => [table, `-D ${chain} ${rule}`]),
      ...rules.toReversed().map((rule): Command => [table, `-I ${chain} ${rule}`]),
    ];
  });
}

/** The commands that delete flushed chains. A chain to which another program jumps cannot be deleted, so it stays, empty. */
export function deletions(chains: readonly string[], saved: SavedChains = new Map()): readonly Command[] {
  const inUse = new Set(
    [...saved].flatMap(([key, rules]) =>
      isOwn(key) ? [] : rules.filter((rule) => !isOwnJump(key, rule)).map((rule) => targetOf(key, rule)),
    ),
  );
  return chains.filter((key) => !inUse.has(key)).map((key) => [partsOf(key)[0], `-X ${partsOf(key)[1]}`]);
}

/** Declaring a chain creates or flushes it. */
export const declarations = (chains: readonly string[]): readonly Command[] =>
  chains.map((key) => [partsOf(key)[0], `:${partsOf(key)[1]} - [0:0]`]);

/** The commands that remove all of kube-proxy's chains and jumps. */
export function removal(saved: SavedChains): readonly Command[] {
  const own = ownChains(saved);
  return [...declarations(own), ...jumpChanges(saved, new Map()), ...deletions(own, saved)];
}

/**
 * The missing parts of the rule that keeps other hosts from reaching loopback addresses once route_localnet is set. Kubernetes'
 * kubelet maintains the same chain. It is never flushed or removed, because the sysctl stays set too.
 */
export function localnetGuard(saved: SavedChains): readonly Command[] {
  const comment = '--comment "block incoming localnet connections"';
  const match = '! -s 127.0.0.0/8 -d 127.0.0.0/8 -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT';
  const rules = saved.get('filter KUBE-FIREWALL');
  const lines = [
    ...(rules === undefined ? [':KUBE-FIREWALL - [0:0]'] : []),
    ...(rules?.some((rule) => rule.includes(comment))
      ? []
      : [`-A KUBE-FIREWALL ${match} -m comment ${comment} -j DROP`]),
    ...(saved.get('filter INPUT')?.includes('-j KUBE-FIREWALL') ? [] : ['-I INPUT -j KUBE-FIREWALL']),
  ];
  return lines.map((line) => ['filter', line]);
}

/** The input for iptables-restore; undefined if there are no commands. */
export function restoreInput(commands: readonly Command[]): string | undefined {
  const tables = (['nat', 'filter'] as const).flatMap((table) => {
    const lines = commands.filter(([each]) => each === table).map(([, line]) => line);
    return lines.length === 0 ? [] : [`*${table}\n${lines.join('\n')}\nCOMMIT\n`];
  });
  return tables.length === 0 ? undefined : tables.join('');
}
