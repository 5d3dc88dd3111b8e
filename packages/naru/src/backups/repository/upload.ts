/** Saves one backup in the repository: first the volumes of all machines, and then the archive that refers to them. */
import { hostname } from 'node:os';
import { backupAnnotations, isLocalVolume, nodeOfVolume, persistentVolumes, type PersistentVolume } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import { requireWhole, saveSnapshot, type Pass } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import { formatBytes, type CommandContext } from '../../base/terminal.ts';
import { boundClaims } from '../../health/claims.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { adminClient } from '../../state/admin-client.ts';
import { clusterIdOf, readKeys } from '../cluster-keys.ts';
import { callsOn, toolsOf, withProgress } from '../local-tools.ts';
import { NodeSession } from '../node-session.ts';
import {
  describeConsistency,
  groupByPods,
  VolumeHold,
  volumeNameOf,
  withAnnotations,
  type AnnotatedClaim,
} from '../volume-hold.ts';
import { ARCHIVE_NAME, formatTime, stateOf, tagsOf, type SavedVolume } from './catalog.ts';
import type { Repositories } from './repositories.ts';

export interface Upload {
  readonly controlPlane: ControlPlane;
  readonly repositories: Repositories;
  readonly schedule: string;
  readonly timeMs: number;
}

export const volumeTags = (schedule: string, claim: string): readonly string[] => [
  'naru',
  `schedule=${schedule}`,
  `claim=${claim}`,
];

/** As in Proxmox's suspend mode: a copy while the pods run, and if files changed meanwhile, a last one while they are paused. */
async function copyInPasses(hold: VolumeHold, pass: (isPaused: boolean) => Promise<Pass>): Promise<Pass> {
  let last = await pass(false);
  if (!hold.needsPause) return last;
  // A pass that had much to upload says little about the next one.
  for (
    let beforeMs = Infinity;
    last.hasChanged && last.durationMs > hold.limitMs / 2 && last.durationMs < beforeMs / 2;
  )
    [beforeMs, last] = [last.durationMs, await pass(false)];
  return last.hasChanged && (await hold.pause(last.durationMs)) ? await pass(true) : last;
}

async function saveGroup(
  claims: readonly AnnotatedClaim[],
  { controlPlane, repositories, schedule, client }: Upload & { readonly client: Client },
  context: CommandContext,
): Promise<readonly SavedVolume[]> {
  const node = claims[0]?.node ?? '';
  const tools = withProgress(toolsOf(controlPlane, context), claims.map(({ name }) => name).join(', '), context);
  await using session = await NodeSession.open(client, node, tools);
  const calls = callsOn(controlPlane, node, session, tools);
  const volumes = claims.map((claim) => ({ name: volumeNameOf(claim), tags: volumeTags(schedule, claim.name) }));
  const added = claims.map(() => 0);
  const hold = await VolumeHold.begin(session, claims);
  const last = await copyInPasses(hold, async (isPaused) => {
    const pass = await calls.copy({ repository: repositories.volumes, volumes, host: node, isPaused });
    for (const [i, { addedBytes }] of pass.snapshots.entries()) added[i] = (added[i] ?? 0) + addedBytes;
    return pass;
  });
  const consistency = await hold.end(last.hasChanged);
  requireWhole(last);
  return claims.map((claim, i) => {
    const { id = '', bytes = 0 } = last.snapshots[i] ?? {};
    const facts = [formatBytes(bytes), `${formatBytes(added[i] ?? 0)} new`, ...describeConsistency(consistency)];
    context.print(`${claim.name} on ${node}: ${facts.join(', ')}`);
    const snapshot = { id, bytes, isConsistent: consistency.problem === undefined };
    return { claim: claim.name, volume: volumeNameOf(claim), snapshot, problem: consistency.problem };
  });
}

const explain = (message: string): string =>
  message.includes('unable to open config file')
    ? `${message}; each machine with volumes must reach the repository`
    : message;

