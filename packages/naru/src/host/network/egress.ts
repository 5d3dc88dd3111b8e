/** Egress for container nodes: the host forwards and masquerades their traffic. */
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { HostPort } from '@naru/component';
import { namespaceFile, type ContainerNetwork } from '../../spec/container-network.ts';
import { addRules, removeRules, type Rule } from './firewall.ts';
import { enableSysctl, FORWARDING } from './kernel-settings.ts';

const run = promisify(execFile);

/** The host's iptables rules. Its FORWARD policy may be DROP, so they accept outbound traffic and the replies to it. */
function rulesOf({ hostInterface, nodeCidr, podCidr }: ContainerNetwork): readonly Rule[] {
  // Traffic to the pod CIDR is not masqueraded, so that pods on other hosts see the real source address.
  const hide = (cidr: string): Rule =>
    `POSTROUTING -t nat -s ${cidr} ! -d ${podCidr} ! -o ${hostInterface} -j MASQUERADE`;
  return [
    `FORWARD -i ${hostInterface} -j ACCEPT`,
    `FORWARD -o ${hostInterface} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
    hide(nodeCidr),
    hide(podCidr),
  ];
}

export async function openEgress(network: ContainerNetwork, dns: HostPort): Promise<void> {
  await enableSysctl(FORWARDING, network.runFolder);
  await addRules(rulesOf(network), network.hostInterface);
  for (const { namespace } of network.nodes) {
    await run('ip', ['-n', namespace, 'route', 'replace', 'default', 'via', network.hostAddress]);
    const inNode = [`--net=${namespaceFile(namespace)}`];
    // The host's resolver may be a loopback address, unreachable from the node's namespace. Redirect such queries to the cluster
    // DNS.
    await run('nsenter', [...inNode, 'sysctl', '-qw', 'net.ipv4.conf.all.route_localnet=1']);
    const file = join(network.runFolder, 'resolver.nft');
    await mkdir(network.runFolder, { recursive: true, mode: 0o711 });
    await writeFile(file, resolverRules(dns));
    await run('nsenter', [...inNode, 'nft', '-f', file]);
  }
}

const resolverRules = ({ host, port }: HostPort): string => `add table ip naru-resolver
delete table ip naru-resolver
table ip naru-resolver {
  chain output {
    type nat hook output priority -101;
    ip daddr 127.0.0.0/8 meta l4proto { tcp, udp } th dport 53 dnat to ${host}:${port}
  }
  chain postrouting {
    type nat hook postrouting priority 101;
    oifname "eth0" ip saddr 127.0.0.0/8 masquerade
  }
}
`;

/** Removes the host rules that `openEgress` added. The rules inside the nodes disappear with their namespaces. */
export async function closeEgress(network: ContainerNetwork): Promise<void> {
  await removeRules(rulesOf(network), network.hostInterface);
}
