/** Replaces the data of all store members with a backup. */
import { existsSync } from 'node:fs';
import { readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory, writeDurably } from '@naru/component';
import { removeTree } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { Placement, ControlPlane } from '../machine/machine.ts';
import type { StoreMark } from '../spec/agreement.ts';
import { flagValue, type ProcessSpec } from '../spec/process-spec.ts';
import { bumpFlags, runOffline } from './offline-command.ts';
import { resetRecord } from './store-record.ts';

const KEPT = 'before-restore';

/** The suffix under which to keep these paths: `before-restore`, or with a number if an earlier restore has used that. */
export function unusedSuffix(paths: readonly string[]): string {
  for (let count = 1; ; count++) {
    const suffix = count === 1 ? KEPT : `${KEPT}-${count}`;
    if (!paths.some((path) => existsSync(`${path}.${suffix}`))) return suffix;
  }
}

export interface MemberPaths {
  /** The directory that is replaced. */
  readonly current: string;
  /** The data directory that kv-raft restores into, on the same file system. */
  readonly staging: string;
  /** The part of `staging` that becomes `current`. */
  readonly staged: string;
}

interface RestoreOptions {
  readonly file: string;
  readonly controlPlane: ControlPlane;
  readonly pathsOf: (member: ProcessSpec) => MemberPaths;
  /** Additional flags for `kv-raft restore`. */
  readonly flags: readonly string[];
  /** The directories of former members, which are set aside like the replaced ones. */
  readonly retired?: readonly string[];
  /** Runs when the backup has proved usable, before anything is replaced. */
  readonly prepare?: () => Promise<void>;
  /** The last step: if it does not complete, the restore counts as interrupted. */
  readonly finish?: (store: StoreMark) => Promise<void>;
}

/** A marker file that exists while the members' directories are being swapped. It holds the suffix of the previous data, or is empty for the first. */
const markerOf = ({ recordDir }: Pick<Placement, 'recordDir'>): string => join(recordDir, 'restoring');

/** @throws RefusedError if a restore was interrupted while swapping the members' directories */
export function refuseInterruptedRestore(placement: Pick<Placement, 'recordDir'>): void {
  if (existsSync(markerOf(placement)))
    throw new RefusedError(`a restore was interrupted; run it again. The previous data is kept as *.${KEPT}*`);
}

const syncParent = async (path: string): Promise<void> => await syncDirectory(dirname(path));

/**
 * Restores each member into a staging directory, then swaps the directories. A crash at any point loses nothing, and a second run
 * completes the restore. Old and restored members are never in place at the same time.
 * @returns the suffix of the directories that keep the previous data
 * @throws RefusedError
 */
export async function restoreMembers(options: RestoreOptions, context: CommandContext): Promise<string> {
  const { controlPlane, pathsOf } = options;
  const members = controlPlane.processes.filter(({ role }) => role === 'kv');
  const paths = members.map(pathsOf);
  const previous = [...new Set([...paths.map(({ current }) => current), ...(options.retired ?? [])])];
  try {
    const { store, warnings } = await stage(members, options, context);
    for (const warning of warnings) context.remark(`warning: ${warning}`);
    await options.prepare?.();
    const marker = markerOf(controlPlane);
    if (!existsSync(marker)) await writeDurably(marker, unusedSuffix(previous));
    const suffix = /^before-restore-\d+$/u.exec(await readFile(marker, 'utf8'))?.[0] ?? KEPT;
    for (const current of previous.filter((each) => existsSync(each))) {
      // If an interrupted run already set the previous data aside, this directory holds that run's restored data.
      const aside = `${current}.${existsSync(`${current}.${suffix}`) ? 'interrupted-restore' : suffix}`;
      await removeTree(aside);
      await rename(current, aside);
      await syncParent(current);
    }
    for (const { staged, current } of paths) {
      await rename(staged, current);
      await syncParent(current);
    }
    await resetRecord(controlPlane);
    await options.finish?.(store);
    await rm(marker);
    await syncParent(marker);
    return suffix;
  } finally {
    for (const { staging } of paths) await removeTree(staging);
  }
}

/** Restores the backup into each member's staging directory. @returns the new store, and kv-raft's warnings */
async function stage(
  members: readonly ProcessSpec[],
  { file, pathsOf, flags }: RestoreOptions,
  context: CommandContext,
): Promise<{ readonly store: StoreMark; readonly warnings: ReadonlySet<string> }> {
  const shared = [`--initial-cluster-token=restored-${Date.now()}`, ...bumpFlags(), '--mark-compacted', ...flags];
  const warnings = new Set<string>();
  let store = { id: '0', revision: 0 };
  for (const member of members) {
    const { staging } = pathsOf(member);
    const own = ['name', 'initial-cluster', 'initial-advertise-peer-urls'].map(
      (name) => `--${name}=${flagValue(member.args, name) ?? ''}`,
    );
    await removeTree(staging);
    const outcome = await runOffline(['restore', file, `--data-dir=${staging}`, ...own, ...shared], context).catch(
      (cause: Error) => {
        throw new RefusedError(`restore failed, and no data was changed: ${cause.message}`, { cause });
      },
    );
    for (const warning of outcome.warnings) warnings.add(warning);
    store = { id: outcome.cluster ?? store.id, revision: outcome.revision ?? store.revision };
  }
  return { store, warnings };
}
