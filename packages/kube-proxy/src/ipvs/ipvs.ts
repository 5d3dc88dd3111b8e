import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostCidrOf, ipFamilyNames, type Cidr } from '@naru/api';
import { resolves, UsageError } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';
import { interfaceAddresses, IPVS_INTERFACE as INTERFACE } from '../node-addresses.ts';
import { isOwnSet, ownServers } from '../plan/ipvs-ownership.ts';
import { ipsetOf, ipsets, type IpsetName } from '../plan/ipvs-rules.ts';
import { IpvsTable } from '../plan/ipvs-table.ts';

export interface IpvsSettings {
  /** Whether to stop the node from answering ARP requests for Service IPs. */
  readonly strictARP: boolean;
  /** Idle timeout of IPVS connection entries; 0 keeps the kernel's setting. */
  readonly tcpTimeoutMs: number;
  readonly tcpFinTimeoutMs: number;
  readonly udpTimeoutMs: number;
}

/** The sysctls that IPVS needs, by path under /proc/sys/net/ipv4. */
const sysctls = {
  // Keep conntrack entries for IPVS connections, so that stateful iptables rules apply to them.
  'vs/conntrack': 1,
  // Expire the connections of a removed real server, and the session affinity to a draining one.
  'vs/expire_nodest_conn': 1,
  'vs/expire_quiescent_template': 1,
  ip_forward: 1,
} as const;
const strictARP = { 'conf/all/arp_ignore': 1, 'conf/all/arp_announce': 2 } as const;

async function setSysctls(values: Readonly<Record<string, number>>): Promise<void> {
  for (const [name, value] of Object.entries(values)) await writeFile(join('/proc/sys/net/ipv4', name), String(value));
}

/** Stops the node from answering ARP requests for the addresses of the dummy interface. */
export async function enableStrictARP(): Promise<void> {
  await setSysctls(strictARP);
}

async function linesOf(program: string, ...args: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await runProgram(program, args);
  return stdout.split('\n').filter((line) => line !== '');
}

const textOf = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');

/** Runs ipvsadm, ipset and ip in this process's network namespace. */
export class Ipvs {
  /** Creates the dummy interface and sets the sysctls and timeouts. @throws UsageError that names the missing prerequisite */
  async prepare(settings: IpvsSettings): Promise<void> {
    for (const [program, version] of [
      ['ipset', '--version'],
      ['ip', '-V'],
      ['iptables', '--version'],
      ['ipvsadm', '--list'],
    ] as const)
      await runProgram(program, [version]).catch(({ code, output }: ProgramError) => {
        const [message = ''] = output.stderr.trim().split('\n').slice(-1);
        const lacks =
          code === 'ENOENT'
            ? `${program}, which is not installed or not in PATH`
            : 'root and a kernel with IPVS support';
        throw new UsageError(`--proxy-mode=ipvs requires ${lacks}${message === '' ? '' : ` (${message})`}`);
      });
    await this.#addInterface();
    await setSysctls(sysctls);
    if (settings.strictARP) await enableStrictARP();
    const timeouts = [settings.tcpTimeoutMs, settings.tcpFinTimeoutMs, settings.udpTimeoutMs];
    if (timeouts.some((each) => each > 0))
      await runProgram('ipvsadm', ['--set', ...timeouts.map((each) => String(Math.ceil(each / 1000)))]);
  }

  async #addInterface(): Promise<void> {
    if (!(await this.#hasInterface())) await runProgram('ip', ['link', 'add', INTERFACE, 'type', 'dummy']);
  }

  async #hasInterface(): Promise<boolean> {
    return await resolves(runProgram('ip', ['link', 'show', INTERFACE]));
  }

  async restoreSets(lines: readonly string[]): Promise<void> {
    if (lines.length > 0) await runProgram('ipset', ['restore', '-exist'], { input: textOf(lines) });
  }

  /** Lists the current virtual servers and real servers. */
  async servers(): Promise<readonly string[]> {
    return await linesOf('ipvsadm', '--save', '--numeric');
  }

  async connections(): Promise<readonly string[]> {
    return await linesOf('ipvsadm', '--list', '--connection', '--numeric');
  }

  async restoreServers(lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return;
    // `ipvsadm --restore` exits with 0 even on failure, so treat any output on stderr as an error.
    const { stderr } = await runProgram('ipvsadm', ['--restore'], { input: textOf(lines) });
    if (stderr.trim() !== '') throw new Error(`ipvsadm: ${stderr.trim()}`);
  }

  /** Returns a test of whether an existing virtual server is kube-proxy's. */
  async ownServers(excludeCIDRs: readonly Cidr[]): Promise<(key: string) => boolean> {
    await this.#addInterface();
    const [serviceIPs, savedSets] = await Promise.all([this.#addresses(), linesOf('ipset', 'save')]);
    return ownServers({ serviceIPs, savedSets, nodeAddresses: new Set(interfaceAddresses()), excludeCIDRs });
  }

  async #addresses(): Promise<ReadonlySet<string>> {
    const { stdout } = await runProgram('ip', ['-json', 'address', 'show', 'dev', INTERFACE]);
    const [link] = JSON.parse(stdout) as readonly {
      readonly addr_info?: readonly { readonly local: string; readonly scope: string }[];
    }[];
    return new Set((link?.addr_info ?? []).filter(({ scope }) => scope !== 'link').map(({ local }) => local));
  }

  /** Adds and removes addresses so that the dummy interface has exactly the `wanted` Service IPs. */
  async setAddresses(wanted: ReadonlySet<string>): Promise<void> {
    await this.#addInterface();
    const existing = await this.#addresses();
    const lineOf = (command: string, address: string): string =>
      `address ${command} ${hostCidrOf(address)} dev ${INTERFACE}`;
    const lines = [
      ...[...wanted.difference(existing)].map((each) => lineOf('add', each)),
      ...[...existing.difference(wanted)].map((each) => lineOf('delete', each)),
    ];
    if (lines.length > 0) await runProgram('ip', ['-batch', '-'], { input: textOf(lines) });
  }

  /** Destroys the ipsets that only upstream's ipvs mode uses. */
  async removeUpstreamSets(): Promise<void> {
    const names = Object.keys(ipsets) as readonly IpsetName[];
    await this.#destroySets(new Set(ipFamilyNames.flatMap((family) => names.map((name) => ipsetOf(family, name)))));
  }

  async #destroySets(except: ReadonlySet<string> = new Set()): Promise<void> {
    const sets = (await linesOf('ipset', 'list', '-name')).filter((name) => isOwnSet(name) && !except.has(name));
    await this.restoreSets(sets.map((name) => `destroy ${name}`));
  }

  /**
   * Removes the ipvs mode's virtual servers, dummy interface and ipsets. Does nothing if the interface is absent. Remove the
   * iptables rules first, because an ipset cannot be destroyed while they reference it.
   */
  async removeAll(excludeCIDRs: readonly Cidr[]): Promise<void> {
    if (!(await this.#hasInterface())) return;
    const table = new IpvsTable();
    table.adopt(await this.servers(), await this.ownServers(excludeCIDRs));
    await this.restoreServers(table.restore([]));
    await runProgram('ip', ['link', 'delete', INTERFACE]);
    await this.#destroySets();
  }
}
