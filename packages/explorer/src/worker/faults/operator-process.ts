import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component/message-of';
import { until } from '@naru/component/poll';
import { ClusterError } from '@naru/testing-core';
import type { Callback, Invoke } from '@naru/testing-core/calls';
import type { OperatorControl, OperatorOrder, OperatorStatus } from '../../launcher.ts';
import { optionName, type Names } from '../../names.ts';
import type { PodProcess } from '../stand-in/pod-process.ts';
import type { StandIn } from '../stand-in/stand-in.ts';
import { isFailedStart, isWrite, prefixOf, type Call, type Source } from './fault.ts';
import type { Injector } from './injector.ts';
import type { Listener, Proxy } from './proxy.ts';

/** How often an operator that gives up after a fault is started again, as its pod would be. */
const RESTARTS_MAX = 3;
/** How long a process that has given up at its first start waits for the other Deployments, on which it may depend. */
const BACKOFF_MS = 1000;

/** One of the operator's commands, or its function, with what all of its starts share. */
export interface Program extends Pick<Source, 'deployment'> {
  readonly index: number;
  readonly proxy: Proxy;
  /** Set if it stands in for a Deployment. */
  readonly standIn: StandIn | undefined;
}

export interface ProcessOptions {
  readonly context: { readonly invoke: Invoke };
  readonly control: Callback<OperatorControl>;
  readonly timeoutMs: number;
  /** Whether a command that exits after a fault has crashed, unless its status is allowed or its start has failed. Otherwise it is started again. */
  readonly reportsCrashes?: true;
  readonly outputFile?: string;
  readonly names?: Names;
}

interface Retry {
  readonly isExpected: boolean;
  readonly delayMs?: number;
  readonly cause?: unknown;
}

/** Runs one program behind its proxy. Starts and stops take effect in the order in which they were asked for. */
export class OperatorProcess implements AsyncDisposable {
  readonly program: Program;
  hasCrashed = false;
  requestedStarts = 0;
  /** How often it has given up since the latest fault. */
  retries = 0;
  readonly #injector: Injector;
  readonly #options: ProcessOptions;
  /** The end of a command's output, as of the last order. */
  #output = '';
  #listener: Listener | undefined;
  #process: PodProcess | undefined;
  #queue = Promise.resolve();
  #starts = 0;
  #isStopped = false;

  constructor(program: Program, injector: Injector, options: ProcessOptions) {
    this.program = program;
    this.#injector = injector;
    this.#options = options;
  }

  /** Cuts the operator off at once, if it runs. `ready` waits for the new one. */
  restart(delayMs = 0): void {
    this.requestedStarts++;
    const closed = this.#listener?.close();
    this.#queue = this.#queue.then(async () => {
      await closed;
      // The listener is another one if a restart was already queued.
      await this.#listener?.close();
      await this.#stop();
      if (delayMs > 0) await delay(delayMs);
      for (const each of this.#injector.faults)
        if (each.stale !== undefined && each.affects(this.program)) each.stale.isDue = true;
      if (!this.#isStopped) await this.#start();
    });
    // `ready` reports it.
    this.#queue.catch(() => undefined);
  }

