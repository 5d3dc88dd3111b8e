import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { formatTime, parseTime, secrets, secretTypes, succeeds, type Secret } from '@naru/api';
import type { RestClient } from '@naru/client';
import { newKubeconfig, UsageError } from '@naru/component';
import { until } from '@naru/component/poll';
import { damagedCredentials } from '../../base/errors.ts';
import { formatTable, type CommandContext, type HostContext } from '../../base/terminal.ts';
import { addressesOf, missingIpv6 } from '../../host/host-addresses.ts';
import { findUnit } from '../../host/systemd/installed-unit.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { saveMachine } from '../../machine/saved-machine.ts';
import { newCertificateKey } from '../../membership/control-plane/invitation.ts';
import { invitationObjects, openControlPlane } from '../../membership/control-plane/open-control-plane.ts';
import {
  clusterObjects,
  PROXY_TOKEN,
  TOKEN_NAMESPACE,
  tokenSecret,
  type ClusterSettings,
  type JoinToken,
  type ManagedObject,
} from '../../membership/joining/cluster-objects.ts';
import { caCertHash } from '../../membership/joining/discovery.ts';
import { readPem } from '../../pki/pem-files.ts';
import { adminClient } from '../../state/admin-client.ts';
import type { TokenRequest } from '../backend.ts';

const NODE_TTL_MS = 86_400_000;
const CONTROL_PLANE_TTL_MS = 3_600_000;
const ID_LENGTH = 6;
const SECRET_LENGTH = 16;
const FIELD_MANAGER = 'naru';
const PROXY_TOKEN_TIMEOUT_MS = 30_000;
const POLL_MS = 100;

const letters = (length: number): string => Array.from({ length }, () => randomInt(36).toString(36)).join('');

/** The details of a cluster that a joining node needs. */
export interface JoinableCluster extends ClusterSettings {
  readonly server: string;
  readonly pki: string;
  /** Undefined for a cluster that was not started by `naru up`. */
  readonly controlPlane?: ControlPlane;
  /** Sets up the routes and firewall rules that let other hosts reach the cluster's nodes. */
  readonly open: () => Promise<void>;
}

/** Describes a cluster started by `naru up`. @throws UsageError if other hosts cannot join it */
export function ownCluster(controlPlane: ControlPlane, context: HostContext): JoinableCluster {
  const { options, nodes, apiserverPort, pki } = controlPlane;
  const address = options.machines?.self.address ?? nodes.identity?.address ?? addressesOf(options.listen)[0];
  const network = nodes.joinNetwork;
  if (network === undefined || options.listen === undefined || address === undefined)
    throw new UsageError(
      'other hosts can only join a cluster started with `naru up --host-node` or `naru up --runtime containerd --listen ADDRESS`, as root',
    );
  const { ipFamily, listenIpv6 } = options;
  if (ipFamily !== undefined && listenIpv6 === undefined) throw missingIpv6(address);
  const nodeGateway = nodes.identity?.nodeGateway ?? [address, listenIpv6 ?? []].flat().join();
  return {
    server: `https://${address}:${apiserverPort}`,
    pki,
    controlPlane,
    network: { ...network, ...(network.nodeCidr !== undefined && { nodeGateway }), cni: options.cni },
    registries: options.registries,
    async open() {
      await nodes.openHost(context).openToJoinedHosts?.();
      await saveMachine(reconfigure(controlPlane, { joinable: true }));
    },
  };
}

/** Waits for the token controller to populate the kube-proxy token Secret. */
async function untilProxyToken(client: RestClient): Promise<void> {
  const hasToken = async () => (await client.get(secrets, PROXY_TOKEN.name, PROXY_TOKEN)).data?.['token'] !== undefined;
  if (await until(hasToken, PROXY_TOKEN_TIMEOUT_MS, { intervalMs: POLL_MS })) return;
  throw new Error('timed out waiting for the controller-manager to create the kube-proxy token; check `naru status`');
}

