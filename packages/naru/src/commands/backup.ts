/** `naru backup` and `naru restore`: all that the store of a cluster holds, as a file. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { open, rename, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { UsageError } from '@naru/component';
import { Agent, request } from 'undici';
import { RefusedError } from '../errors.ts';
import { findCluster, refuseCompose } from '../find-cluster.ts';
import { followIdentities } from '../observer/cluster-access.ts';
import { componentCommand, componentEnvironment } from '../supervisor/component-command.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { type ProcessSpec, type Topology } from '../topology.ts';
import { dataDirFlag, parseWords, type Command, type CommandContext } from './command.ts';

const run = promisify(execFile);
/** What the store had before a restore stays beside it under this name. */
export const KEPT = 'before-restore';
/** More than any cluster writes between a backup and its restore: who watches never sees a revision twice. */
const BUMP_REVISION = 1_000_000_000;

/** The pieces of a snapshot, from the first member that answers. */
async function openSnapshot({ storeEndpoints }: Topology, dispatcher: Agent): Promise<NodeJS.ReadableStream> {
  let failure: unknown;
  for (const endpoint of storeEndpoints)
    try {
      const { statusCode, body } = await request(`${endpoint}/v3/maintenance/snapshot`, {
        method: 'POST',
        body: '{}',
        dispatcher,
      });
      if (statusCode === 200) return body;
      failure = new Error(`${endpoint}: status ${statusCode}: ${await body.text()}`);
    } catch (error) {
      failure = error;
    }
  throw new RefusedError(`no member of the store gives a backup: ${String(failure)}`);
}

/** The bytes of a backup. */
async function* snapshotOf(topology: Topology): AsyncGenerator<Buffer> {
  const stop = new AbortController();
  const { store } = await followIdentities(topology.pki, stop.signal);
  const dispatcher = new Agent({ connect: store.current });
  try {
    for await (const line of createInterface({ input: await openSnapshot(topology, dispatcher) })) {
      const { result } = JSON.parse(line) as { readonly result?: { readonly blob?: string } };
      if (result === undefined) throw new RefusedError(`the store ended the backup early: ${line}`);
      yield Buffer.from(result.blob ?? '', 'base64');
    }
  } finally {
    await dispatcher.destroy();
    stop.abort();
  }
}

/** Writes the whole file or none. @returns its size */
async function writeBackup(file: string, content: AsyncIterable<Buffer>): Promise<number> {
  const unfinished = `${file}.part`;
  // It holds the cluster's secrets.
  const handle = await open(unfinished, 'w', 0o600).catch((error: Error) => {
    throw new RefusedError(`cannot write ${file}: ${error.message}`);
  });
  try {
    await writeFile(handle, content);
    await handle.sync();
    await rename(unfinished, file);
    return (await handle.stat()).size;
  } finally {
    await handle.close();
    await rm(unfinished, { force: true });
  }
}

export const backupCommand: Command = {
  summary: "write a snapshot of the store's data to a file (- is stdout)",
  usage: 'naru backup FILE|- [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir, words } = parseWords(context, 1, this.usage);
    const [name = ''] = words;
    const content = snapshotOf(await findCluster(dataDir));
    if (name === '-') {
      if (context.stdout.isTTY === true)
        throw new UsageError(
          'a backup is binary: redirect stdout to a file, and give `docker compose exec` the flag -T',
        );
      await pipeline(content, context.stdout, { end: false });
      return 0;
    }
    const file = resolve(context.cwd, name);
    context.print(`${file}: ${((await writeBackup(file, content)) / 2 ** 20).toFixed(1)} MiB`);
    return 0;
  },
};

/** A member's flag, as it is started with. */
const flagOf = ({ args }: ProcessSpec, name: string): string =>
  args.find((each) => each.startsWith(`--${name}=`))?.slice(name.length + 3) ?? '';

/** Writes the data of each member, as one of a new cluster, into an empty directory. @throws RefusedError */
export async function restoreMembers(
  file: string,
  { processes }: Topology,
  directoryOf: (member: ProcessSpec) => string,
  context: CommandContext,
): Promise<void> {
  const [program, ...first] = (await componentCommand(context.print))('kv-raft');
  const shared = [
    `--initial-cluster-token=restored-${Date.now()}`,
    `--bump-revision=${BUMP_REVISION}`,
    '--mark-compacted',
  ];
  for (const member of processes.filter(({ role }) => role === 'kv')) {
    const own = ['name', 'initial-cluster', 'initial-advertise-peer-urls'].map(
      (name) => `--${name}=${flagOf(member, name)}`,
    );
    const args = [...first, 'restore', file, `--data-dir=${directoryOf(member)}`, ...own, ...shared];
    await run(program, args, { env: componentEnvironment(context.env) }).catch(
      (error: Error & { readonly stderr?: string }) => {
        throw new RefusedError(`nothing is changed: ${error.stderr?.trim() ?? error.message}`);
      },
    );
  }
}

export const restoreCommand: Command = {
  summary: 'make the store of a stopped cluster what it was when a backup was written',
  usage: 'naru restore FILE [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir, words } = parseWords(context, 1, this.usage);
    const file = resolve(context.cwd, words[0] ?? '');
    await refuseCompose(dataDir, 'run `docker compose down`, then `docker compose run --rm -T restore < FILE`');
    const topology = await findCluster(dataDir);
    if (!existsSync(file)) throw new UsageError(`there is no ${file}`);
    if (await new ControlClient(dataDir).isRunning()) throw new RefusedError('the cluster runs: `naru down` stops it');
    const directoryOf = (member: ProcessSpec): string => flagOf(member, 'data-dir');
    const folders = topology.processes.filter(({ role }) => role === 'kv').map(directoryOf);
    for (const folder of folders)
      if (existsSync(folder)) {
        await rm(`${folder}.${KEPT}`, { recursive: true, force: true });
        await rename(folder, `${folder}.${KEPT}`);
      }
    try {
      await restoreMembers(file, topology, directoryOf, context);
    } catch (error) {
      for (const folder of folders) {
        await rm(folder, { recursive: true, force: true });
        if (existsSync(`${folder}.${KEPT}`)) await rename(`${folder}.${KEPT}`, folder);
      }
      throw error;
    }
    context.print(`restored; what was there is in ${join(dataDir, `kv-*.${KEPT}`)}. \`naru up\` starts the cluster.`);
    return 0;
  },
};
