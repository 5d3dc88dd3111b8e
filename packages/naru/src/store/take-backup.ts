/** Backs up a running or stopped store. */
import { createReadStream } from 'node:fs';
import { mkdtemp, open, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { removeTree } from '@naru/node';
import { Agent } from 'undici';
import type { CommandContext } from '../commands/command.ts';
import { NotRunningError, RefusedError } from '../errors.ts';
import { watchCredentials, storeMembersOf } from '../observer/cluster-access.ts';
import type { Topology } from '../topology.ts';
import { openSnapshot, rankMembers, type LiveMember } from './live-snapshot.ts';
import { bumpFlags, runOffline } from './offline-command.ts';

interface BackupOptions {
  readonly topology: Topology;
  /** The output file; undefined for stdout. */
  readonly file: string | undefined;
  /** The fallback if no member responds: the members' data directories to read, or advice to print if they are inaccessible. */
  readonly stopped: { readonly dataDirs: readonly string[] } | { readonly advice: string };
  /** Set to convert the snapshot to etcd's format. */
  readonly forEtcd: { readonly disableAuth: boolean } | undefined;
}

/** Writes the file atomically. Its mode is 0600, because it contains the cluster's Secrets. */
export async function writeWhole(file: string, content: AsyncIterable<Buffer>): Promise<void> {
  const unfinished = `${file}.part`;
  await using handle = await open(unfinished, 'w', 0o600).catch((error: Error) => {
    throw new RefusedError(`failed to write ${file}: ${error.message}`);
  });
  try {
    await writeFile(handle, content);
    await handle.sync();
    await rename(unfinished, file);
  } finally {
    await rm(unfinished, { force: true });
  }
}

async function withTemporaryFile(use: (file: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(resolve(tmpdir(), 'naru-backup-'));
  try {
    await use(join(directory, 'snapshot.db'));
  } finally {
    await removeTree(directory);
  }
}

/** Runs `kv-raft backup` on `input`. @returns the data source that it read */
async function writeOffline(
  input: readonly string[],
  options: BackupOptions,
  context: CommandContext,
): Promise<string> {
  const { file, forEtcd } = options;
  const format =
    forEtcd === undefined ? [] : ['--format=etcd', ...bumpFlags(), `--disable-auth=${forEtcd.disableAuth}`];
  let read = '';
  const write = async (target: string): Promise<void> => {
    const { source = '', warnings } = await runOffline(['backup', target, ...input, ...format], context);
    for (const warning of warnings) context.remark(`warning: ${warning}`);
    read = source;
  };
  if (file !== undefined) await write(file);
  else
    await withTemporaryFile(async (temporary) => {
      await write(temporary);
      await pipeline(createReadStream(temporary), context.stdout, { end: false });
    });
  return read;
}

function warnAbout({ name, isCorrupt, isUpToDate }: LiveMember, { topology }: BackupOptions): readonly string[] {
  const advice = topology.etcd === undefined ? ". Stop the cluster to back up from all members' logs" : '';
  const stale = `the store has no quorum, so the backup from ${name} may be missing the latest writes${advice}`;
  return [
    ...(isCorrupt ? [`${name} has the CORRUPT alarm, so the backup may contain corrupt data`] : []),
    ...(isUpToDate ? [] : [stale]),
  ];
}

/** Takes the backup from the best running member, or else from the members' directories. @throws RefusedError */
export async function takeBackup(options: BackupOptions, context: CommandContext): Promise<void> {
  const { topology, file, stopped } = options;
  const stop = new AbortController();
  const tls = await watchCredentials(topology, stop.signal).then(
    ({ store }) => store.current,
    (error: Error) => {
      if (error instanceof NotRunningError) throw error;
      // Not fatal: an offline backup needs no certificates.
      return error;
    },
  );
  const dispatcher = new Agent(tls instanceof Error ? {} : { connect: tls });
  try {
    const { live, failures } =
      tls instanceof Error
        ? { live: [], failures: [tls.message] }
        : await rankMembers(storeMembersOf(topology), dispatcher);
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
    const { member, content } = await openSnapshot(live, { dispatcher, signal: context.signal });
    for (const warning of warnAbout(member, options)) context.remark(`warning: ${warning}`);
    if (options.forEtcd !== undefined)
      await withTemporaryFile(async (temporary) => {
        await writeWhole(temporary, content);
        await writeOffline([`--snapshot=${temporary}`], options, context);
      });
    else if (file === undefined) await pipeline(content, context.stdout, { end: false });
    else await writeWhole(file, content);
  } finally {
    await dispatcher.destroy();
    stop.abort();
  }
}
