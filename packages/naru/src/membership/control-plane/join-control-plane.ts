/** A `naru join --control-plane` of a machine that is no member: fetches the cluster's keys, lists this machine, and writes its data directory. */
import { join } from 'node:path';
import { isStatusError, nodes, secrets } from '@naru/api';
import { RestClient } from '@naru/client';
import { UsageError } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { addressesOf } from '../../host/host-addresses.ts';
import { requireIngressProxy } from '../../host/ingress-proxy.ts';
import { describePortConflict } from '../../host/port-conflict.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { joiningCluster } from '../../machine/resolve-cluster.ts';
import { saveMachine } from '../../machine/saved-machine.ts';
import type { NodeIdentity } from '../../nodes/nodes.ts';
import { CertificateAuthority } from '../../pki/certificate-authority.ts';
import { writePrivate, writePublic } from '../../pki/pem-files.ts';
import type { ListMark } from '../../spec/agreement.ts';
import { files, keyFiles } from '../../spec/data-dir-layout.ts';
import type { HostRuntime } from '../../spec/host-runtime.ts';
import type { MachineList } from '../../spec/machines.ts';
import { withoutDefaults } from '../../spec/option-rows.ts';
import type { ClusterOptions, RowOptions } from '../../spec/options.ts';
import { ANY_ADDRESS } from '../../spec/ports.ts';
import { initialMembers } from '../../spec/store-members.ts';
import { saveAgreement } from '../../state/agreement-file.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { saveMachineList } from '../../state/machine-list-file.ts';
import { resetRecord } from '../../store/store-record.ts';
import { TOKEN_NAMESPACE, type ClusterSettings } from '../joining/cluster-objects.ts';
import { fetchClusterCa, fetchSettings } from '../joining/discovery.ts';
import {
  etcdFiles,
  inheritExtraConfig,
  INVITATION_FIELD,
  invitationName,
  isCertificateKey,
  unseal,
  type Invitation,
} from './invitation.ts';
import { MachineRegistry } from './machine-registry.ts';
import { withJoined } from './plan.ts';

const JOIN_CERTIFICATE_MS = 3_600_000;

export interface ControlPlaneJoin extends Pick<
  ClusterOptions,
  'listenIpv6' | 'dataDir' | 'registries' | 'extraConfig'
> {
  /** This machine's own --backup-dir. */
  readonly backupDir?: string | undefined;
  /** Called once the cluster has accepted the machine, before it is listed. */
  readonly prepare?: (() => Promise<void>) | undefined;
  readonly hostRuntime: HostRuntime | undefined;
  readonly rowOptions: RowOptions;
  readonly server: string;
  readonly token: string;
  readonly caHash: string;
  readonly certificateKey: string;
  readonly machine: Omit<NodeIdentity, 'nodeGateway'>;
}

/** @throws UsageError */
async function fetchInvitation(request: ControlPlaneJoin): Promise<readonly [Invitation, ClusterSettings]> {
  const { server, token, certificateKey } = request;
  const ca = await fetchClusterCa(request);
  await using client = new RestClient({ server, tls: { ca }, bearerToken: token });
  const name = invitationName(token.split('.')[0] ?? '');
  const secret = await client.get(secrets, name, { namespace: TOKEN_NAMESPACE }).catch((error: unknown) => {
    if (!isStatusError(error) || !['Unauthorized', 'Forbidden', 'NotFound'].includes(error.reason)) throw error;
    const problem = error.reason === 'Unauthorized' ? 'is invalid or has expired' : 'is only valid for nodes';
    throw new UsageError(`--token ${problem}; create one with \`naru token create --control-plane\``);
  });
  const settings = await fetchSettings(client);
  return [unseal(Buffer.from(secret.data?.[INVITATION_FIELD] ?? '', 'base64'), certificateKey), settings];
}

