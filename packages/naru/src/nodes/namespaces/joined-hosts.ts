/** Routing between this host's container nodes and joined nodes on other hosts. */
import { familyOf, formatCidr, maskedCidr } from '@naru/api';
import { runProgram } from '@naru/node';
import { addressesOf, ipv6NetworksBeside, networksOf } from '../../host/host-addresses.ts';
import { addRules, rulesIn, type Rule } from '../../host/network/firewall.ts';
import { enableForwarding } from '../../host/network/kernel-settings.ts';
import type { ContainerNetwork } from '../../spec/container-network.ts';

export const joinedHostRules = ({ hostInterface, links }: ContainerNetwork): readonly Rule[] =>
  links.flatMap(({ family }) =>
    rulesIn(family, [`FORWARD -i ${hostInterface} -j ACCEPT`, `FORWARD -o ${hostInterface} -j ACCEPT`]),
  );

/** Routes traffic, without NAT, between this host's nodes and pods and the networks of the `listen` address. */
export async function openToJoinedHosts(network: ContainerNetwork, listen: string): Promise<void> {
  for (const { family } of network.links) await enableForwarding(family, network.runFolder);
  await addRules(joinedHostRules(network), network.hostInterface);
  await routeNodesTo(network, lanOf(listen));
}

/** The networks of the `listen` address. */
export const lanOf = (listen: string): readonly string[] =>
  [...networksOf(listen), ...addressesOf(listen).flatMap(ipv6NetworksBeside)].map((each) =>
    formatCidr(maskedCidr(each)),
  );

/** Gives this host's nodes a route to each network, through the host. */
export async function routeNodesTo(network: ContainerNetwork, cidrs: readonly string[]): Promise<void> {
  for (const cidr of cidrs) {
    const link = network.links.find(({ family }) => family === familyOf(cidr));
    if (link === undefined) continue;
    for (const { namespace } of network.nodes)
      await runProgram('ip', ['-n', namespace, 'route', 'replace', cidr, 'via', link.hostAddress]);
  }
}
