/** Routing between this host's container nodes and joined nodes on other hosts. */
import { familyOf, formatCidr, maskedCidr } from '@naru/api';
import { runProgram } from '@naru/node';
import type { ContainerNetwork } from '../../spec/container-network.ts';
import { addressesOf, ipv6NetworksBeside, networksOf } from '../host-addresses.ts';
import { addRules, removeRules, rulesIn, type Rule } from './firewall.ts';
import { enableForwarding } from './kernel-settings.ts';

const rulesOf = ({ hostInterface, links }: ContainerNetwork): readonly Rule[] =>
  links.flatMap(({ family }) =>
    rulesIn(family, [`FORWARD -i ${hostInterface} -j ACCEPT`, `FORWARD -o ${hostInterface} -j ACCEPT`]),
  );

/** Routes traffic, without NAT, between this host's nodes and pods and the networks of the `listen` address. */
export async function openToJoinedHosts(network: ContainerNetwork, listen: string): Promise<void> {
  for (const { family } of network.links) await enableForwarding(family, network.runFolder);
  await addRules(rulesOf(network), network.hostInterface);
  await routeNodesToLan(network, listen);
}

/** Gives this host's nodes a route, through the host, to the networks of the `listen` address. */
export async function routeNodesToLan(network: ContainerNetwork, listen: string): Promise<void> {
  const networks = [...networksOf(listen), ...addressesOf(listen).flatMap(ipv6NetworksBeside)];
  for (const cidr of networks.map((each) => formatCidr(maskedCidr(each)))) {
    const link = network.links.find(({ family }) => family === familyOf(cidr));
    if (link === undefined) continue;
    for (const { namespace } of network.nodes)
      await runProgram('ip', ['-n', namespace, 'route', 'replace', cidr, 'via', link.hostAddress]);
  }
}

/** Removes the firewall rules that `openToJoinedHosts` added. */
export async function closeToJoinedHosts(network: ContainerNetwork): Promise<void> {
  await removeRules(rulesOf(network), network.hostInterface);
}
