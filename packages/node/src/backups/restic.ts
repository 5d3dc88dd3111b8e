/** Runs restic. The oldest supported version is Debian 12's, 0.14. */
import { lstatSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { attempt } from '@naru/api/attempt';
import { guardScript } from '../parent-guard.ts';
import { runProgram, type ProgramError } from '../run-program.ts';

/** A first backup that takes longer fails, and the next one reuses what it has uploaded. */
const TIMEOUT_MS = 24 * 3_600_000;
const NOT_FOUND = 127;
/** restic has saved a snapshot, but could not read some files. */
const INCOMPLETE = 3;
const PROBLEM_LENGTH_MAX = 300;

export interface Repository {
  readonly location: string;
  /** The password and the credentials, as restic's environment variables. */
  readonly variables: Readonly<Record<string, string>>;
}

export interface Tools {
  /** The value of PATH. restic gets no other variable of this process, so it behaves the same whoever starts it. */
  readonly path: string;
  readonly cacheDir: string;
  /** Words to put before a program that handles a volume's files, if this process may not do that itself. */
  readonly launcher?: readonly string[] | undefined;
  readonly signal: AbortSignal;
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** The variables of restic's backends. None of them names a program to run. */
export const isRepositoryVariable = (name: string): boolean =>
  /^(?:RESTIC_(?:PASSWORD|KEY_HINT|COMPRESSION|PACK_SIZE|REST_(?:USERNAME|PASSWORD))|(?:AWS|AZURE|B2|GOOGLE|OS|ST)_\w+|(?:HTTPS?|NO)_PROXY|SSL_CERT_FILE)$/u.test(
    name,
  );

/** restic before 0.16.1 takes a REST server's credentials only as part of its URL. */
function locationOf({ location, variables }: Repository): string {
  const { RESTIC_REST_USERNAME: user, RESTIC_REST_PASSWORD: password = '' } = variables;
  if (user === undefined) return location;
  const credentials = [user, password].map((each) => encodeURIComponent(each)).join(':');
  return location.replace(/^rest:https?:\/\//u, (scheme) => `${scheme}${credentials}@`);
}

/** restic's message in one line, without its retries and without the storage's credentials. It never prints its own password. */
function describeFailure({ code, reason }: ProgramError, { variables }: Repository): string {
  if (code === NOT_FOUND) return 'restic is not installed';
  const lines = reason.split('\n').filter((each) => !/retrying after|^\[rootlesskit|^\s|^$/u.test(each));
  const fatal = lines.findIndex((each) => /^Fatal: |^unable to create lock.*: /u.test(each));
  let text = (lines[fatal] ?? lines[0] ?? reason).replace(/^Fatal: /u, '');
  for (const [name, value] of Object.entries(variables))
    if (/REST_PASSWORD|OS_PASSWORD|SECRET|_KEY(?!_HINT)|TOKEN|SAS|HTTPS?_PROXY/u.test(name) && value !== '')
      for (const each of [value, encodeURIComponent(value)]) text = text.replaceAll(each, '***');
  return text.slice(0, PROBLEM_LENGTH_MAX);
}

export const isLocked = (error: unknown): boolean => /repository is already locked/u.test((error as Error).message);

interface RunOptions extends Tools {
  readonly cwd?: string;
  readonly timeoutMs?: number;
  readonly onLine?: (line: string) => void;
}

async function run(repository: Repository, args: readonly string[], options: RunOptions) {
  const { path, cacheDir, launcher = [] } = options;
  await mkdir(cacheDir, { recursive: true, mode: 0o700 });
  const env = {
    ...Object.fromEntries(Object.entries(repository.variables).filter(([name]) => isRepositoryVariable(name))),
    PATH: path,
    TMPDIR: cacheDir,
    RESTIC_CACHE_DIR: cacheDir,
    RESTIC_REPOSITORY: locationOf(repository),
    RESTIC_PROGRESS_FPS: '1',
  };
  // The end of stdin stops restic, so it does not outlive this process. If memory runs out, it is killed before any pod.
  const script = `exec 3<&0 </dev/null; echo 1000 2>/dev/null >/proc/self/oom_score_adj; ${guardScript('terminate')}`;
  const words = ['-c', script, 'naru', ...launcher, 'restic', ...args];
  return await runProgram('/bin/sh', words, { timeoutMs: TIMEOUT_MS, ...options, env, input: new PassThrough() }).catch(
    (cause: ProgramError) => {
      throw new Error(describeFailure(cause, repository), { cause: { code: cause.code, ...cause.output } });
    },
  );
}

/** Runs a command. If a restic that was killed has left its lock, that is removed. @throws Error with restic's message */
export async function runRestic(repository: Repository, args: readonly string[], options: RunOptions) {
  return await run(repository, args, options).catch(async (error: unknown) => {
    if (!isLocked(error)) throw error;
    await run(repository, ['unlock'], options);
    return await run(repository, args, options);
  });
}

export interface SavedSnapshot {
  readonly id: string;
  readonly bytes: number;
  /** Before compression. */
  readonly addedBytes: number;
  /** A file that the snapshot lacks although it exists. */
  readonly unread?: string | undefined;
}

/** The lines of `restic backup --json`. */
interface Message {
  readonly message_type?: string;
  readonly item?: string;
  readonly percent_done?: number;
  readonly snapshot_id?: string;
  readonly total_bytes_processed?: number;
  readonly data_added?: number;
}

/** Saves one entry of a directory, in which files may vanish meanwhile. @throws Error */
export async function saveSnapshot(
  repository: Repository,
  { dir, name, host, tags }: { dir: string; name: string; host: string; tags: readonly string[] },
  tools: Tools,
): Promise<SavedSnapshot> {
  let summary: Message = {};
  const onLine = (line: string): void => {
    const message = attempt(() => JSON.parse(line) as Message) ?? {};
    if (message.message_type === 'summary') summary = message;
    else tools.onProgress?.(`${Math.floor(100 * (message.percent_done ?? 0))}%`);
  };
  const args = ['backup', '--json', `--host=${host}`, `--tag=${tags.join()}`, '--', name];
  const unread = await runRestic(repository, args, { ...tools, cwd: dir, onLine }).then(
    () => undefined,
    (error: Error) => {
      const { code, stderr = '' } = error.cause as { readonly code?: unknown; readonly stderr?: string };
      if (code !== INCOMPLETE) throw error;
      // restic 0.14 leaves most of its errors empty, so only the file itself can tell whether it has vanished.
      const items = stderr.split('\n').flatMap((line) => attempt(() => (JSON.parse(line) as Message).item) ?? []);
      const isGone = (item: string) => attempt(() => !lstatSync(resolve(dir, item), { throwIfNoEntry: false }));
      return items.length === 0 ? name : items.find((item) => isGone(item) !== true);
    },
  );
  const { snapshot_id: id, total_bytes_processed: bytes = 0, data_added: addedBytes = 0 } = summary;
  if (id === undefined) throw new Error('restic saved no snapshot');
  return { id: id.slice(0, 8), bytes, addedBytes, unread };
}
