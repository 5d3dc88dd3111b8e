import { messageOf } from '@naru/component/message-of';
import { until } from '@naru/component/poll';
import { ClusterError } from '@naru/testing-core';
import type { Callback, Invoke } from '@naru/testing-core/calls';
import type { OperatorControl, OperatorOrder, OperatorStatus } from '../../launcher.ts';
import { optionName, type Names } from '../../names.ts';
import type { PodProcess } from '../stand-in/pod-process.ts';
import type { StandIn } from '../stand-in/stand-in.ts';
import { isFailedStart, isWrite } from './fault.ts';
import { Injector, type Administrator, type ArmedFault } from './injector.ts';
import type { Listener, Proxy } from './proxy.ts';

/** How often an operator that gives up after a fault is started again, as its pod would be. */
const RESTARTS_MAX = 3;

export interface OperatorOptions {
  readonly context: Administrator & { readonly invoke: Invoke };
  readonly proxy: Proxy;
  /** Set if the operator has a `deployment`. */
  readonly standIn?: StandIn | undefined;
  readonly control: Callback<OperatorControl>;
  readonly timeoutMs: number;
  /** Whether a command that exits after a fault has crashed, unless its status is allowed or its start has failed. Otherwise it is started again. */
  readonly reportsCrashes?: true;
  readonly outputFile?: string;
  readonly names?: Names;
  /** Called when a fault happens. */
  readonly onFault?: (armed: ArmedFault) => void;
}

/** Runs the user's operator behind the proxy. Starts and stops take effect in the order in which they were asked for. */
export class Operator implements AsyncDisposable {
  readonly injector: Injector;
  readonly options: OperatorOptions;
  /** The end of a command's output, as of the last order. */
  output = '';
  hasCrashed = false;
  #listener: Listener | undefined;
  #process: PodProcess | undefined;
  #queue = Promise.resolve();
  #restarts = 0;
  /** The number of calls before the latest start. */
  #callsAtStart = 0;
  #isStopped = false;

  constructor(options: OperatorOptions) {
    this.options = options;
    this.injector = new Injector(options.context, options.proxy, (armed) => {
      this.#restarts = 0;
      if (armed.fault.type === 'restart') this.restart();
      options.onFault?.(armed);
    });
  }

  /** Cuts the operator off at once, if it runs. `ready` waits for the new one. */
  restart(): void {
    const closed = this.#listener?.close();
    this.#queue = this.#queue.then(async () => {
      await closed;
      // The listener is another one if a restart was already queued.
      await this.#listener?.close();
      await this.#stop();
      for (const { stale } of this.injector.faults) if (stale !== undefined) stale.isDue = true;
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

  async #stop(): Promise<void> {
    try {
      await this.#order({ type: 'stop' });
    } finally {
      await this.#process?.stopped();
    }
  }

  async #start(): Promise<void> {
    const { proxy, standIn, timeoutMs, outputFile } = this.options;
    this.#callsAtStart = this.injector.calls.length;
    let hasRequested = false;
    const listener = await proxy.listen(async (exchange) => {
      hasRequested = true;
      await this.injector.handle(exchange);
    }, standIn?.namespace);
    this.#listener = listener;
    const isRestart = this.#process !== undefined;
    const writtenLeases = (): ReadonlySet<string> =>
      new Set(this.injector.calls.flatMap((call) => (call.kind === 'Lease' && isWrite(call) ? call.name : [])));
    this.#process = await standIn?.prepare({
      proxy,
      listener,
      isRestart,
      hasRequested: () => hasRequested,
      writtenLeases,
    });
    try {
      const { kubeconfig, server, closed } = listener;
      // A start that has been cut off may never finish.
      await this.#order({ type: 'start', kubeconfig, server, outputFile, standIn: this.#process?.launch }, closed);
    } catch (error) {
      // If a fault has cut it off, the next start is already queued.
      if (!listener.isClosed)
        this.#retry(`the operator did not start: ${messageOf(error)}`, this.#isAfterFault(), error);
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
      (pod.isLate && this.injector.faults.some(({ isHolding }) => isHolding)) ||
      (await this.#order({ type: 'status' })).exit !== undefined;
    const { timeoutMs } = this.options;
    if (!(await until(isOver, timeoutMs)))
      throw new ClusterError(this.#withOutput(`the operator's pod is not Ready after ${timeoutMs} ms: ${pod.problem}`));
  }

  #isAfterFault(): boolean {
    return this.injector.faults.some(({ hasHappened }) => hasHappened) || this.#isFailedStart();
  }

  #isFailedStart(): boolean {
    return isFailedStart(this.injector.calls.slice(this.#callsAtStart));
  }

  #exited(exit: string, { isAllowed, isAbnormal }: OperatorStatus): void {
    const isAfterFault = this.#isAfterFault();
    const isOrdinary = isAllowed || (!isAbnormal && this.#isFailedStart());
    this.hasCrashed = !isOrdinary && isAfterFault && this.options.reportsCrashes === true;
    if (this.hasCrashed)
      throw new ClusterError(
        `the operator crashed: ${exit}; if that is on purpose, set ${optionName('allowedExitCodes', this.options.names)}`,
      );
    this.#retry(exit, isAllowed || isAfterFault);
  }

  #retry(message: string, isExpected: boolean, cause?: unknown): void {
    if (!isExpected || ++this.#restarts > RESTARTS_MAX) throw new ClusterError(this.#withOutput(message), { cause });
    this.restart();
  }

  #withOutput(message: string): string {
    const warnings = this.options.standIn?.warnings.map((each) => `warning: ${each}`) ?? [];
    return [message, this.output.trimEnd(), ...warnings].filter((each) => each !== '').join('\n');
  }

  async #order(order: OperatorOrder, canceled?: Promise<unknown>): Promise<OperatorStatus> {
    const { context, control, timeoutMs } = this.options;
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => late.reject(new ClusterError(`the operator's ${order.type} took more than ${timeoutMs} ms`)),
      timeoutMs,
    );
    void canceled?.then(late.reject);
    const status = await Promise.race([context.invoke(control, order), late.promise]).finally(() =>
      clearTimeout(timer),
    );
    this.output = status.output;
    return status;
  }
}
