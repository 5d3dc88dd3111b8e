/** Routing between this host's container nodes and joined nodes on other hosts. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { formatCidr, maskedCidr } from '@naru/api';
import type { ContainerNetwork } from '../../spec/container-network.ts';
import { networksOf } from '../host-addresses.ts';
import { addRules, removeRules, type Rule } from './firewall.ts';
import { enableSysctl, FORWARDING } from './kernel-settings.ts';

const run = promisify(execFile);

const rulesOf = ({ hostInterface }: ContainerNetwork): readonly Rule[] => [
  `FORWARD -i ${hostInterface} -j ACCEPT`,
  `FORWARD -o ${hostInterface} -j ACCEPT`,
];

/** Routes traffic, without NAT, between this host's nodes and pods and the networks of the `listen` address. */
export async function openToJoinedHosts(network: ContainerNetwork, listen: string): Promise<void> {
  await enableSysctl(FORWARDING, network.runFolder);
  await addRules(rulesOf(network), network.hostInterface);
  await routeNodesToLan(network, listen);
}

/** Gives this host's nodes a route, through the host, to the networks of the `listen` address. */
export async function routeNodesToLan(network: ContainerNetwork, listen: string): Promise<void> {
  const networks = networksOf(listen).map((each) => formatCidr(maskedCidr(each)));
  for (const { namespace } of network.nodes)
    for (const cidr of networks)
      await run('ip', ['-n', namespace, 'route', 'replace', cidr, 'via', network.hostAddress]);
}

/** Removes the firewall rules that `openToJoinedHosts` added. */
export async function closeToJoinedHosts(network: ContainerNetwork): Promise<void> {
  await removeRules(rulesOf(network), network.hostInterface);
}
