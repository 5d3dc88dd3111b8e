/** Egress for container nodes: the host forwards and masquerades their traffic. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { allAddresses, familyOf, splitDualStack } from '@naru/api';
import type { HostPort } from '@naru/component';
import { runProgram } from '@naru/node';
import { rulesIn, type Rule } from '../../host/network/firewall.ts';
import { namespaceFile, type ContainerNetwork } from '../../spec/container-network.ts';

/** The host's iptables rules. Its FORWARD policy may be DROP, so they accept outbound traffic and the replies to it. */
export function egressRules({ hostInterface, links, podCidr }: ContainerNetwork): readonly Rule[] {
  return links.flatMap(({ family, nodeCidr }) => {
    const pods = splitDualStack(podCidr).filter((each) => familyOf(each) === family);
    // Traffic to the pod CIDR is not masqueraded, so that pods on other hosts see the real source address.
    const outside = [...pods.map((each) => `! -d ${each}`), `! -o ${hostInterface}`].join(' ');
    return rulesIn(family, [
      `FORWARD -i ${hostInterface} -j ACCEPT`,
      `FORWARD -o ${hostInterface} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
      ...[nodeCidr, ...pods].map((cidr) => `POSTROUTING -t nat -s ${cidr} ${outside} -j MASQUERADE`),
      // Inserted above those. The host's own connections keep their source address, by which cluster-dns admits them.
      `POSTROUTING -t nat -s ${nodeCidr} -o lo -j RETURN`,
    ]);
  });
}

/** Makes the host the nodes' default gateway. */
export async function routeNodesOut(network: ContainerNetwork, dnsPort: number): Promise<void> {
  for (const { namespace } of network.nodes) {
    for (const { family, hostAddress } of network.links)
      await runProgram('ip', ['-n', namespace, 'route', 'replace', allAddresses[family], 'via', hostAddress]);
    const inNode = [`--net=${namespaceFile(namespace)}`];
    // The host's resolver may be a loopback address, unreachable from the node's namespace. Redirect such queries to the cluster
    // DNS.
    await runProgram('nsenter', [...inNode, 'sysctl', '-qw', 'net.ipv4.conf.all.route_localnet=1']);
    const file = join(network.runFolder, 'resolver.nft');
    await mkdir(network.runFolder, { recursive: true, mode: 0o711 });
    await writeFile(file, resolverRules({ host: network.hostAddress, port: dnsPort }));
    await runProgram('nsenter', [...inNode, 'nft', '-f', file]);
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
