/** The part of `naru token create --control-plane` that prepares the cluster for another control-plane machine. */
import { hostname } from 'node:os';
import { secrets, type Secret, type Stored } from '@naru/api';
import type { RestClient } from '@naru/client';
import { UsageError } from '@naru/component';
import { until } from '@naru/component/poll';
import { RefusedError } from '../../base/errors.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { MACHINES } from '../../spec/machines.ts';
import { loopbackServerOf } from '../../spec/problems.ts';
import { initialMembers } from '../../spec/store-members.ts';
import { saveMachineList } from '../../state/machine-list-file.ts';
import { listNames } from '../../store/store-advice.ts';
import { grant, group, TOKEN_NAMESPACE, user, type ManagedObject } from '../joining/cluster-objects.ts';
import { collectInvitation, INVITATION_FIELD, invitationName, seal } from './invitation.ts';
import { isExposed } from './machine-follower.ts';
import { MachineRegistry } from './machine-registry.ts';

const EXPOSE_TIMEOUT_MS = 120_000;
const POLL_MS = 250;

/** Lists this machine as the control plane's only one. The supervisor then moves its store members to `address`. */
async function listFirstMachine(
  controlPlane: ControlPlane,
  address: string,
  client: RestClient,
): Promise<ControlPlane> {
  const { options, apiserverPort } = controlPlane;
  await using probe = await HealthProbe.open(controlPlane);
  const statuses = await probe.storeStatus();
  const names = controlPlane.members.map(({ name }) => name);
  const down = names.filter((name) => !statuses.some(({ member, hasLeader }) => member === name && hasLeader));
  if (down.length > 0)
    throw new RefusedError(`the store members must restart one at a time, so first repair ${listNames(down)}`);
  const name = controlPlane.nodes.identity?.name ?? hostname().toLowerCase();
  const self = { name, address, server: `https://${address}:${apiserverPort}`, members: initialMembers(options) };
  // A list that exists already came from a backup, and names the machines of the cluster that was backed up.
  await new MachineRegistry(client).update(() => [self]);
  const machines = { self, others: [] };
  await saveMachineList(options.dataDir, machines);
  return reconfigure(controlPlane, { machines });
}

/** Makes the store reachable from other machines, and waits until it is. @throws UsageError or RefusedError */
export async function openControlPlane(before: ControlPlane, address: string, client: RestClient): Promise<void> {
  if (!before.place.isOnHostNetwork)
    throw new UsageError('--control-plane requires a cluster that runs as root in the network of its host');
  if (before.options.compact === true)
    throw new UsageError(
      '--control-plane requires separate processes; run `naru down`, then `naru up --compact=false`',
    );
  const local = loopbackServerOf(before.etcd);
  if (local !== undefined)
    throw new UsageError(`other machines cannot reach etcd at ${local}; restart the cluster with other --etcd-servers`);
  const controlPlane = before.options.machines === undefined ? await listFirstMachine(before, address, client) : before;
  if (controlPlane.etcd !== undefined) return;
  await using probe = await HealthProbe.open(controlPlane);
  const isListening = async () => isExposed(controlPlane, await probe.store.state());
  if (await until(isListening, EXPOSE_TIMEOUT_MS, { intervalMs: POLL_MS })) return;
  throw new RefusedError(`timed out waiting for the store to listen on ${address}; check \`naru status\``);
}

/** The objects that give one token's holder the encrypted keys. The garbage collector deletes them with the token. */
export async function invitationObjects(
  controlPlane: ControlPlane,
  {
    id,
    secret,
    certificateKey,
  }: { readonly id: string; readonly secret: Stored<Secret>; readonly certificateKey: string },
): Promise<readonly ManagedObject[]> {
  const name = invitationName(id);
  const ownerReferences = [{ apiVersion: 'v1', kind: 'Secret', name: secret.metadata.name, uid: secret.metadata.uid }];
  const metadata = { name, namespace: TOKEN_NAMESPACE, ownerReferences };
  const data = { [INVITATION_FIELD]: seal(await collectInvitation(controlPlane), certificateKey).toString('base64') };
  const sealed = { apiVersion: 'v1', kind: 'Secret', metadata, data };
  return [
    { resource: secrets, object: sealed },
    ...grant(metadata, user(`system:bootstrap:${id}`), { secrets: name }),
    ...grant({ ...MACHINES, name: 'naru:control-plane' }, group('system:nodes'), { configmaps: MACHINES.name }),
  ];
}
