/**
 * Finds the firewalls that naru's iptables rules cannot open. A packet must pass every nftables table, so firewalld or Debian's
 * nftables service can drop what naru has accepted. Their tables are the administrator's, and naru does not change them.
 */
import { resolves, type HostPort } from '@naru/component';
import { runProgram } from '@naru/node';
import { namespaceFile } from '../../spec/container-network.ts';

export type Hook = 'input' | 'forward';

interface Chain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook?: string;
}

/** The end of a chain that drops whatever its rules have not accepted. */
const CLOSED = /policy drop;|\t(?:counter packets \d+ bytes \d+ )?(?:drop|reject[ \w-]{0,60})\n\t\}/u;
const PROBE_TIMEOUT_MS = 2000;

const nft = async (...args: readonly string[]): Promise<string> => (await runProgram('nft', args)).stdout;

/** Whether a chain belongs to iptables, where naru's own rules come first. */
const isOfIptables = ({ family, name }: Chain): boolean => family.startsWith('ip') && /^(?:INPUT|FORWARD)$/u.test(name);

/** Whether a table has a rule for the interface, by its name or by a wildcard. */
const mentions = (table: string, device: string): boolean =>
  table.matchAll(/"([^"*]+)(\*?)"/gu).some(([, name = '', star]) => (star ? device.startsWith(name) : device === name));

/** The base chains that are closed by default, and whose table has no rule for the interface. None if nft cannot tell. */
async function closedChains(device: string, hooks: readonly Hook[]): Promise<readonly Chain[]> {
  try {
    const listed = JSON.parse(await nft('--json', 'list', 'chains')) as { nftables: readonly { chain?: Chain }[] };
    const closed: Chain[] = [];
    for (const { chain } of listed.nftables) {
      if (chain === undefined || !hooks.some((each) => each === chain.hook) || isOfIptables(chain)) continue;
      const table = [chain.family, chain.table];
      const text = await nft('list', 'chain', ...table, chain.name);
      if (!CLOSED.test(text)) continue;
      // A chain that jumps to others may have its rule anywhere in the table.
      const rules = /\b(?:jump|goto) /u.test(text) ? await nft('--terse', 'list', 'table', ...table) : text;
      if (!mentions(rules, device)) closed.push(chain);
    }
    return closed;
  } catch {
    return [];
  }
}

function describeTable(chains: readonly Chain[], device: string, isNode: boolean): string {
  const { family, table } = chains[0] ?? {};
  if (table === 'firewalld')
    return (
      `the firewall (firewalld) blocks the cluster's traffic on ${device}. To allow it:\n` +
      `  sudo firewall-cmd --permanent --zone=trusted --add-interface=${device} && sudo firewall-cmd --reload`
    );
  const forwarded = [`oifname ${device}`, ...(isNode ? ['ct status dnat'] : [])];
  const commands = chains.flatMap(({ name, hook }) =>
    [`iifname ${device}`, ...(hook === 'forward' ? forwarded : [])].map(
      (match) => `  sudo nft insert rule ${family} ${table} ${name} ${match} accept`,
    ),
  );
  return [
    `the firewall (nftables table ${family} ${table}) blocks the cluster's traffic on ${device}. To allow it, run these commands, and add their rules to /etc/nftables.conf:`,
    ...commands,
  ].join('\n');
}

/**
 * A message for each firewall that closes one of the hooks to an interface, with the commands that open it.
 * @param isNode whether the host itself is a node, which also forwards its Services' traffic to other machines
 */
export async function describeFirewalls(
  device: string,
  hooks: readonly Hook[],
  { isNode = false } = {},
): Promise<readonly string[]> {
  const tables = Map.groupBy(await closedChains(device, hooks), ({ family, table }) => `${family} ${table}`);
  return Array.from(tables.values(), (chains) => describeTable(chains, device, isNode));
}

/** The message for traffic that is blocked although no other table is closed. */
export const describeBlockedInput = (device: string, { host, port }: HostPort): string =>
  `nodes cannot reach the API server at ${host}:${port}, probably because of a firewall rule. To allow it:\n` +
  `  sudo iptables -I INPUT -i ${device} -p tcp --dport ${port} -j ACCEPT`;

/** Whether a port accepts connections from the host, but not from a network namespace. */
export async function isBlockedFrom(namespace: string, { host, port }: HostPort): Promise<boolean> {
  const script = `setTimeout(process.exit, ${PROBE_TIMEOUT_MS}, 1); net.connect(${port}, '${host}', process.exit)`;
  const connects = async (file: string): Promise<boolean> =>
    await resolves(runProgram('nsenter', [`--net=${file}`, process.execPath, '--eval', script]));
  const inNode = namespaceFile(namespace);
  // The second attempt rules out a server that has only just started.
  return !(await connects(inNode)) && (await connects('/proc/self/ns/net')) && !(await connects(inNode));
}
