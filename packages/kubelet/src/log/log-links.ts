import { existsSync, mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { isWithin } from '@naru/node';
import { RuntimeError } from '../errors.ts';
import { labels, type ContainerEvent, type ContainerStatus, type RuntimeService } from '../runtime-service.ts';
import { FILE_NAME_LENGTH_MAX, standardLogDirectories, type LogDirectories } from './log-path.ts';

/** The period of upstream's container garbage collection, which removes dead links. */
const RESYNC_MS = 60_000;
const SUFFIX = '.log';

interface LogLinksOptions {
  readonly runtime: Pick<RuntimeService, 'onContainerEvent' | 'containerStatus' | 'listContainers'>;
  readonly directories: LogDirectories;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Upstream's name, from which log collectors parse the pod, namespace and container. */
function linkName({ id, labels: of, metadata }: ContainerStatus): string {
  const name = `${of[labels.podName]}_${of[labels.podNamespace]}_${metadata.name}-${id}`;
  return `${name.slice(0, FILE_NAME_LENGTH_MAX - SUFFIX.length)}${SUFFIX}`;
}

/** Maintains /var/log/containers: one symbolic link to the log of each container that has started. */
export class LogLinks {
  readonly #options: LogLinksOptions;
  /** The pod log directory as the links' readers see it. */
  readonly #targetDirectory: string;
  /** Link names by container ID. */
  readonly #names = new Map<string, string>();
  #queue: Promise<void> = Promise.resolve();

  constructor(options: LogLinksOptions) {
    this.#options = options;
    const { pods, isRedirected } = options.directories;
    this.#targetDirectory = isRedirected ? standardLogDirectories.pods : pods;
  }

  start(): void {
    const { runtime, directories, clock, signal } = this.#options;
    for (const each of [directories.pods, directories.links]) mkdirSync(each, { recursive: true });
    const unsubscribe = runtime.onContainerEvent((event) => this.#enqueue(async () => await this.#follow(event)));
    signal.addEventListener('abort', unsubscribe);
    const resync = (): void => {
      this.#enqueue(async () => await this.#resync());
      clock.after(RESYNC_MS, resync);
    };
    resync();
  }

  /** Runs one task at a time, so that a resync does not remove the link of a container that started during its listing. */
  #enqueue(task: () => Promise<void>): void {
    const { logger, signal } = this.#options;
    this.#queue = this.#queue
      .then(async () => (signal.aborted ? undefined : await task()))
      .catch((error: unknown) => {
        // The container is gone or the runtime is down. The next resync catches up.
        const level = error instanceof RuntimeError ? 'debug' : 'warn';
        logger[level]({ err: messageOf(error) }, 'failed to update the container log links');
      });
  }

  async #follow({ containerId, type }: ContainerEvent): Promise<void> {
    const { runtime, directories } = this.#options;
    const name = this.#names.get(containerId);
    if (type === 'CONTAINER_DELETED_EVENT') {
      if (name !== undefined) rmSync(join(directories.links, name), { force: true });
      this.#names.delete(containerId);
    } else if (type !== 'CONTAINER_CREATED_EVENT' && name === undefined)
      this.#link(await runtime.containerStatus(containerId));
  }

  async #resync(): Promise<void> {
    const { runtime, directories } = this.#options;
    const containers = await runtime.listContainers();
    const wanted = new Set(containers.map(linkName));
    for (const entry of readdirSync(directories.links, { withFileTypes: true })) {
      const path = join(directories.links, entry.name);
      if (entry.isSymbolicLink() && !wanted.has(entry.name) && isWithin(readlinkSync(path), this.#targetDirectory))
        rmSync(path, { force: true });
    }
    this.#names.clear();
    for (const each of containers) this.#link(each);
  }

  #link(container: ContainerStatus): void {
    const { pods, links } = this.#options.directories;
    const { id, logPath } = container;
    if (!isWithin(logPath, pods) || !existsSync(logPath)) return;
    const name = linkName(container);
    try {
      symlinkSync(join(this.#targetDirectory, relative(pods, logPath)), join(links, name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    this.#names.set(id, name);
  }
}