async function clusterOf(
  { dataDir, machine, listenIpv6, registries, hostRuntime, extraConfig, rowOptions, backupDir }: ControlPlaneJoin,
  invitation: Invitation,
  settings: ClusterSettings,
): Promise<ControlPlane> {
  const { etcdServers: servers } = invitation;
  const pathOf = (name: string): string | undefined =>
    name in invitation.files ? join(dataDir, files.pki, name) : undefined;
  const options = {
    ...invitation.options,
    ...(withoutDefaults(rowOptions) as Partial<ClusterOptions>),
    dataDir,
    kv: 1,
    apiservers: 1,
    nodes: 1,
    listen: machine.address,
    listenIpv6: invitation.options.ipFamily === undefined ? undefined : listenIpv6,
    etcd: servers && { servers, ca: pathOf(etcdFiles.ca), cert: pathOf(etcdFiles.cert), key: pathOf(etcdFiles.key) },
    ...(backupDir !== undefined && { backups: { ...invitation.options.backups, dir: backupDir } }),
    registries: { ...settings.registries, ...registries },
    extraConfig: await inheritExtraConfig(invitation, extraConfig),
  };
  return joiningCluster(options, { ...machine, nodeGateway: settings.network.nodeGateway }, hostRuntime);
}

/** Adds this machine to the list, with a certificate from the CA that it now has. @throws RefusedError */
async function register(
  { server, machine: { name, address }, prepare }: ControlPlaneJoin,
  { options, apiserverPort }: ControlPlane,
  keys: Invitation['files'],
): Promise<readonly [MachineList, ListMark]> {
  const ca = await CertificateAuthority.load({ cert: keys['ca.crt'] ?? '', key: keys['ca.key'] ?? '' });
  const request = { commonName: 'admin', organizations: ['system:masters'], usages: ['client'] } as const;
  const pair = await ca.issue(request, Date.now(), JOIN_CERTIFICATE_MS);
  await using client = new RestClient({ server, tls: { ...pair, ca: ca.pem.cert } });
  const { items } = await client.list(nodes, { fieldSelector: `metadata.name=${name}` });
  const theirs = items[0]?.status?.addresses?.find(({ type }) => type === 'InternalIP')?.address;
  if (theirs !== undefined && theirs !== address && theirs !== options.listenIpv6)
    throw new RefusedError(
      `the cluster already has a node ${name}, at ${theirs}; choose another --node-name, or run \`kubectl delete node ${name}\``,
    );
  const joining = { name, address, server: `https://${address}:${apiserverPort}` };
  const port = initialMembers(options)[0]?.port;
  const registry = new MachineRegistry(client);
  withJoined((await registry.read()) ?? [], joining, port);
  await prepare?.();
  const all = await registry.update((machines) => withJoined(machines, joining, port));
  const self = all.find((each) => each.address === address) ?? { ...joining, members: [] };
  return [{ self, others: all.filter((each) => each !== self) }, registry.markOf(all)];
}

/** Prepares the data directory, which `naru up` can then start. @throws UsageError or RefusedError, before any change */
export async function joinControlPlane(request: ControlPlaneJoin): Promise<void> {
  const { dataDir, machine } = request;
  if (!isCertificateKey(request.certificateKey))
    throw new UsageError('--certificate-key must be the 64 hexadecimal digits that `naru token create` printed');
  if (!addressesOf(ANY_ADDRESS).includes(machine.address))
    throw new UsageError(`${machine.address} is not a network address of this host; check --node-ip`);
  const recordClaim = await claimDataDir(dataDir, 'cluster');
  const [invitation, settings] = await fetchInvitation(request);
  const controlPlane = await clusterOf(request, invitation, settings);
  await requireIngressProxy(controlPlane);
  const taken = await describePortConflict(controlPlane.processes, undefined);
  if (taken !== undefined) throw new RefusedError(taken);
  const [machines, list] = await register(request, controlPlane, invitation.files);
  await recordClaim();
  for (const name of [...keyFiles, ...Object.values(etcdFiles)]) {
    const text = invitation.files[name];
    if (text !== undefined)
      await (name.endsWith('.key') ? writePrivate : writePublic)(join(controlPlane.pki, name), text);
  }
  // The member then never bootstraps a store of its own.
  if (controlPlane.etcd === undefined) await resetRecord(reconfigure(controlPlane, { machines }));
  await saveMachineList(dataDir, machines);
  await saveAgreement(dataDir, { list, served: [] });
  // Last, so that an interrupted join can be repeated.
  await saveMachine(controlPlane);
}
