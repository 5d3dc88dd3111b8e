/**
 * Opens the two restic repositories of --backup-to. REPOSITORY has the store and the cluster's keys, and REPOSITORY/volumes the volumes.
 * The user's password opens both. Kubelets get only a second password of the latter, so a worker cannot read the cluster's keys.
 */
import { createHash } from 'node:crypto';
import { mkdir, stat, writeFile } from 'node:fs/promises';
import { DirectoryInUseError, lockDirectory, messageOf } from '@naru/component';
import { pause } from '@naru/component/poll';
import { hasProgram } from '@naru/node';
import { runRestic, type Repository, type Tools } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { uninstalled } from '../../host/packages.ts';
import type { RepositoryOptions } from '../../spec/options.ts';
import { withTemporaryFile } from '../../store/take-backup.ts';
import { readCredentials } from './credentials.ts';

/** restic retries an unreachable server for up to 15 minutes. */
const OPEN_TIMEOUT_MS = 60_000;
const LOCK_POLL_MS = 500;

export interface Repositories {
  readonly cluster: Repository;
  readonly volumes: Repository;
  /** For commands that touch no volume. */
  readonly tools: Tools;
}

const volumesLocation = (location: string): string => `${location}${/[:/]$/u.test(location) ? '' : '/'}volumes`;

async function ask(repository: Repository, args: readonly string[], tools: Tools): Promise<string> {
  const { stdout } = await runRestic(repository, args, { ...tools, timeoutMs: OPEN_TIMEOUT_MS }).catch(
    (cause: unknown) => {
      throw new RefusedError(`the repository ${repository.location}: ${messageOf(cause)}`, { cause });
    },
  );
  return stdout;
}

/** The second password derives from the first repository's master key, so it survives a change of the user's password. */
async function volumesOf(cluster: Repository, tools: Tools): Promise<Repository> {
  const { encrypt } = JSON.parse(await ask(cluster, ['cat', '--no-lock', 'masterkey'], tools)) as { encrypt: string };
  const password = createHash('sha256').update(`naru volumes ${encrypt}`).digest('hex');
  return {
    location: volumesLocation(cluster.location),
    variables: { ...cluster.variables, RESTIC_PASSWORD: password },
  };
}

async function withCredentials({ repository, credentials }: RepositoryOptions, { path }: Tools): Promise<Repository> {
  if (!hasProgram('restic', path)) {
    const { problem, command } = uninstalled(['restic'], { PATH: path });
    throw new RefusedError(command === undefined ? problem : `${problem}; install it with: ${command}`);
  }
  return { location: repository, variables: await readCredentials(credentials) };
}

/** It never creates one, because a path may lead to the mount point of a missing disk. @throws RefusedError */
export async function openRepositories(options: RepositoryOptions, given: Tools): Promise<Repositories> {
  const tools = { ...given, launcher: undefined };
  const cluster = await withCredentials(options, tools);
  return { cluster, volumes: await volumesOf(cluster, tools), tools };
}

/** Names the volumes' key, if the repository can be locked. Trying the user's key first would add half a second to each pause. */
export async function withKeyHint({ volumes, ...rest }: Repositories): Promise<Repositories> {
  const listed = await ask(volumes, ['key', 'list', '--json'], rest.tools).catch(() => '[]');
  const { id = '' } = (JSON.parse(listed) as { id: string; current: boolean }[]).find(({ current }) => current) ?? {};
  return { ...rest, volumes: { ...volumes, variables: { ...volumes.variables, RESTIC_KEY_HINT: id } } };
}

/** Creates what is missing. Call it when the options have changed. @throws RefusedError */
export async function prepareRepositories(options: RepositoryOptions, given: Tools, context: CommandContext) {
  const tools = { ...given, launcher: undefined };
  const cluster = await withCredentials(options, tools);
  const failureOf = async (repository: Repository): Promise<Error | undefined> =>
    await ask(repository, ['cat', '--no-lock', 'config'], tools).then(
      () => undefined,
      (error: Error) => error,
    );
  /** `init` never overwrites a repository. */
  const ensure = async (repository: Repository): Promise<void> => {
    const failure = await failureOf(repository);
    if (failure === undefined) return;
    if (/wrong password|did not finish/u.test(failure.message)) throw failure;
    await ask(repository, ['init'], tools);
  };
  await ensure(cluster);
  const volumes = await volumesOf(cluster, tools);
  if ((await failureOf(volumes)) !== undefined) {
    const asUser = { ...cluster, location: volumes.location };
    await ensure(asUser);
    await withTemporaryFile(context, async (file) => {
      await writeFile(file, volumes.variables['RESTIC_PASSWORD'] ?? '');
      await ask(asUser, ['key', 'add', '--user=naru', `--new-password-file=${file}`], tools);
    });
  }
  const { repository, credentials } = options;
  context.remark(
    `Backups go to ${repository}. Keep a copy of ${credentials} away from this machine: nothing can be restored without it.`,
  );
  if (((await stat(credentials)).mode & 0o077) !== 0)
    context.remark(`warning: other users can read ${credentials}; run chmod 600 on it`);
}

/** Waits until no other command of this data directory uses the repository. One could forget the other's new snapshots. */
export async function lockRepositories(
  { cacheDir, signal }: Tools,
  { print }: CommandContext,
): Promise<AsyncDisposable> {
  await mkdir(cacheDir, { recursive: true, mode: 0o700 });
  for (let attempts = 0; ; await pause(LOCK_POLL_MS, signal)) {
    signal.throwIfAborted();
    try {
      return await lockDirectory(cacheDir);
    } catch (error) {
      if (!(error instanceof DirectoryInUseError)) throw error;
      if (attempts++ === 0) print('waiting for the backup or restore that is in progress');
    }
  }
}