  /**
   * Resolves when the operator runs and has made a request or its pod is Ready, and its thread has handled what it was sent.
   * @throws ClusterError if it cannot start, or has crashed
   */
  async ready(): Promise<void> {
    for (let queue: Promise<void> | undefined; queue !== this.#queue;) {
      await (queue = this.#queue);
      await this.#untilPodReady();
      const { exit, ...status } = await this.#order({ type: 'status' });
      if (exit !== undefined && queue === this.#queue) this.#exited(exit, status);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#queue.catch(() => undefined);
    try {
      await this.#stop();
    } finally {
      await this.#listener?.close();
    }
  }

  get #calls(): readonly Call[] {
    return this.#injector.calls.filter(({ deployment }) => deployment === this.program.deployment);
  }

  async #stop(): Promise<void> {
    try {
      await this.#order({ type: 'stop' });
    } finally {
      await this.#process?.stopped();
    }
  }

  async #start(): Promise<void> {
    const { timeoutMs, outputFile } = this.#options;
    const { proxy, standIn, deployment } = this.program;
    const source = { deployment, restarts: this.#starts++ };
    let hasRequested = false;
    const listener = await proxy.listen(async (exchange) => {
      hasRequested = true;
      await this.#injector.handle(exchange, source);
    }, standIn?.namespace);
    this.#listener = listener;
    const isRestart = this.#process !== undefined;
    const writtenLeases = (): ReadonlySet<string> =>
      new Set(this.#calls.flatMap((call) => (call.kind === 'Lease' && isWrite(call) ? call.name : [])));
    this.#process = await standIn?.prepare({
      proxy,
      listener,
      isRestart,
      hasRequested: () => hasRequested,
      writtenLeases,
    });
    try {
      const { kubeconfig, server, closed } = listener;
      const output = { outputFile, outputPrefix: prefixOf(deployment) };
      // A start that has been cut off may never finish.
      await this.#order({ type: 'start', kubeconfig, server, ...output, standIn: this.#process?.launch }, closed);
    } catch (error) {
      // If a fault has cut it off, the next start is already queued.
      if (!listener.isClosed)
        this.#retry(`the operator did not start: ${messageOf(error)}`, {
          isExpected: this.#isAfterFault(),
          cause: error,
        });
      return;
    }
    if (this.#process !== undefined) return this.#process.launched();
    const hasBegun = async (): Promise<boolean> =>
      hasRequested || (await this.#order({ type: 'status' })).exit !== undefined;
    if (!(await until(hasBegun, timeoutMs)))
      throw new ClusterError(
        this.#withOutput(
          `the operator made no request within ${timeoutMs} ms; it must use the kubeconfig that it is given`,
        ),
      );
  }

  /** It is not part of the start, because a fault may hold back an event that the readiness probe depends on. */
  async #untilPodReady(): Promise<void> {
    const [pod, listener] = [this.#process, this.#listener];
    if (pod === undefined) return;
    const isOver = async (): Promise<boolean> =>
      pod.hasStarted ||
      listener?.isClosed === true ||
      (pod.isLate && this.#injector.faults.some(({ isHolding }) => isHolding)) ||
      (await this.#order({ type: 'status' })).exit !== undefined;
    const { timeoutMs } = this.#options;
    if (!(await until(isOver, timeoutMs)))
      throw new ClusterError(this.#withOutput(`the operator's pod is not Ready after ${timeoutMs} ms: ${pod.problem}`));
  }

  #isAfterFault(): boolean {
    return this.#injector.faults.some(({ hasHappened }) => hasHappened) || this.#isFailedStart();
  }

  #isFailedStart(): boolean {
    return isFailedStart(this.#calls.filter(({ restarts }) => restarts === this.#starts - 1));
  }

  #exited(exit: string, { isAllowed, isAbnormal }: OperatorStatus): void {
    const isAfterFault = this.#isAfterFault();
    const isOrdinary = isAllowed || (!isAbnormal && this.#isFailedStart());
    this.hasCrashed = !isOrdinary && isAfterFault && this.#options.reportsCrashes === true;
    if (this.hasCrashed)
      throw new ClusterError(
        `${prefixOf(this.program.deployment)}the operator crashed: ${exit}; if that is on purpose, set ${optionName('allowedExitCodes', this.#options.names)}`,
      );
    const mayNeedAnother = this.program.deployment !== undefined && this.#injector.step === 0;
    this.#retry(exit, {
      isExpected: isAllowed || isAfterFault || mayNeedAnother,
      delayMs: mayNeedAnother ? BACKOFF_MS : 0,
    });
  }

  #retry(message: string, { isExpected, delayMs, cause }: Retry): void {
    if (!isExpected || ++this.retries > RESTARTS_MAX) throw new ClusterError(this.#withOutput(message), { cause });
    this.restart(delayMs);
  }

  #withOutput(message: string): string {
    const { standIn, deployment } = this.program;
    const warnings = standIn?.warnings.map((each) => `warning: ${each}`) ?? [];
    return [prefixOf(deployment) + message, this.#output.trimEnd(), ...warnings]
      .filter((each) => each !== '')
      .join('\n');
  }

  async #order(order: OperatorOrder, canceled?: Promise<unknown>): Promise<OperatorStatus> {
    const { context, control, timeoutMs } = this.#options;
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => late.reject(new ClusterError(`the operator's ${order.type} took more than ${timeoutMs} ms`)),
      timeoutMs,
    );
    void canceled?.then(late.reject);
    const status = await Promise.race([context.invoke(control, this.program.index, order), late.promise]).finally(() =>
      clearTimeout(timer),
    );
    this.#output = status.output;
    return status;
  }
}
