import { randomInt } from 'node:crypto';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { formatIp, formatTime, maskedCidr, parseCidr, parseTime, secrets, secretTypes, type Secret } from '@naru/api';
import type { RestClient } from '@naru/client';
import { newKubeconfig, parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { formatTable, type CommandContext } from '../base/terminal.ts';
import { addressesOf } from '../host/host-addresses.ts';
import { openToJoinedHosts } from '../host/network/joined-hosts.ts';
import { adminClient } from '../membership/admin-client.ts';
import { newCertificateKey } from '../membership/control-plane/invitation.ts';
import { invitationObjects, openControlPlane } from '../membership/control-plane/open-control-plane.ts';
import {
  clusterObjects,
  PROXY_TOKEN,
  TOKEN_NAMESPACE,
  tokenSecret,
  type ClusterSettings,
  type JoinToken,
  type Kept,
} from '../membership/joining/cluster-objects.ts';
import { caCertHash } from '../membership/joining/discovery.ts';
import { damagedCredentials, parses, readPem } from '../pki/pem-files.ts';
import { describeCluster, type Topology } from '../spec/topology.ts';
import { refuseCompose } from '../state/find-cluster.ts';
import { resolveOptions, saveOptions } from '../state/saved-options.ts';
import { dataDirFlag, splitArguments, type Command } from './command.ts';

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
} as const satisfies FlagTable;

type TokenFlags = FlagValues<typeof tokenFlags>;

const NODE_TTL_MS = 86_400_000;
const CONTROL_PLANE_TTL_MS = 3_600_000;
const ID_LENGTH = 6;
const SECRET_LENGTH = 16;
const FIELD_MANAGER = 'naru';
const PROXY_TOKEN_TIMEOUT_MS = 30_000;
const POLL_MS = 100;

const letters = (length: number): string => Array.from({ length }, () => randomInt(36).toString(36)).join('');

/** The details of a cluster that a joining node needs. */
interface JoinableCluster extends ClusterSettings {
  readonly server: string;
  readonly pki: string;
  /** Undefined for a cluster that was not started by `naru up`. */
  readonly topology?: Topology;
  /** Sets up the routes and firewall rules that let other hosts reach the cluster's nodes. */
  readonly open: () => Promise<void>;
}

/** Describes a cluster started by `naru up`. @throws UsageError if other hosts cannot join it */
async function ownCluster(dataDir: string): Promise<JoinableCluster> {
  await refuseCompose(dataDir, 'other hosts cannot join it; add a node service instead');
  const topology = describeCluster(await resolveOptions(dataDir, {}));
  const { options, containers, hostNode, apiserverPort, pki } = topology;
  const address = options.machines?.self.address ?? addressesOf(options.listen)[0];
  const network = containers ?? hostNode?.options.network;
  if (network === undefined || address === undefined)
    throw new UsageError(
      'other hosts can only join a cluster started with `naru up --runtime containerd --listen ADDRESS`',
    );
  const { podCidr, serviceCidr, loadBalancerCidr, nodeCidr, dnsServiceIp } = network;
  const nodeGateway = options.machine?.nodeGateway ?? address;
  return {
    server: `https://${address}:${apiserverPort}`,
    pki,
    topology,
    network: { podCidr, serviceCidr, loadBalancerCidr, nodeCidr, dnsServiceIp, nodeGateway },
    registries: options.registries,
    async open() {
      if (containers !== undefined) await openToJoinedHosts(containers, options.listen ?? '');
      await saveOptions({ ...options, joinable: true });
    },
  };
}

/** By convention, the DNS Service has the tenth address of the Service CIDR. */
const DNS_ADDRESS = 10n;

/** Describes a cluster that was not started by `naru up`, from the flags. @throws UsageError */
function otherCluster(dataDir: string, server: string, values: TokenFlags): JoinableCluster {
  const range = (flag: 'cluster-cidr' | 'service-cluster-ip-range' | 'load-balancer-cidr') => {
    const text = values[flag];
    const cidr = parseCidr(text ?? '');
    if (text === undefined || cidr === undefined) throw new UsageError(`--server requires --${flag} with a valid CIDR`);
    return { text, cidr };
  };
  const services = range('service-cluster-ip-range');
  const { family, number } = maskedCidr(services.cidr);
  return {
    server,
    pki: dataDir,
    network: {
      podCidr: range('cluster-cidr').text,
      serviceCidr: services.text,
      loadBalancerCidr: range('load-balancer-cidr').text,
      dnsServiceIp: formatIp({ family, number: number + DNS_ADDRESS }),
    },
    open: async () => await Promise.resolve(),
  };
}

/** Waits for the token controller to populate the kube-proxy token Secret. */
async function untilProxyToken(client: RestClient): Promise<void> {
  for (const end = performance.now() + PROXY_TOKEN_TIMEOUT_MS; performance.now() < end; await delay(POLL_MS))
    if ((await client.get(secrets, PROXY_TOKEN.name, PROXY_TOKEN)).data?.['token'] !== undefined) return;
  throw new Error('timed out waiting for the controller-manager to create the kube-proxy token; check `naru status`');
}

