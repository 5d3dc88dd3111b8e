/** The resolver of `dnsPolicy: Default` on nodes without egress, which cannot reach the host's resolvers. */
import { writeFile } from 'node:fs/promises';
import { familyOf } from '@naru/api';
import type { HostPort } from '@naru/component';
import { readOrEmpty, runProgram } from '@naru/node';
import { iptablesOf } from '../../host/network/firewall.ts';
import {
  namespaceFile,
  primaryHostAddress,
  resolvConfOf,
  type ContainerNetwork,
  type ContainerNode,
} from '../../spec/container-network.ts';

/**
 * Redirects a node's queries for port 53 of the host to cluster-dns. The `kube-dns` Service cannot serve as that resolver: it may
 * lead to a CoreDNS pod, which would forward to itself.
 */
export async function redirectHostDns({ namespace }: ContainerNode, { host, port }: HostPort): Promise<void> {
  const iptables = iptablesOf[familyOf(host)];
  const rules = ['PREROUTING', 'OUTPUT'].flatMap((chain) =>
    ['udp', 'tcp'].map((name) => `-A ${chain} -d ${host} -p ${name} --dport 53 -j DNAT --to-destination :${port}`),
  );
  const inNode = `--net=${namespaceFile(namespace)}`;
  const check = (rules[0] ?? '').replace('-A', '-C').split(' ');
  if (
    (await runProgram('nsenter', [inNode, iptables, '-w', '-t', 'nat', ...check]).catch(() => undefined)) !== undefined
  )
    return;
  const input = ['*nat', ...rules, 'COMMIT', ''].join('\n');
  await runProgram('nsenter', [inNode, `${iptables}-restore`, '-w', '5', '--noflush'], { input });
}

/** @returns whether the file was missing or different */
export async function writeResolvConf(network: ContainerNetwork): Promise<boolean> {
  const text = `nameserver ${primaryHostAddress(network)}\n`;
  if (readOrEmpty(resolvConfOf(network)) === text) return false;
  await writeFile(resolvConfOf(network), text);
  return true;
}
