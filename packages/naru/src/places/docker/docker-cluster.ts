/** A cluster's container and volume in the user's Docker engine, and the ways to run naru in them. */
import { createReadStream } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { writeDurably } from '@naru/component';
import { BULK_TIMEOUT_MS, guardScript } from '@naru/node';
import { NotRunningError, RefusedError } from '../../base/errors.ts';
import { LAUNCHER_VARIABLE, type LauncherSettings } from '../../base/launcher-settings.ts';
import { onEachSignal } from '../../base/stop-signals.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { DockerCli, type DockerProcess } from '../../host/docker-cli.ts';
import { addressesOf } from '../../host/host-addresses.ts';
import { hideFromGit } from '../../state/data-dir.ts';
import { exampleFileFrom } from '../../supervisor/services/dashboard/host-dashboard.ts';
import { credentialFiles, type ClusterRecord, type LaunchOptions } from './cluster-record.ts';
import { INNER_DATA_DIR, VOLUME_DIR } from './container-spec.ts';
import { ensureImage } from './image.ts';

export interface ContainerInfo {
  readonly State: { readonly Running: boolean; readonly ExitCode: number };
  readonly Config: { readonly Image: string };
}

/**
 * `docker exec` does not pass on signals, and its process outlives the client. This script runs its arguments, and sends them
 * SIGTERM for each line of input and at the end of the input.
 */
const SIGNALS_FROM_INPUT = `exec 3<&0 </dev/null; ${guardScript('terminate')}`;

/** The command line of naru in the container. */
export const innerCommand = (args: readonly string[]): readonly string[] => [
  'naru',
  ...args,
  `--data-dir=${INNER_DATA_DIR}`,
];

export class DockerCluster {
  readonly docker: DockerCli;
  readonly dataDir: string;
  readonly record: ClusterRecord;
  readonly #context: CommandContext;

  constructor(record: ClusterRecord, context: CommandContext) {
    this.docker = new DockerCli(context.env);
    this.dataDir = context.dataDir;
    this.record = record;
    this.#context = context;
  }

  /** The name of the container, the volume and the network. */
  get name(): string {
    return this.record.name;
  }

  async container(): Promise<ContainerInfo | undefined> {
    return await this.docker.inspect<ContainerInfo>('container', this.name);
  }

  async isRunning(): Promise<boolean> {
    return (await this.container())?.State.Running === true;
  }

  /** @throws NotRunningError */
  async requireRunning(): Promise<void> {
    if (!(await this.isRunning())) throw new NotRunningError(`no cluster is running in ${this.dataDir}`);
  }

  /** Docker would create a missing volume, and so an empty cluster. @throws RefusedError if the volume does not exist */
  async requireVolume(): Promise<void> {
    if ((await this.docker.inspect('volume', this.name)) === undefined)
      throw new RefusedError(
        `the Docker engine has no volume ${this.name}, which holds the cluster of ${this.dataDir}; ` +
          "select the cluster's engine with `docker context use` or DOCKER_HOST. If the volume is gone, choose another --data-dir",
      );
  }

  /** The flags of `docker create` and `docker run` that every container with the cluster's volume needs. */
  volumeFlags(options: LaunchOptions | undefined): readonly string[] {
    const [before = '', after = ''] = commandLine('\0', this.#context).split('\0');
    const settings: LauncherSettings = {
      nodePorts: options?.nodePorts ?? '',
      hosts: [hostname(), ...addressesOf(options?.listen)],
      commandLine: [before, after],
      exampleFile: exampleFileFrom(this.#context.cwd),
    };
    return [
      '--init',
      '--pull=never',
      `--volume=${this.name}:${VOLUME_DIR}`,
      `--env=${LAUNCHER_VARIABLE}=${JSON.stringify(settings)}`,
    ];
  }

  /**
   * Runs a command in the running container, or else in a temporary one with the volume. Without `input`, a file or a stream, it gets the launcher's
   * signals.
   */
  async start(command: readonly string[], input?: string | Readable): Promise<DockerProcess> {
    const where = await this.#runArgs();
    if (input !== undefined)
      return this.docker.start([...where, ...command], {
        input: typeof input === 'string' ? createReadStream(input) : input,
      });
    const args = [...where, 'sh', '-c', SIGNALS_FROM_INPUT, 'sh', ...command];
    const started = this.docker.start(args, { input: 'open', ignoresCtrlC: true });
    onEachSignal(this.#context, () => started.child.stdin.write('\n'));
    return started;
  }

  /** Like `start`. @returns the command's stdout @throws RefusedError if it fails */
  async output(command: readonly string[]): Promise<string> {
    return await this.docker.output([...(await this.#runArgs()), ...command], { timeoutMs: BULK_TIMEOUT_MS });
  }

  /** Copies the credentials, which the cluster renews, from the running container to the data directory. */
  async copyCredentials(): Promise<void> {
    await hideFromGit(this.dataDir);
    for (const file of credentialFiles) {
      const text = await this.docker.output(['exec', this.name, 'cat', `${INNER_DATA_DIR}/${file}`]);
      await writeDurably(join(this.dataDir, file), text, { mode: 0o600, createDirectory: false });
    }
  }

  async #runArgs(): Promise<readonly string[]> {
    if (await this.isRunning()) return ['exec', '--interactive', this.name];
    await this.requireVolume();
    const image = await ensureImage(this.docker, this.#context.remark);
    // Without a log driver, a backup is not also written to the engine's logs.
    const flags = ['--rm', '--interactive', '--network=none', '--log-driver=none'];
    return ['run', ...flags, ...this.volumeFlags(this.record.options), image];
  }
}
