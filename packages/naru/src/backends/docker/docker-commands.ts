/** The commands for a cluster in Docker. Most are passed on to naru in the container. */
import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parseFlags, UsageError } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { refuseTerminal } from '../../commands/backup.ts';
import { dataDirFlag, type Command } from '../../commands/command.ts';
import { writeWhole } from '../../store/take-backup.ts';
import { findOriginal, hasRecord, newRecord, readRecord, removeRecord } from './cluster-record.ts';
import { formatFlags, splitCommandLine, valueOf, type CommandLine } from './command-line.ts';
import { eachLine, type DockerProcess } from './docker-cli.ts';
import { DockerCluster, innerCommand } from './docker-cluster.ts';
import { imageSource } from './image-source.ts';
import { launch } from './launch.ts';
import { removeNetwork } from './network.ts';

interface Call {
  readonly name: string;
  readonly usage: string;
  readonly line: CommandLine;
  readonly cluster: DockerCluster;
  readonly context: CommandContext;
}

const SNAPSHOT_FILE = '/tmp/snapshot';

/** The user's command for naru in the container, optionally with other positional arguments. */
const inner = ({ name, line }: Call, words = line.words): readonly string[] =>
  innerCommand([name, ...words, ...formatFlags(line.flags, ['data-dir'])]);

/** @throws UsageError unless there are `count` positional arguments */
function requireWords({ line, usage }: Call, count: number): readonly string[] {
  if (line.words.length !== count) throw new UsageError(`usage: ${usage}`);
  return line.words;
}

/** Relays the output of a process. `rewrite` replaces the container's names in its errors with the user's. @returns its exit status */
async function relay(
  { child, exited }: DockerProcess,
  { stdout, remark }: CommandContext,
  rewrite = (line: string): string => line,
): Promise<number> {
  child.stdout.pipe(stdout, { end: false });
  eachLine(child.stderr, (line) => remark(rewrite(line)));
  return await exited;
}

async function passOn(call: Call): Promise<number> {
  await call.cluster.requireRunning();
  return await relay(await call.cluster.start(inner(call)), call.context);
}

async function status(call: Call): Promise<number> {
  const result = await passOn(call);
  if (result === 0) await call.cluster.copyCredentials();
  return result;
}

async function logs(call: Call): Promise<number> {
  const { cluster, context, line } = call;
  if (requireWords(call, 1)[0] !== 'supervisor') return await relay(await cluster.start(inner(call)), context);
  const follows = ['follow', 'f'].some((each) => ['true', '1'].includes(valueOf(line, each) ?? ''));
  const started = cluster.docker.start(['logs', `--follow=${follows}`, cluster.name]);
  context.signal.addEventListener('abort', () => started.child.kill(), { once: true });
  const result = await relay(started, context);
  return context.signal.aborted ? 0 : result;
}

async function down(call: Call): Promise<number> {
  const { cluster, context } = call;
  const { docker, name } = cluster;
  requireWords(call, 0);
  await cluster.requireRunning();
  await docker.output(['update', '--restart=no', name]);
  // The container exits with its supervisor and takes this process along, so only its progress lines count.
  const { child, exited } = await cluster.start(inner(call));
  eachLine(child.stdout, (line) => line === 'stopped' || context.print(line));
  eachLine(child.stderr, (line) => line.startsWith('naru: no cluster') || context.remark(line));
  await exited;
  // The supervisor may have been too early in its start to get the request.
  await docker.output(['stop', name]);
  context.print('stopped');
  return 0;
}

async function reset(call: Call): Promise<number> {
  const { cluster, context } = call;
  const { docker, name, dataDir, record } = cluster;
  requireWords(call, 0);
  const original = await findOriginal(dataDir, record);
  if (original === undefined) {
    if ((await cluster.container()) !== undefined) await docker.output(['rm', '--force', name]);
    await removeNetwork(docker, name);
    if ((await docker.inspect('volume', name)) !== undefined) {
      await docker.output(['volume', 'rm', name]);
      context.print(`deleted the volume ${name}, including any scheduled backups`);
    } else if (record.options !== undefined) context.remark(`warning: this Docker engine has no volume ${name}`);
  } else context.print(`kept the cluster, which belongs to ${original}`);
  context.print(await removeRecord(dataDir, context.cwd));
  return 0;
}

async function backup(call: Call): Promise<number> {
  const { cluster, context } = call;
  if (call.line.words.length === 0 && valueOf(call.line, 'rotate') !== undefined) return await passOn(call);
  const [name = ''] = requireWords(call, 1);
  if (name === '-') {
    refuseTerminal(context);
    return await relay(await cluster.start(inner(call)), context);
  }
  const file = resolve(context.cwd, name);
  await writeWhole(file, snapshotOf(call));
  context.print(`${file}: ${((await stat(file)).size / 2 ** 20).toFixed(1)} MiB`);
  return 0;
}

