/** Prepares each start of a store member, under both `naru up` and Compose. */
import { existsSync, readdirSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { syncDirectory } from '@naru/component';
import { flagValue, overrideFlags, toArgs, type ProcessSpec } from '../spec/process-spec.ts';
import type { Replacement, StoreRecord } from './store-record.ts';

const POLL_MS = 200;

export const memberDataDir = (args: readonly string[]): string => flagValue(args, 'data-dir') ?? '';

export const memberDataDirs = (processes: readonly ProcessSpec[]): readonly string[] =>
  processes.filter(({ role }) => role === 'kv').map(({ args }) => memberDataDir(args));

const memberDirOf = (args: readonly string[]): string => join(memberDataDir(args), 'member');

/** Whether the member's directory has a Raft log. An unreadable directory counts as one, so that the member reports the error. */
export function hasLog({ args }: Pick<ProcessSpec, 'args'>): boolean {
  try {
    return readdirSync(join(memberDirOf(args), 'wal')).some((name) => name.endsWith('.wal'));
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOENT';
  }
}

/** Renames a member's files, so that it can begin again under a new ID. */
export async function setAside(memberDir: string, { requestedAt }: Pick<Replacement, 'requestedAt'>): Promise<void> {
  if (!existsSync(memberDir)) return;
  await rename(memberDir, `${memberDir}.replaced-${requestedAt}`);
  await syncDirectory(join(memberDir, '..'));
}

/**
 * Returns the arguments to start a member with. A member of an existing cluster must not start without its Raft log, because it
 * has also lost its vote. In that case this waits until the member is re-added under a new ID or its files reappear.
 * @throws the signal's reason
 */
export async function prepareMember(
  member: Pick<ProcessSpec, 'name' | 'args'>,
  record: StoreRecord,
  { signal, onWait }: { readonly signal: AbortSignal; readonly onWait: (reason: string) => void },
): Promise<readonly string[]> {
  const { name, args } = member;
  try {
    for (;;) {
      const replacement = await record.replacement(name);
      const state = await record.state();
      signal.throwIfAborted();
      if (replacement?.initialCluster !== undefined) {
        if (!(await record.isPrepared(name, replacement))) {
          await setAside(memberDirOf(args), replacement);
          await record.markPrepared(name, replacement);
        }
        return overrideFlags(
          args,
          toArgs({ 'initial-cluster-state': 'existing', 'initial-cluster': replacement.initialCluster }),
        );
      }
      if (state === 'new' || hasLog(member)) return overrideFlags(args, toArgs({ 'initial-cluster-state': state }));
      await record.markEmpty(name);
      const { waitingFor } = replacement ?? {};
      onWait(waitingFor === undefined ? 'has no data' : `waits to join the store: ${waitingFor}`);
      await delay(POLL_MS, undefined, { signal });
    }
  } finally {
    await record.clearEmpty(name);
  }
}