async function apply(client: RestClient, objects: readonly ManagedObject[]): Promise<void> {
  for (const { resource, object } of objects) {
    const { name, namespace } = object.metadata;
    await client.patch(resource, name, 'apply', object, { namespace, fieldManager: FIELD_MANAGER, force: true });
  }
}

export async function createToken(
  { server, pki, open, controlPlane, ...settings }: JoinableCluster,
  { forControlPlane, ttlMs }: TokenRequest,
  context: CommandContext,
): Promise<void> {
  await using client = await adminClient(context.dataDir, controlPlane === undefined ? server : undefined);
  const ca = (await readPem(join(pki, 'ca.crt'))) ?? '';
  if (!succeeds(() => caCertHash(ca))) throw damagedCredentials(join(pki, 'ca.crt'));
  const kubeconfig = newKubeconfig({ cluster: '' }, { server, tls: { ca } });
  const toOpen = forControlPlane ? controlPlane : undefined;
  if (toOpen !== undefined) await openControlPlane(toOpen, new URL(server).hostname, client);
  await apply(client, clusterObjects(settings, JSON.stringify(kubeconfig)));
  const token: JoinToken = { id: letters(ID_LENGTH), secret: letters(SECRET_LENGTH) };
  const expiration = formatTime(Date.now() + (ttlMs ?? (toOpen === undefined ? NODE_TTL_MS : CONTROL_PLANE_TTL_MS)));
  const secret = await client.create(secrets, tokenSecret(token, expiration), { namespace: TOKEN_NAMESPACE });
  await untilProxyToken(client);
  await open();
  const flags = `--token ${token.id}.${token.secret} --ca-hash ${caCertHash(ca)}`;
  // A machine that joins a server must start at boot too.
  const isServer = (await findUnit(context.dataDir, context.env)) !== undefined;
  const sudo = isServer && context.env['SUDO_USER'] !== undefined ? 'sudo ' : '';
  const printJoin = (rest: string): void =>
    context.print(`${sudo}naru join ${server} ${rest}${isServer ? ' --service' : ''}`);
  if (toOpen === undefined) {
    const hasOverlay = settings.network.cni === 'none' && settings.network.nodeCidr === undefined;
    context.remark(`To add a node, run this as root on another host${hasOverlay ? '' : ' in the same network'}:`);
    return printJoin(flags);
  }
  const certificateKey = newCertificateKey();
  await apply(client, await invitationObjects(toOpen, { id: token.id, secret, certificateKey }));
  context.remark(
    `To add a control-plane machine, run this as root on another host in the same network. Until ${expiration}, it gives full control of the cluster:`,
  );
  printJoin(`--control-plane ${flags} --certificate-key ${certificateKey}`);
}

const textOf = ({ data }: Secret, field: string): string => Buffer.from(data?.[field] ?? '', 'base64').toString();

/** @param server default: that of admin.kubeconfig */
export async function listTokens(context: CommandContext, server?: string): Promise<void> {
  await using client = await adminClient(context.dataDir, server);
  const fieldSelector = `type=${secretTypes.bootstrapToken}`;
  const { items } = await client.list(secrets, { namespace: TOKEN_NAMESPACE, fieldSelector });
  const rows = items.map((each) => {
    const expiration = textOf(each, 'expiration');
    const end = expiration === '' ? 'never' : new Date(parseTime(expiration)).toISOString();
    return [`${textOf(each, 'token-id')}.${textOf(each, 'token-secret')}`, end];
  });
  for (const line of formatTable([['TOKEN', 'EXPIRES'], ...rows])) context.print(line);
}

/** @param token the whole token, or its ID */
export async function deleteToken(token: string, context: CommandContext, server?: string): Promise<void> {
  await using client = await adminClient(context.dataDir, server);
  const [id] = token.split('.');
  await client.delete(secrets, `bootstrap-token-${id}`, { namespace: TOKEN_NAMESPACE });
  context.print(`deleted token ${id}; nodes that have already joined are not affected`);
}
