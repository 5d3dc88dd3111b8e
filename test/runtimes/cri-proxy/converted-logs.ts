import { randomUUID } from 'node:crypto';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, statSync, symlinkSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Forward } from './cri-proxy.ts';

const COPY_MS = 100;

export interface CreateRequest {
  readonly sandboxConfig: { readonly logDirectory: string };
  readonly config: { readonly logPath: string; readonly command: readonly string[] };
}

export interface ContainerStatus {
  readonly id: string;
  readonly imageRef: string;
  readonly startedAt: number;
  readonly finishedAt: number;
}

interface LogFormat {
  /** Converts an entry of containerd's to a line, without the line feed. */
  readonly line: (entry: { time: string; stream: string; tag: string; text: string }) => string;
  /** Whether the kubelet's path is only a symbolic link to a file of the runtime. */
  readonly isLink: boolean;
}

interface Log {
  /** The file that containerd writes, and the path that the kubelet asked for. */
  readonly source: string;
  readonly path: string;
  file: number;
  offset: number;
}

/** Has containerd log into `dir`, and copies the entries to the kubelet's paths in another runtime's format. */
export class ConvertedLogs implements Disposable {
  readonly #forward: Forward;
  readonly #dir: string;
  readonly #format: LogFormat;
  readonly #logs = new Map<string, Log>();
  readonly #timer = setInterval(() => this.#copy(), COPY_MS);

  constructor(forward: Forward, dir: string, format: LogFormat) {
    this.#forward = forward;
    this.#dir = dir;
    this.#format = format;
    mkdirSync(dir, { recursive: true });
  }

  async createContainer(request: CreateRequest): Promise<object> {
    const { config, sandboxConfig } = request;
    const name = randomUUID();
    const { containerId } = await this.#forward<{ containerId: string }>('CreateContainer', {
      ...request,
      sandboxConfig: { ...sandboxConfig, logDirectory: this.#dir },
      config: { ...config, logPath: name },
    });
    const [source, path] = [join(this.#dir, name), join(sandboxConfig.logDirectory, config.logPath)];
    const target = this.#format.isLink ? `${source}-json.log` : path;
    this.#logs.set(containerId, { source, path, file: openSync(target, 'a'), offset: 0 });
    if (this.#format.isLink) symlinkSync(target, path);
    return { containerId };
  }

  async containerStatus(request: object): Promise<ContainerStatus & { readonly logPath: string }> {
    const { status } = await this.#forward<{ status: ContainerStatus }>('ContainerStatus', request);
    // The log of an exited container must be complete.
    this.#copy();
    return { ...status, logPath: this.#logs.get(status.id)?.path ?? '' };
  }

  reopen(containerId: string): void {
    const log = this.#logs.get(containerId);
    if (log === undefined) throw new Error(`could not find container ${containerId}`);
    closeSync(log.file);
    log.file = openSync(log.path, 'a');
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    for (const { file } of this.#logs.values()) closeSync(file);
    this.#logs.clear();
  }

  #copy(): void {
    for (const log of this.#logs.values()) {
      if (!existsSync(log.source) || statSync(log.source).size === log.offset) continue;
      const unread = readFileSync(log.source).subarray(log.offset);
      const complete = unread.subarray(0, unread.lastIndexOf('\n') + 1);
      log.offset += complete.length;
      const lines = [...complete.toString().matchAll(/(\S+) (\S+) ([FP]) ([^\n]*)\n/gu)].map(
        ([, time = '', stream = '', tag = '', text = '']) => `${this.#format.line({ time, stream, tag, text })}\n`,
      );
      writeSync(log.file, lines.join(''));
    }
  }
}
