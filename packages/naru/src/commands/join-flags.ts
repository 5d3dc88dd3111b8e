/** The arguments of `naru join`, for both nodes and control-plane machines. */
import { isIPv4 } from 'node:net';
import { hostname } from 'node:os';
import { parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { adoptFlag } from '../daemon/supervise.ts';
import { registryFlags } from '../host/registries/registry-flags.ts';
import { hostRuntimeFlags } from '../host/remote-runtime/host-runtime-flags.ts';
import { extraConfigFlag, givenExtraConfig } from '../spec/extra-config.ts';
import { dataDirFlag } from './command.ts';

export const joinFlags = {
  ...dataDirFlag,
  token: { type: 'string', description: 'Bootstrap token, as printed by `naru token create`.' },
  'ca-hash': {
    type: 'string',
    description: "Hash of the cluster CA's public key, as sha256:HEX. It authenticates the API server.",
  },
  'control-plane': {
    type: 'boolean',
    default: false,
    description: 'Also run a store member, an API server and the other control-plane components on this host.',
  },
  'certificate-key': {
    type: 'string',
    description:
      "With --control-plane, the key that decrypts the cluster's keys, as printed by `naru token create --control-plane`.",
  },
  'node-name': { type: 'string', description: 'Name of the Node. (default the hostname)' },
  'node-ip': {
    type: 'string',
    description: 'IPv4 address of the node. (default the source address of the route to SERVER)',
  },
  'node-labels': { type: 'list', description: 'Labels of the Node, as KEY=VALUE.' },
  ...hostRuntimeFlags,
  ...registryFlags,
  ...extraConfigFlag,
  detach: { type: 'boolean', default: false, description: 'Run in the background, and return when the node is ready.' },
  ...adoptFlag,
  timeout: {
    type: 'duration',
    default: 120_000,
    description:
      'How long to wait for the node to become ready; 0 for no limit. A node that has joined keeps running after that if no API server answers.',
  },
} as const satisfies FlagTable;

export type JoinFlags = FlagValues<typeof joinFlags>;

/** @throws UsageError */
export const parseJoinFlags = (argv: readonly string[]): JoinFlags => ({
  ...parseFlags(joinFlags, argv),
  'extra-config': givenExtraConfig(joinFlags, argv),
});

export const nodeNameOf = (values: JoinFlags): string => (values['node-name'] ?? hostname()).toLowerCase();

/** The options that flags can change at each start. @throws UsageError */
export function chosen({ 'node-ip': nodeIp, 'node-labels': labels, 'extra-config': extraConfig }: JoinFlags) {
  if (nodeIp && !isIPv4(nodeIp))
    throw new UsageError(`invalid argument ${JSON.stringify(nodeIp)} for "--node-ip" flag: must be an IPv4 address`);
  return {
    ...(nodeIp === undefined ? {} : nodeIp === '' ? { findsIp: true } : { nodeIp, findsIp: false }),
    ...(labels === undefined ? {} : { labels }),
    ...(extraConfig === undefined ? {} : { extraConfig }),
  };
}

/** @throws UsageError */
export function checkServer(server: string): void {
  if (!/^https:\/\/[^/]+$/u.test(server) || !URL.canParse(server))
    throw new UsageError(`invalid server URL ${JSON.stringify(server)}: must be https://ADDRESS:PORT`);
}
