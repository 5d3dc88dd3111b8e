/**
 * A cluster in Docker. Most commands are passed on to naru in the container, which may be of another release. This backend must
 * work on macOS and Windows, so it uses only the `docker` command and portable file operations.
 */
import { addAbortListener } from 'node:events';
import { existsSync } from 'node:fs';
import { UsageError } from '@naru/component';
import { formatFlags } from '../../base/command-line.ts';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { eachLine, type DockerProcess } from '../../host/docker-cli.ts';
import { imageSource } from '../../host/images/image-source.ts';
import { onlyRanges } from '../../spec/address-ranges.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { SUPERVISOR_LOG } from '../../state/log-files.ts';
import { printSize, requireBackupFile, writeWhole } from '../../store/take-backup.ts';
import { unsupported, type Backend } from '../backend.ts';
import { changeKubeconfig } from '../operations/merge-kubeconfig.ts';
import { findOriginal, hasRecord, newRecord, readRecord, saveRecord } from './cluster-record.ts';
import { defaultNodePorts, INNER_DATA_DIR } from './container-spec.ts';
import { DockerCluster, innerCommand } from './docker-cluster.ts';
import { launch } from './launch.ts';
import { reset } from './reset.ts';

const SNAPSHOT_FILE = '/tmp/snapshot';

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

/** The user's command for naru in the container, optionally with other positional arguments. */
const inner = ({ line }: CommandContext, words = line.words): readonly string[] =>
  innerCommand([line.name, ...words, ...formatFlags(line.flags, ['data-dir'])]);

async function down(cluster: DockerCluster, context: CommandContext): Promise<void> {
  const { docker, name } = cluster;
  await cluster.requireRunning();
  await docker.output(['update', '--restart=no', name]);
  // The container exits with its supervisor and takes this process along, so only its progress lines count.
  const { child, exited } = await cluster.start(inner(context));
  eachLine(child.stdout, (line) => line === 'stopped' || context.print(line));
  eachLine(child.stderr, (line) => line.startsWith('naru: no cluster') || context.remark(line));
  await exited;
  // The supervisor may have been too early in its start to get the request.
  await docker.output(['stop', name]);
  context.print('stopped');
}

/** Fails at its end if the snapshot is incomplete. */
async function* snapshotOf(cluster: DockerCluster, context: CommandContext): AsyncGenerator<Buffer> {
  const { child, exited } = await cluster.start(inner(context, ['-']));
  eachLine(child.stderr, context.remark);
  yield* child.stdout as AsyncIterable<Buffer>;
  const result = await exited;
  if (result !== 0) throw new (result === 2 ? UsageError : RefusedError)('no backup was written');
}

/** Gives the record of a cluster that was reset the ports and ranges that a full backup has restored. */
async function adoptOptions(cluster: DockerCluster): Promise<void> {
  const text = await cluster.output(['sh', '-c', '[ ! -e "$0" ] || cat "$0"', `${INNER_DATA_DIR}/${files.cluster}`]);
  if (text === '') return;
  const saved = JSON.parse(text) as ClusterOptions;
  const { portBase, egress = false } = saved;
  const options = { ...onlyRanges(saved), portBase, nodePorts: defaultNodePorts(portBase), egress };
  await saveRecord(cluster.dataDir, { ...cluster.record, options });
}

async function restoreHostFile(cluster: DockerCluster, file: string, context: CommandContext): Promise<number> {
  const command = ['sh', '-c', `cat > ${SNAPSHOT_FILE} && exec "$@"`, 'sh', ...inner(context, [SNAPSHOT_FILE])];
  const started = await cluster.start(command, file);
  return await relay(started, context, (line) => line.replaceAll(SNAPSHOT_FILE, () => file)).catch((cause: Error) => {
    throw new RefusedError(`failed to read ${file}: ${cause.message}`, { cause });
  });
}

