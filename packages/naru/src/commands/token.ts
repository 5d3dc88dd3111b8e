import { randomInt } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { formatIp, formatTime, maskedCidr, parseCidr, parseTime, secrets, secretTypes, type Secret } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { parseFlags, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { resolveOptions, saveOptions } from '../cluster-file.ts';
import { NotRunningError } from '../errors.ts';
import { refuseCompose } from '../find-cluster.ts';
import { caCertHash } from '../joining/ca-cert-hash.ts';
import {
  clusterObjects,
  PROXY_TOKEN,
  TOKEN_NAMESPACE,
  tokenSecret,
  type ClusterSettings,
  type JoinToken,
} from '../joining/cluster-objects.ts';
import { openToJoinedHosts } from '../machine/joined-hosts.ts';
import { addressesOf } from '../machine/host-addresses.ts';
import { describeCluster, files } from '../topology.ts';
import { damagedCredentials, parses, readPem } from '../pki/pem-files.ts';
import { dataDirFlag, formatTable, splitArguments, type Command, type CommandContext } from './command.ts';

const tokenFlags = {
  ...dataDirFlag,
  ttl: { type: 'duration', default: 86_400_000, min: 1000, description: 'Time until a new token expires.' },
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

const ID_LENGTH = 6;
const SECRET_LENGTH = 16;
const FIELD_MANAGER = 'naru';
const PROXY_TOKEN_TIMEOUT_MS = 30_000;
const POLL_MS = 100;

const letters = (length: number): string => Array.from({ length }, () => randomInt(36).toString(36)).join('');

async function adminClient(dataDir: string, server: string | undefined): Promise<RestClient> {
  const kubeconfig = join(dataDir, files.adminKubeconfig);
  if (!existsSync(kubeconfig)) throw new NotRunningError(`no cluster found in ${dataDir}`);
  const admin = await loadKubeconfig(kubeconfig).catch((error: unknown) => {
    throw damagedCredentials(kubeconfig, error);
  });
  return new RestClient({ ...admin, server: server ?? admin.server });
}

/** The details of a cluster that a joining node needs. */
interface JoinableCluster extends ClusterSettings {
  readonly server: string;
  readonly pki: string;
  /** Sets up the routes and firewall rules that let other hosts reach the cluster's nodes. */
  readonly open: () => Promise<void>;
}

/** Describes a cluster started by `naru up`. @throws UsageError if other hosts cannot join it */
async function ownCluster(dataDir: string): Promise<JoinableCluster> {
  await refuseCompose(dataDir, 'other hosts cannot join it; add a node service instead');
  const { options, containers, hostNode, apiserverPort, pki } = describeCluster(await resolveOptions(dataDir, {}));
  const [address] = addressesOf(options.listen);
  const network = containers ?? hostNode?.options.network;
  if (network === undefined || address === undefined)
    throw new UsageError(
      'other hosts can only join a cluster started with `naru up --runtime containerd --listen ADDRESS`',
    );
  const { podCidr, serviceCidr, loadBalancerCidr, nodeCidr, dnsServiceIp } = network;
  return {
    server: `https://${address}:${apiserverPort}`,
    pki,
    network: { podCidr, serviceCidr, loadBalancerCidr, nodeCidr, dnsServiceIp },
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

async function create(
  { server, pki, open, ...settings }: JoinableCluster,
  client: RestClient,
  ttlMs: number,
  context: CommandContext,
): Promise<void> {
  const ca = (await readPem(join(pki, 'ca.crt'))) ?? '';
  if (!parses(() => caCertHash(ca))) throw damagedCredentials(join(pki, 'ca.crt'));
  const cluster = { server, 'certificate-authority-data': Buffer.from(ca).toString('base64') };
  const kubeconfig = { apiVersion: 'v1', kind: 'Config', clusters: [{ name: '', cluster }], users: [], contexts: [] };
  for (const { resource, object } of clusterObjects(settings, JSON.stringify(kubeconfig))) {
    const { name, namespace } = object.metadata;
    await client.patch(resource, name, 'apply', object, { namespace, fieldManager: FIELD_MANAGER, force: true });
  }
  const token: JoinToken = { id: letters(ID_LENGTH), secret: letters(SECRET_LENGTH) };
  await client.create(secrets, tokenSecret(token, formatTime(Date.now() + ttlMs)), { namespace: TOKEN_NAMESPACE });
  await untilProxyToken(client);
  await open();
  context.remark('To add a node, run this as root on another host in the same network:');
  context.print(`naru join ${server} --token ${token.id}.${token.secret} --ca-hash ${caCertHash(ca)}`);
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

\`create\` requires a cluster started with --listen, and with --runtime containerd or --container-runtime-endpoint.`,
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
    const dataDir = resolve(context.cwd, values['data-dir']);
    // Check that the cluster is joinable before making any API request.
    const findCluster = async (): Promise<JoinableCluster> =>
      server === undefined ? await ownCluster(dataDir) : otherCluster(dataDir, server, values);
    const joinable = action === 'create' ? await findCluster() : undefined;
    await using client = await adminClient(dataDir, server);
    if (joinable !== undefined) await create(joinable, client, values.ttl, context);
    else if (action === 'list') await list(client, context);
    else {
      const id = token?.split('.')[0] ?? '';
      await client.delete(secrets, `bootstrap-token-${id}`, { namespace: TOKEN_NAMESPACE });
      context.print(`deleted token ${id}; nodes that have already joined are not affected`);
    }
    return 0;
  },
};
