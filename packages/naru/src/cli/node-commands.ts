/** The commands that add nodes and give them images. */
import { dualStackProblem, findOfFamily, formatIp, parseIp, splitDualStack } from '@naru/api';
import { invalidArgument, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { wellKnownServiceIps } from '@naru/embedded/cluster-defaults';
import { START_TIMEOUT_MS, type Backend, type JoinRequest } from '../places/backend.ts';
import { createToken, deleteToken, listTokens, type JoinableCluster } from '../places/operations/tokens.ts';
import { extraConfigFlag, givenExtraConfig } from '../spec/extra-config.ts';
import { joinOptionFlags, optionsOfFlags } from '../spec/option-rows.ts';
import { cniModes } from '../spec/options.ts';
import { kindOf } from '../state/data-dir.ts';
import { command, dataDirFlag, serviceFlag } from './command.ts';
import { parseRegistryFlags, registryFlags } from './registry-flags.ts';
import { adoptFlag, hostRuntimeFlags, parseHostRuntimeFlags, parseStartFlags } from './start-flags.ts';

export const loadCommand = command({
  summary: 'Load Docker images or image archives into all container nodes',
  details: `IMAGE is the name of an image in the local Docker engine; a file of that name takes precedence.
FILE is a tar archive from \`docker save\` or in OCI layout, optionally compressed with gzip or zstd.
With - as FILE, the archive is read from stdin. Nodes that are added later get the images too.
Load images separately on each joined host.

Examples:
  naru load my-app:1
  docker save my-app:1 | naru load -`,
  usage: 'naru load (IMAGE | FILE)... [flags]',
  flags: dataDirFlag,
  words: [1, Infinity],
  run: async ({ words, backend }) => await (await backend()).load(words),
});

export const imageCommand = command({
  summary: 'List or remove the images of the container nodes',
  details: `Subcommands:
  list             List the images, and the nodes that have them
  remove IMAGE...  Remove images from all nodes. Their containers keep running, but need the image to restart

Run it separately on each joined host.`,
  usage: 'naru image (list | remove IMAGE...) [flags]',
  flags: dataDirFlag,
  words: [1, Infinity],
  async run({ words: [action, ...images], backend, usageError }) {
    if (action !== (images.length === 0 ? 'list' : 'remove')) throw usageError();
    const cluster = await backend();
    return await (action === 'list' ? cluster.listImages() : cluster.removeImages(images));
  },
});

const tokenFlags = {
  ...dataDirFlag,
  'control-plane': {
    type: 'boolean',
    default: false,
    description: 'Create a token for `naru join --control-plane`. Its holder gets the keys of the CAs.',
  },
  ttl: {
    type: 'duration',
    min: 1000,
    description: 'Time until a new token expires. (default 24h; 1h with --control-plane)',
  },
  server: {
    type: 'string',
    description:
      'URL of the API server, for a cluster not started by `naru up`. `create` then requires the three CIDR flags.',
  },
  'cluster-cidr': { type: 'string', description: 'CIDR of pod IPs. Only with --server.' },
  'service-cluster-ip-range': { type: 'string', description: 'CIDR of Service cluster IPs. Only with --server.' },
  'load-balancer-cidr': { type: 'string', description: 'CIDR of LoadBalancer Service IPs. Only with --server.' },
  cni: { type: 'string', values: cniModes, description: 'Pod network, as for `naru up`. Only with --server.' },
} as const satisfies FlagTable;

/** Describes a cluster that was not started by `naru up`, from the flags. @throws UsageError */
function otherCluster(dataDir: string, server: string, values: FlagValues<typeof tokenFlags>): JoinableCluster {
  const range = (flag: 'cluster-cidr' | 'service-cluster-ip-range' | 'load-balancer-cidr'): string => {
    const cidrs = splitDualStack(values[flag]);
    if (cidrs.length === 0 || dualStackProblem(cidrs, 'CIDR') !== undefined)
      throw new UsageError(`--server requires --${flag} with a valid CIDR, at most one per IP family`);
    return cidrs.join();
  };
  const serviceCidr = range('service-cluster-ip-range');
  return {
    server,
    pki: dataDir,
    network: {
      podCidr: range('cluster-cidr'),
      serviceCidr,
      loadBalancerCidr: range('load-balancer-cidr'),
      dnsServiceIp: wellKnownServiceIps(serviceCidr).dnsServiceIp,
      cni: values.cni === 'none' ? 'none' : undefined,
    },
    open: async () => await Promise.resolve(),
  };
}

export const tokenCommand = command({
  summary: 'Manage the bootstrap tokens used by `naru join`',
  details: `Subcommands:
  create     Create a token, and print the \`naru join\` command that uses it
  list       List the tokens and their expiry times
  delete ID  Delete a token; ID is the whole token or the part before the dot

\`create\` requires a server, or a cluster started with --listen and with --runtime containerd or
--container-runtime-endpoint. If this machine has a systemd unit, the printed command installs one too.
The first token with --control-plane restarts the store members, one at a time, so that other machines can reach them.`,
  usage: 'naru token (create | list | delete ID) [flags]',
  flags: tokenFlags,
  words: [1, 2],
  async run({ words: [action, token], values, context, backend, usageError }) {
    const { server, 'control-plane': forControlPlane, ttl: ttlMs } = values;
    if (!(token === undefined ? ['create', 'list'] : ['delete']).includes(action ?? '')) throw usageError();
    if (forControlPlane && (action !== 'create' || server !== undefined))
      throw new UsageError(
        '--control-plane is only valid for `naru token create` on a cluster that naru runs, without --server',
      );
    if (values.cni !== undefined && server === undefined) throw new UsageError('--cni requires --server');
    const tokens: Pick<Backend, 'createToken' | 'listTokens' | 'deleteToken'> =
      server === undefined
        ? await backend()
        : {
            createToken: async (request) =>
              await createToken(otherCluster(context.dataDir, server, values), request, context),
            listTokens: async () => await listTokens(context, server),
            deleteToken: async (each) => await deleteToken(each, context, server),
          };
    if (token !== undefined) return await tokens.deleteToken(token);
    return await (action === 'list' ? tokens.listTokens() : tokens.createToken({ forControlPlane, ttlMs }));
  },
});

const joinFlags = {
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
  ...joinOptionFlags,
  'node-name': { type: 'string', description: 'Name of the Node. (default the hostname)' },
  'node-ip': {
    type: 'string',
    description:
      'IPv4 address of the node; a comma and one of the IPv6 addresses of its interface may follow. (default the source address of the route to SERVER)',
  },
  'node-labels': { type: 'list', description: 'Labels of the Node, as KEY=VALUE.' },
  ...hostRuntimeFlags,
  ...registryFlags,
  ...extraConfigFlag,
  detach: { type: 'boolean', default: false, description: 'Run in the background, and return when the node is ready.' },
  ...serviceFlag,
  ...adoptFlag,
  timeout: {
    type: 'duration',
    default: START_TIMEOUT_MS,
    description:
      'How long to wait for the node to become ready; 0 for no limit. A node that has joined keeps running after that if no API server answers.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
function parseNodeIps(text: string): JoinRequest['chosen'] {
  if (text === '') return { findsIp: true };
  const all = splitDualStack(text);
  const [nodeIp, ipv6] = [findOfFamily(all, 'IPv4'), parseIp(findOfFamily(all, 'IPv6') ?? '')];
  if (nodeIp === undefined || dualStackProblem(all, 'IP address') !== undefined)
    throw invalidArgument('node-ip', text, 'must be an IPv4 address, or an IPv4 and an IPv6 address');
  return { nodeIp, ...(ipv6 && { nodeIpv6: formatIp(ipv6) }), findsIp: false };
}

export const joinCommand = command({
  summary: 'Join this host to a cluster as a node, or as a control-plane machine',
  details: `SERVER is the URL of the API server. Run \`naru token create\` on the control-plane host to get the full
command. The node runs containers, so it requires root and the CNI plugins. It starts its own containerd,
with runc, unless --container-runtime-endpoint names a runtime that the host already runs.
With --control-plane, the host is a node and also part of the control plane.
Without SERVER, the command starts the machine that has already joined from this data directory.
A stopped machine can join its cluster again, also at a new address, and keeps its volumes and images.`,
  usage: 'naru join [SERVER] [flags]',
  flags: joinFlags,
  stopsPods: true,
  words: [0, 1],
  async run({ words: [server], values, context: { cwd, dataDir, line }, backend, usageError }) {
    const { token, 'ca-hash': caHash, 'node-name': nodeName, 'node-ip': nodeIps, 'node-labels': labels } = values;
    const cluster = await backend();
    if (server === undefined && kindOf(dataDir) === undefined) throw usageError();
    if (server !== undefined && !(/^https:\/\/[^/]+$/u.test(server) && URL.canParse(server)))
      throw new UsageError(`invalid server URL ${JSON.stringify(server)}: must be https://ADDRESS:PORT`);
    const chosen = {
      ...(nodeIps === undefined ? {} : parseNodeIps(nodeIps)),
      ...(labels === undefined ? {} : { labels }),
      extraConfig: givenExtraConfig(line.flags),
      registries: await parseRegistryFlags(values, cwd),
    };
    const role = { forControlPlane: values['control-plane'], certificateKey: values['certificate-key'] };
    const hostRuntime = parseHostRuntimeFlags(values, cwd);
    return await cluster.join({
      ...parseStartFlags({ ...values, detach: values.detach || values.service }),
      startsAtBoot: values.service,
      ...role,
      rowOptions: optionsOfFlags(values),
      server,
      token,
      caHash,
      nodeName,
      chosen,
      hostRuntime,
    });
  },
});