async function restore(cluster: DockerCluster, file: string, context: CommandContext): Promise<number> {
  // Scheduled backups are in the volume, and messages name them by their path there.
  const isInVolume = context.line.words[0]?.startsWith(`${INNER_DATA_DIR}/`) === true && !existsSync(file);
  if (!isInVolume) requireBackupFile(file);
  if (await cluster.isRunning()) throw new RefusedError('the cluster is running; stop it with `naru down` first');
  const result = isInVolume
    ? await relay(await cluster.start(inner(context)), context)
    : await restoreHostFile(cluster, file, context);
  if (result === 0 && cluster.record.options === undefined) await adoptOptions(cluster);
  return result;
}

async function load(cluster: DockerCluster, images: readonly string[], context: CommandContext): Promise<number> {
  await cluster.requireRunning();
  for (const word of images) {
    const failed = `failed to load ${word === '-' ? 'stdin' : word}`;
    try {
      const started = await cluster.start(inner(context, ['-']), await imageSource(word, context));
      const result = await relay(started, context, (each) => each.replace('failed to load stdin', () => failed));
      if (result !== 0) return result;
    } catch (cause) {
      throw new RefusedError(`${failed}: ${(cause as Error).message}`, { cause });
    }
  }
  return 0;
}

/** @throws RefusedError if the data directory is a copy, which only `naru reset` accepts */
export async function dockerBackend(context: CommandContext): Promise<Backend> {
  const { dataDir, signal } = context;
  const record = hasRecord(dataDir) ? await readRecord(dataDir) : newRecord(dataDir);
  const original = await findOriginal(dataDir, record);
  if (original !== undefined && context.line.name !== 'reset')
    throw new RefusedError(
      `${dataDir} is a copy of ${original}, and has none of the cluster's data; use that directory, and its backups for a copy of the data`,
    );
  const cluster = new DockerCluster(record, context);
  const because = (reason: string) => unsupported(`the cluster in ${dataDir} runs in Docker: ${reason}`);
  const unit = because('it needs no unit, because the Docker engine restarts a cluster that was started with --detach');
  const noRepository = because('it has no backup repository');
  /** In a temporary container if the cluster is stopped. */
  const run = async (): Promise<number> => await relay(await cluster.start(inner(context)), context);
  const passOn = async (): Promise<number> => await cluster.requireRunning().then(run);
  return {
    up: async (request) => await (request.startsAtBoot === true ? unit() : launch(cluster, request, context)),
    down: async () => await down(cluster, context),
    reset: async (request) => await reset(cluster, { ...request, original }, context),
    kubeconfig: async (request) => await changeKubeconfig(request, context),
    status: async () => (await passOn()) || (await cluster.copyCredentials()),
    async logs(name, { follows }) {
      if (name !== SUPERVISOR_LOG) return await run();
      const started = cluster.docker.start(['logs', `--follow=${follows}`, cluster.name]);
      addAbortListener(signal, () => started.child.kill());
      const result = await relay(started, context);
      return signal.aborted ? 0 : result;
    },
    async backup({ file }) {
      if (file === undefined) return await run();
      await writeWhole(file, snapshotOf(cluster, context));
      return await printSize(file, context);
    },
    async restore({ source, startsAtBoot }) {
      if (startsAtBoot === true) return await unit();
      return await (typeof source === 'string' ? restore(cluster, source, context) : noRepository());
    },
    listBackups: noRepository,
    restoreClaim: noRepository,
    load: async (images) => await load(cluster, images, context),
    watch: passOn,
    dashboard: passOn,
    leader: passOn,
    member: passOn,
    rotateBackups: passOn,
    listImages: passOn,
    removeImages: passOn,
    listTokens: passOn,
    deleteToken: passOn,
    control: passOn,
    createToken: because('other hosts cannot join it'),
    upgrade: because(
      'its image contains naru, so run `naru down` and then `naru up` to upgrade it, which restarts the pods',
    ),
    join: because('choose another --data-dir for the node'),
    unit,
    pki: because('it issues its own certificates'),
  };
}