async function apply(client: RestClient, objects: readonly Kept[]): Promise<void> {
  for (const { resource, object } of objects) {
    const { name, namespace } = object.metadata;
    await client.patch(resource, name, 'apply', object, { namespace, fieldManager: FIELD_MANAGER, force: true });
  }
}

async function create(
  { server, pki, open, topology, ...settings }: JoinableCluster,
  client: RestClient,
  values: TokenFlags,
  context: CommandContext,
): Promise<void> {
  const ca = (await readPem(join(pki, 'ca.crt'))) ?? '';
  if (!parses(() => caCertHash(ca))) throw damagedCredentials(join(pki, 'ca.crt'));
  const kubeconfig = newKubeconfig({ cluster: '' }, { server, tls: { ca } });
  const toOpen = values['control-plane'] ? topology : undefined;
  if (toOpen !== undefined) await openControlPlane(toOpen, new URL(server).hostname, client);
  await apply(client, clusterObjects(settings, JSON.stringify(kubeconfig)));
  const token: JoinToken = { id: letters(ID_LENGTH), secret: letters(SECRET_LENGTH) };
  const expiration = formatTime(
    Date.now() + (values.ttl ?? (toOpen === undefined ? NODE_TTL_MS : CONTROL_PLANE_TTL_MS)),
  );
  const secret = await client.create(secrets, tokenSecret(token, expiration), { namespace: TOKEN_NAMESPACE });
  await untilProxyToken(client);
  await open();
  const flags = `--token ${token.id}.${token.secret} --ca-hash ${caCertHash(ca)}`;
  if (toOpen === undefined) {
    context.remark('To add a node, run this as root on another host in the same network:');
    return context.print(`naru join ${server} ${flags}`);
  }
  const certificateKey = newCertificateKey();
  await apply(client, await invitationObjects(toOpen, { id: token.id, secret, certificateKey }));
  context.remark(
    `To add a control-plane machine, run this as root on another host in the same network. Until ${expiration}, it gives full control of the cluster:`,
  );
  context.print(`naru join ${server} --control-plane ${flags} --certificate-key ${certificateKey}`);
}

const textOf = ({ data }: Secret, field: string): string => Buffer.from(data?.[field] ?? '', 'base64').toString();

async function list(client: RestClient, context: CommandContext): Promise<void> {
  const fieldSelector = `type=${secretTypes.bootstrapToken}`;
  const { items } = await client.list(secrets, { namespace: TOKEN_NAMESPACE, fieldSelector });
  const rows = items.map((each) => {
    const expiration = textOf(each, 'expiration');
    const end = expiration === '' ? 'never' : new Date(parseTime(expiration)).toISOString();
    return [`${textOf(each, 'token-id')}.${textOf(each, 'token-secret')}`, end];
  });
  for (const line of formatTable([['TOKEN', 'EXPIRES'], ...rows])) context.print(line);
}

export const tokenCommand: Command = {
  summary: 'Manage the bootstrap tokens used by `naru join`',
  details: `Subcommands:
  create     Create a token, and print the \`naru join\` command that uses it
  list       List the tokens and their expiry times
  delete ID  Delete a token; ID is the whole token or the part before the dot

\`create\` requires a cluster started with --listen, and with --runtime containerd or --container-runtime-endpoint.
The first token with --control-plane restarts the store members, one at a time, so that other machines can reach them.`,
  usage: 'naru token (create | list | delete ID) [flags]',
  flags: tokenFlags,
  async run(context) {
    const { words, flags } = splitArguments(context.argv);
    const values = parseFlags(tokenFlags, flags);
    const [action, token, ...more] = words;
    const isKnown =
      action === 'delete' ? token !== undefined : ['create', 'list'].includes(action ?? '') && token === undefined;
    if (!isKnown || more.length > 0) throw new UsageError(`usage: ${this.usage}`);
    const { server } = values;
    if (values['control-plane'] && (action !== 'create' || server !== undefined))
      throw new UsageError('--control-plane is only valid for `naru token create` on a cluster started by `naru up`');
    const dataDir = resolve(context.cwd, values['data-dir']);
    // Check that the cluster is joinable before making any API request.
    const findCluster = async (): Promise<JoinableCluster> =>
      server === undefined ? await ownCluster(dataDir) : otherCluster(dataDir, server, values);
    const joinable = action === 'create' ? await findCluster() : undefined;
    await using client = await adminClient(dataDir, server);
    if (joinable !== undefined) await create(joinable, client, values, context);
    else if (action === 'list') await list(client, context);
    else {
      const id = token?.split('.')[0] ?? '';
      await client.delete(secrets, `bootstrap-token-${id}`, { namespace: TOKEN_NAMESPACE });
      context.print(`deleted token ${id}; nodes that have already joined are not affected`);
    }
    return 0;
  },
};