/** The volumes whose claims are gone, and whose data is to be kept. Each stands under its own name, with its own annotations. */
function retainedVolumes(volumes: readonly PersistentVolume[]): readonly AnnotatedClaim[] {
  const bound = new Set(boundClaims(volumes).map(({ volume }) => volume));
  return volumes
    .filter((volume) => !bound.has(volume) && volume.spec?.persistentVolumeReclaimPolicy !== 'Delete')
    .map((volume) => {
      const { name = '', annotations = {} } = volume.metadata;
      return { name, volume, node: nodeOfVolume(volume), annotations };
    });
}

/** One claim's failure does not stop the others. @returns the saved volumes, and a line for each failure */
async function saveVolumes(
  volumes: readonly PersistentVolume[],
  upload: Upload & { readonly client: Client },
  context: CommandContext,
) {
  const { client, controlPlane } = upload;
  const local = controlPlane.nodes.pods === 'simulated' ? [] : volumes.filter(isLocalVolume);
  const saved: (SavedVolume & { readonly problem?: string | undefined })[] = [];
  const failures = new Map<string, readonly string[]>();
  const fail = (claims: readonly AnnotatedClaim[], message: string): void =>
    void failures.set(message, [...(failures.get(message) ?? []), ...claims.map(({ name }) => name)]);
  const retained = retainedVolumes(local);
  const wanted = [...(await withAnnotations(client, boundClaims(local))), ...retained].filter((claim) => {
    const choice = claim.annotations[backupAnnotations.enabled] ?? 'true';
    if (choice === 'false') saved.push({ claim: claim.name, volume: volumeNameOf(claim) });
    else if (choice !== 'true') fail([claim], `the annotation ${backupAnnotations.enabled} must be "true" or "false"`);
    return choice === 'true';
  });
  for (const group of await groupByPods(client, wanted))
    try {
      saved.push(...(await saveGroup(group, upload, context)));
    } catch (error) {
      context.signal.throwIfAborted();
      // A claim that was deleted meanwhile, such as a Job's, needs no backup.
      const isRetained = group.some((each) => retained.includes(each));
      if (isRetained || (await withAnnotations(client, group)).length > 0) fail(group, explain(messageOf(error)));
    }
  return { saved, failures: Array.from(failures, ([message, claims]) => `${claims.join(', ')}: ${message}`) };
}

/**
 * @param dir holds the archive
 * @param volumes the PersistentVolumes in the archive's snapshot
 * @returns the backup's ID, and what it lacks
 * @throws RefusedError if there is no new backup
 */
export async function uploadBackup(
  { dir, volumes }: { readonly dir: string; readonly volumes: readonly PersistentVolume[] },
  upload: Upload,
  context: CommandContext,
): Promise<{ readonly id: string; readonly failures: readonly string[] }> {
  const { controlPlane, repositories, schedule, timeMs } = upload;
  const { cluster: repository, tools } = repositories;
  await using client = await adminClient(controlPlane.options.dataDir, controlPlane.server);
  const { saved, failures } = await saveVolumes(volumes, { ...upload, client }, context).catch((cause: unknown) => {
    context.signal.throwIfAborted();
    return { saved: [], failures: [`failed to list the claims: ${messageOf(cause)}`] };
  });
  const [started, cluster] = [formatTime(timeMs), clusterIdOf(await readKeys(controlPlane.pki))];
  const backup = { started, cluster, schedule, isComplete: failures.length === 0, volumes: saved };
  const archive = { dir, name: ARCHIVE_NAME, host: hostname(), tags: tagsOf(backup) };
  const { id } = await saveSnapshot(repository, archive, tools).catch((cause: unknown) => {
    const lines = [`the repository ${repository.location}: ${messageOf(cause)}`, ...failures];
    throw new RefusedError(lines.join('\n  '), { cause });
  });
  context.print(`backup ${id} in ${repository.location} is ${stateOf(backup)}`);
  for (const { volume, problem = null } of saved.filter(({ snapshot }) => snapshot !== undefined)) {
    const annotations = { [backupAnnotations.lastBackup]: started, [backupAnnotations.inconsistency]: problem };
    await unlessGone(client.patch(persistentVolumes, volume, 'merge', { metadata: { annotations } })).catch(
      (error: unknown) => context.remark(`warning: failed to record the backup of ${volume}: ${messageOf(error)}`),
    );
  }
  return { id, failures };
}
