/** `naru volume restore` and `naru volume move`. Each step can be repeated, and the volume changes its node last. */
import {
  isLocalVolume,
  keyOf,
  nodeOfVolume,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAnnotations,
  volumeOnNode,
} from '@naru/api';
import { listAll, unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { poll } from '@naru/component/poll';
import { requireWhole, type Tools } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import { formatBytes, type CommandContext } from '../../base/terminal.ts';
import { localNodesOf } from '../../health/claims.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { backupSettings } from '../../spec/options.ts';
import { adminClient } from '../../state/admin-client.ts';
import { openBackupRecord } from '../backup-record.ts';
import { clusterIdOf, readKeys } from '../cluster-keys.ts';
import { callsOn, locateVolume, toolsOf, withProgress } from '../local-tools.ts';
import { NodeSession } from '../node-session.ts';
import { claimsInUse } from '../volume-hold.ts';
import { chooseBackup, readCatalog, type Backup } from './catalog.ts';
import { lockRepositories, openRepositories, type Repositories } from './repositories.ts';
import { volumeTags } from './upload.ts';

const BIND_TIMEOUT_MS = 60_000;

export interface ClaimRequest {
  readonly namespace: string;
  readonly name: string;
  /** Whether to take the volume's present data instead of a backup's. */
  readonly isMove: boolean;
  readonly at: string | undefined;
  /** Default: the volume's own. */
  readonly node: string | undefined;
}

interface Work extends ClaimRequest {
  /** As NAMESPACE/NAME. */
  readonly claim: string;
  readonly controlPlane: ControlPlane;
  readonly client: Client;
  readonly repositories: Repositories;
  readonly tools: Tools;
}

async function refuseWhileUsed({
  client,
  namespace,
  claim,
}: Pick<Work, 'client' | 'namespace' | 'claim'>): Promise<void> {
  const user = (await listAll(client, pods, { namespace })).items.find((pod) => claimsInUse(pod).includes(claim));
  if (user !== undefined)
    throw new Error(
      `pod ${keyOf(user)} uses the claim. Scale its workload to zero, and if its node is gone for good, delete the Node`,
    );
}

/** A claim that was deleted and created again has no volume until its first pod, so this asks for one as the scheduler does. */
async function findVolume({ client, namespace, name, node, isMove, controlPlane, tools }: Work) {
  const read = async () => await client.get(persistentVolumeClaims, name, { namespace });
  let claim = await unlessGone(read());
  if (claim === undefined) throw new Error('the claim does not exist; create it first, without its pods');
  if (!claim.spec?.volumeName && !isMove) {
    const annotations = { [volumeAnnotations.selectedNode]: node ?? localNodesOf(controlPlane).keys().next().value };
    await client.patch(persistentVolumeClaims, name, 'merge', { metadata: { annotations } }, { namespace });
    claim = await poll(read, ({ status }) => status?.phase === 'Bound', {
      timeoutMs: BIND_TIMEOUT_MS,
      signal: tools.signal,
    });
  }
  if (!claim.spec?.volumeName) throw new Error('the claim has no volume; `kubectl describe` shows why');
  const volume = await client.get(persistentVolumes, claim.spec.volumeName);
  const home = nodeOfVolume(volume);
  if (!isLocalVolume(volume) || home === undefined) throw new Error("its volume is not one of naru's local volumes");
  return { volume: volume.metadata.name, home };
}

async function savedSnapshot({ claim, at, controlPlane, repositories }: Work, { print }: CommandContext) {
  const cluster = clusterIdOf(await readKeys(controlPlane.pki));
  const snapshotIn = ({ volumes }: Backup) => volumes.find((each) => each.claim === claim)?.snapshot;
  const isUsable = (backup: Backup): boolean => backup.cluster === cluster && snapshotIn(backup) !== undefined;
  const { backups } = await readCatalog(repositories.cluster, repositories.tools);
  const backup = chooseBackup(backups, at, { isUsable, wanted: 'backup of the claim' });
  const snapshot = snapshotIn(backup);
  if (snapshot === undefined) throw new Error(`backup ${backup.id} lacks the claim`);
  const flaw = snapshot.isConsistent ? '' : ', whose copy is not consistent';
  print(`restoring ${claim} from backup ${backup.id} of ${backup.started}${flaw}`);
  return snapshot;
}

/** The next scheduled backup forgets this snapshot. */
async function freshSnapshot(
  work: Work,
  { volume, home }: { volume: string; home: string },
  { print }: CommandContext,
) {
  const { claim, controlPlane, client, repositories, tools } = work;
  print(`copying ${claim} from ${home}`);
  const { id } = await openBackupRecord(controlPlane.options.dataDir, Date.now());
  await using session = await NodeSession.open(client, home, tools);
  const volumes = [{ name: volume, tags: volumeTags(id, claim) }];
  const request = { repository: repositories.volumes, volumes, host: home, isPaused: false };
  const pass = await callsOn(controlPlane, home, session, tools).copy(request);
  requireWhole(pass);
  const { snapshots, hasChanged } = pass;
  if (hasChanged || snapshots[0] === undefined) throw new Error('its files changed during the copy');
  return snapshots[0];
}

/** Sets the directory on the former node aside, unless the two nodes share it on a second disk. */
async function leave(work: Work, { volume, home, path }: Record<'volume' | 'home' | 'path', string>, node: string) {
  const { claim, controlPlane, client, tools } = work;
  const areLocal = [home, node].every((each) => localNodesOf(controlPlane).has(each));
  if (areLocal && (await locateVolume(controlPlane, home, volume)) === path) return undefined;
  await using session = await NodeSession.open(client, home, tools);
  return (await session.call('setAside', { volume, claim })).aside;
}

async function replaceVolume(work: Work, context: CommandContext): Promise<void> {
  const { claim, isMove, controlPlane, client, repositories, tools } = work;
  const { print, remark } = context;
  const saved = isMove ? undefined : await savedSnapshot(work, context);
  const { volume, home } = await findVolume(work);
  const { node = home } = work;
  if (isMove && node === home) return print(`${claim} is already on ${node}`);
  await using session = await NodeSession.open(client, node, tools);
  const snapshot = saved ?? (await freshSnapshot(work, { volume, home }, context));
  await callsOn(controlPlane, node, session, tools).stage({ repository: repositories.volumes, volume, snapshot });
  await refuseWhileUsed(work);
  const { path, aside } = await session.call('install', { volume, claim });
  if (node !== home)
    await client.patch(persistentVolumes, volume, 'merge', { spec: { nodeAffinity: volumeOnNode(node) } });
  print(`${claim} is now in ${path} on ${node} (${formatBytes(snapshot.bytes)})`);
  if (aside !== undefined) print(`the data that it replaces is kept in ${aside} on ${node}`);
  if (node === home) return;
  await leave(work, { volume, home, path }, node).then(
    (former) => former !== undefined && print(`its former data is kept in ${former} on ${home}`),
    (error: unknown) => remark(`its former directory stays as it is, because ${messageOf(error)}`),
  );
}

/** @throws RefusedError */
export async function restoreClaim(
  request: ClaimRequest,
  controlPlane: ControlPlane,
  context: CommandContext,
): Promise<void> {
  const { options, server } = controlPlane;
  const { target } = backupSettings(options);
  if (target === undefined)
    throw new RefusedError('the cluster has no backup repository; see --backup-to in `naru up --help`');
  const claim = `${request.namespace}/${request.name}`;
  const tools = withProgress(toolsOf(controlPlane, context), claim, context);
  await using client = await adminClient(options.dataDir, server);
  try {
    await refuseWhileUsed({ ...request, client, claim });
    await using _lock = await lockRepositories(tools, context);
    const repositories = await openRepositories(target, tools);
    await replaceVolume({ ...request, claim, controlPlane, client, repositories, tools }, context);
  } catch (cause) {
    throw new RefusedError(`cannot ${request.isMove ? 'move' : 'restore'} ${claim}: ${messageOf(cause)}`, { cause });
  }
}