/** Fails at its end if the snapshot is incomplete. */
async function* snapshotOf(call: Call): AsyncGenerator<Buffer> {
  const { child, exited } = await call.cluster.start(inner(call, ['-']));
  eachLine(child.stderr, call.context.remark);
  yield* child.stdout as AsyncIterable<Buffer>;
  const result = await exited;
  if (result !== 0) throw new (result === 2 ? UsageError : RefusedError)('no backup was written');
}

async function restore(call: Call): Promise<number> {
  const { cluster, context } = call;
  const file = resolve(context.cwd, requireWords(call, 1)[0] ?? '');
  if ((await stat(file).catch(() => undefined)) === undefined)
    throw new UsageError(`backup file ${file} does not exist`);
  if (await cluster.isRunning()) throw new RefusedError('the cluster is running; stop it with `naru down` first');
  const command = ['sh', '-c', `cat > ${SNAPSHOT_FILE} && exec "$@"`, 'sh', ...inner(call, [SNAPSHOT_FILE])];
  const started = await cluster.start(command, file);
  return await relay(started, context, (line) => line.replaceAll(SNAPSHOT_FILE, () => file)).catch((cause: Error) => {
    throw new RefusedError(`failed to read ${file}: ${cause.message}`, { cause });
  });
}

async function load(call: Call): Promise<number> {
  const { cluster, context, line } = call;
  if (line.words.length === 0) throw new UsageError(`usage: ${call.usage}`);
  await cluster.requireRunning();
  for (const word of line.words) {
    const failed = `failed to load ${word === '-' ? 'stdin' : word}`;
    try {
      const source = await imageSource(word, context);
      const started = await cluster.start(inner(call, ['-']), source);
      const result = await relay(started, context, (each) => each.replace('failed to load stdin', () => failed));
      if (result !== 0) return result;
    } catch (cause) {
      throw new RefusedError(`${failed}: ${(cause as Error).message}`, { cause });
    }
  }
  return 0;
}

function refuse({ cluster }: Call, reason: string): never {
  throw new UsageError(`the cluster in ${cluster.dataDir} runs in Docker: ${reason}`);
}

/** The commands that need more than `passOn`. */
const handlers: Readonly<Record<string, (call: Call) => Promise<number>>> = {
  up: async ({ cluster, line, context }) => await launch(cluster, line, context),
  down,
  reset,
  status,
  logs,
  backup,
  restore,
  load,
  watch: async (call) =>
    valueOf(call.line, 'healthz-bind-address') === undefined
      ? await passOn(call)
      : refuse(call, '--healthz-bind-address is not supported'),
  token: async (call) =>
    call.line.words[0] === 'create' ? refuse(call, 'other hosts cannot join it') : await passOn(call),
  upgrade: (call) =>
    refuse(
      call,
      'its image contains naru, so run `naru down` and then `naru up` to upgrade it, which restarts the pods',
    ),
  join: (call) => refuse(call, 'choose another --data-dir for the node'),
  service: (call) =>
    refuse(call, 'it needs no unit, because the Docker engine restarts a cluster that was started with --detach'),
  pki: (call) => refuse(call, 'it issues its own certificates'),
};

export const dataDirOf = ({ flags }: Command, { argv, cwd }: CommandContext): string =>
  resolve(cwd, valueOf(splitCommandLine(flags, argv), 'data-dir') ?? dataDirFlag['data-dir'].default);

/** Runs a command if its cluster is in Docker, or is to be created there. @returns the exit status; undefined for other clusters */
export async function runInDocker(
  name: string,
  command: Command,
  context: CommandContext,
): Promise<number | undefined> {
  if (!('data-dir' in command.flags)) return undefined;
  const line = splitCommandLine(command.flags, context.argv);
  const dataDir = dataDirOf(command, context);
  const exists = hasRecord(dataDir);
  if (!exists && !(name === 'up' && valueOf(line, 'runtime') === 'docker')) return undefined;
  // With --server, these commands are about a cluster that `naru up` did not start.
  if ((name === 'watch' || name === 'token') && valueOf(line, 'server') !== undefined) return undefined;
  parseFlags(command.flags, formatFlags(line.flags));
  const record = exists ? await readRecord(dataDir) : newRecord(dataDir);
  const original = name === 'reset' ? undefined : await findOriginal(dataDir, record);
  if (original !== undefined)
    throw new RefusedError(
      `${dataDir} is a copy of ${original}, and has none of the cluster's data; use that directory, and its backups for a copy of the data`,
    );
  const cluster = new DockerCluster(dataDir, record, context);
  return await (handlers[name] ?? passOn)({ name, usage: command.usage, line, cluster, context });
}
