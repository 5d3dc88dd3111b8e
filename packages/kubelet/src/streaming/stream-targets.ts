import { existsSync } from 'node:fs';
import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { readLog } from '../log/log-reader.ts';
import type { LogStream } from '../log/cri-log.ts';
import { newestContainer, readySandbox } from '../plan/runtime-pod.ts';
import { readRuntimePod } from '../read-runtime-pod.ts';
import type { Attachment, ExecOptions, ExecProcess, RuntimeService } from '../runtime-service.ts';
import { portsAt, type PortForwardTarget } from './port-forward.ts';

/** The polling interval while waiting for a container's log file to be created. */
const LOG_WAIT_MS = 100;

/** An HTTP error that is sent instead of upgrading a streaming request. */
export class StreamRefusal extends Error {
  override readonly name = 'StreamRefusal';
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

interface ContainerTarget {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
}

interface PodPorts extends Pick<PortForwardTarget, 'connect'> {
  /** Connects to the runtime's own SPDY server for these ports, if it has one. Rejects with a RuntimeError. */
  readonly openSession: (() => Promise<Duplex>) | undefined;
}

interface StreamTargetsOptions {
  readonly runtime: RuntimeService;
  readonly find: (namespace: string, name: string) => { readonly uid: string } | undefined;
}

/** Resolves the targets of exec, attach and port-forward requests, and connects to them through the runtime. */
export class StreamTargets {
  readonly #options: StreamTargetsOptions;

  constructor(options: StreamTargetsOptions) {
    this.#options = options;
  }

  /** Returns the id of a running container. Rejects with a StreamRefusal. */
  async container(target: ContainerTarget): Promise<string> {
    const { runtime } = this.#options;
    const uid = this.podUid(target.namespace, target.pod);
    const found = newestContainer(await readRuntimePod(runtime, uid, { sandboxes: [] }), target.container);
    if (found?.state !== 'CONTAINER_RUNNING')
      throw new StreamRefusal(
        500,
        `unable to upgrade connection: container not found (${JSON.stringify(target.container)})`,
      );
    return found.id;
  }

  /** Finds a running pod's ports. Rejects with a StreamRefusal. */
  async ports(namespace: string, pod: string): Promise<PodPorts> {
    const { runtime } = this.#options;
    const sandbox = readySandbox(await readRuntimePod(runtime, this.podUid(namespace, pod), { containers: [] }));
    if (sandbox === undefined) throw new StreamRefusal(500, `unable to upgrade connection: pod ${pod} is not running`);
    return {
      connect: runtime.portForward?.bind(runtime, sandbox.id) ?? portsAt(sandbox.ip),
      openSession: runtime.portForwardSession?.bind(runtime, sandbox.id),
    };
  }

  /** Rejects with a RuntimeError. */
  async exec(id: string, command: readonly string[], options: ExecOptions): Promise<ExecProcess> {
    return await this.#options.runtime.exec(id, command, options);
  }

  /** Attaches to a running container. Rejects with a RuntimeError. */
  async attach(id: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<Attachment> {
    const { runtime } = this.#options;
    return (
      (await runtime.attach?.(id, options)) ?? {
        stdin: undefined,
        output: (stream, signal) => this.#logged(id, stream, signal),
        resize: () => undefined,
      }
    );
  }

  /** Follows a container's log from now until it exits, for runtimes without attach. */
  async *#logged(id: string, stream: LogStream, signal: AbortSignal): AsyncGenerator<Buffer> {
    const { runtime } = this.#options;
    const isRunning = async (): Promise<boolean> => {
      const status = await runtime.containerStatus(id).catch(() => undefined);
      return status?.state === 'CONTAINER_RUNNING';
    };
    const { logPath } = await runtime.containerStatus(id);
    let isNew = false;
    while (!existsSync(logPath)) {
      isNew = true;
      if (signal.aborted || !(await isRunning())) return;
      await delay(LOG_WAIT_MS);
    }
    const tail = isNew ? {} : { tailLines: 0 };
    yield* readLog(logPath, { follow: true, timestamps: false, ...tail, isRunning, signal, stream });
  }

  /** @throws StreamRefusal */
  protected podUid(namespace: string, name: string): string {
    const found = this.#options.find(namespace, name);
    if (found === undefined) throw new StreamRefusal(404, 'unable to upgrade connection: pod does not exist');
    return found.uid;
  }
}
