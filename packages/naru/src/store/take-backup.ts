/** Backs up a running or stopped store. */
import { existsSync } from 'node:fs';
import { mkdtemp, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { clientTlsOptions, syncDirectory, UsageError } from '@naru/component';
import { guardTemporary, removeTree } from '@naru/node';
import { Agent } from 'undici';
import { NotRunningError, RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { storeMembersOf, watchCredentials } from './cluster-access.ts';
import { openSnapshot, rankMembers, type CheckSize, type LiveMember } from './live-snapshot.ts';
import { bumpFlags, runOffline } from './offline-command.ts';

export interface SnapshotOptions {
  readonly controlPlane: ControlPlane;
  readonly file: string;
  /** The fallback if no member responds: the members' data directories to read, or advice to print if they are inaccessible. */
  readonly stopped: { readonly dataDirs: readonly string[] } | { readonly advice: string };
  /** Set to convert the snapshot to etcd's format. */
  readonly forEtcd: { readonly disableAuth: boolean } | undefined;
  /** Fail instead of warning if the running store has no quorum, or only members with the CORRUPT alarm. */
  readonly requiresHealthyStore?: boolean;
  /** Applies to a running store. */
  readonly checkSize?: CheckSize;
}

/** With an undefined file, the backup goes to stdout. */
export type BackupTarget = Omit<SnapshotOptions, 'file'> & { readonly file: string | undefined };

/** Replaces a file atomically, and only if `write` succeeds. It must create and sync the path that it is given. @throws RefusedError */
export async function replaceFile<T>(file: string, write: (unfinished: string) => Promise<T>): Promise<T> {
  const unfinished = `${file}.part`;
  try {
    // An existing file would keep its mode.
    await rm(unfinished, { force: true });
    const result = await write(unfinished);
    await rename(unfinished, file);
    // The user may be allowed to write to the directory, but not to read it.
    await syncDirectory(dirname(file)).catch(() => undefined);
    return result;
  } catch (cause) {
    await rm(unfinished, { force: true }).catch(() => undefined);
    if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw new RefusedError(`failed to write ${file}: ${(cause as Error).message}`, { cause });
  }
}

/** Writes the file atomically. Its mode is 0600, because it contains the cluster's Secrets. */
export async function writeWhole(file: string, content: AsyncIterable<Buffer>): Promise<void> {
  await replaceFile(file, async (path) => await writeFile(path, content, { flag: 'wx', mode: 0o600, flush: true }));
}

/** Provides the path for a snapshot in a private directory, which is removed afterwards. */
export async function withTemporaryFile<T>({ env }: CommandContext, use: (file: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(resolve(env['TMPDIR'] || tmpdir(), 'naru-backup-')).catch((cause: Error) => {
    throw new RefusedError(`failed to create a temporary directory: ${cause.message}`, { cause });
  });
  using _guard = guardTemporary(directory);
  try {
    return await use(join(directory, 'snapshot.db'));
  } finally {
    await removeTree(directory);
  }
}

/** Runs `kv-raft backup` on `input`. @returns the data source that it read */
async function writeOffline(
  input: readonly string[],
  options: SnapshotOptions,
  context: CommandContext,
): Promise<string> {
  const { file, forEtcd } = options;
  const format =
    forEtcd === undefined ? [] : ['--format=etcd', ...bumpFlags(), `--disable-auth=${forEtcd.disableAuth}`];
  const { source = '', warnings } = await runOffline(['backup', file, ...input, ...format], context);
  for (const warning of warnings) context.remark(`warning: ${warning}`);
  return source;
}

function warnAbout({ name, isCorrupt, isUpToDate }: LiveMember, { controlPlane }: SnapshotOptions): readonly string[] {
  const advice = controlPlane.etcd === undefined ? ". Stop the cluster to back up from all members' logs" : '';
  const stale = `the store has no quorum, so the backup from ${name} may be missing the latest writes${advice}`;
  return [
    ...(isCorrupt ? [`${name} has the CORRUPT alarm, so the backup may contain corrupt data`] : []),
    ...(isUpToDate ? [] : [stale]),
  ];
}

/** @throws RefusedError if there is none */
function healthyMembers(live: readonly LiveMember[]): readonly LiveMember[] {
  const healthy = live.filter(({ isUpToDate, isCorrupt }) => isUpToDate && !isCorrupt);
  if (healthy.length > 0) return healthy;
  const problem = live.some(({ isCorrupt }) => isCorrupt) ? 'has the CORRUPT alarm' : 'has no quorum';
  throw new RefusedError(`the store ${problem}; \`naru backup FILE --full\` saves what it has`);
}

/** Writes an unverified snapshot from the best running member, or else from the members' directories. @throws RefusedError */
export async function takeSnapshot(options: SnapshotOptions, context: CommandContext): Promise<void> {
  const { controlPlane, file, stopped, checkSize } = options;
  const stop = new AbortController();
  const tls = await watchCredentials(controlPlane, stop.signal).then(
    ({ store }) => store.current,
    (error: Error) => {
      if (error instanceof NotRunningError) throw error;
      // Not fatal: an offline backup needs no certificates.
      return error;
    },
  );
  const dispatcher = new Agent(tls instanceof Error ? {} : { connect: clientTlsOptions(tls) });
  try {
    const { live, failures } =
      tls instanceof Error
        ? { live: [], failures: [tls.message] }
        : await rankMembers(storeMembersOf(controlPlane), dispatcher);
    if (live.length === 0) {
      if ('advice' in stopped)
        throw new RefusedError([`no store member is reachable: ${stopped.advice}`, ...failures].join('\n'));
      // Relative paths double as member names in messages, and keep a comma in the parent path from splitting the list flag.
      const cwd = dirname(stopped.dataDirs[0] ?? '');
      const input = stopped.dataDirs.map((each) => `--data-dir=${relative(cwd, each)}`);
      const source = await writeOffline(input, options, { ...context, cwd });
      context.remark(`the store is stopped; the backup was read from the files of ${source}`);
      return;
    }
    const sources = options.requiresHealthyStore === true ? healthyMembers(live) : live;
    const { member, content } = await openSnapshot(sources, { dispatcher, signal: context.signal, checkSize });
    for (const warning of warnAbout(member, options)) context.remark(`warning: ${warning}`);
    if (options.forEtcd !== undefined)
      await withTemporaryFile(context, async (temporary) => {
        await writeWhole(temporary, content);
        await writeOffline([`--snapshot=${temporary}`], options, context);
      });
    else await writeWhole(file, content);
  } finally {
    await dispatcher.destroy();
    stop.abort();
  }
}

export async function printSize(file: string, { print }: CommandContext): Promise<void> {
  print(`${file}: ${((await stat(file)).size / 2 ** 20).toFixed(1)} MiB`);
}

/** @throws UsageError */
export function requireBackupFile(file: string): void {
  if (!existsSync(file)) throw new UsageError(`backup file ${file} does not exist`);
}
