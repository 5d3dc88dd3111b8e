/** Runs the steps of one test. */
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component/message-of';
import { section } from '../explore/summary.ts';
import { runAssert } from './checks.ts';
import { runCommand } from './commands.ts';
import { bind, compute } from './compute.ts';
import { withBindings, type Context, type RunOptions } from './context.ts';
import type { Bindings, Block, DeleteCreated, Operation, Step, Test, TestObject } from './model.ts';
import { runDelete, runWrite } from './writes.ts';

const NAMESPACE_TIMEOUT_MS = 30_000;
/** Of the output of each operation that runs after a failure, the failure shows this many last lines. */
const HANDLER_LINES_MAX = 30;

export interface TestOptions extends RunOptions {
  readonly beginStep?: (step: Step) => void;
  /** Is called when a step has made its changes. It must wait for `asserted`, which rejects if the step's waits fail. */
  readonly endStep: (step: Step, asserted: Promise<void>) => Promise<void>;
}

async function sleep(ms: number, { sleep: shorter, signal }: Context): Promise<void> {
  if (ms === 0) return;
  await (shorter?.(ms) ?? delay(ms, undefined, { signal })).catch((error: unknown) => {
    signal.throwIfAborted();
    throw error;
  });
}

/** A block's outputs and created objects, and the operations that it has begun. */
class BlockRun {
  readonly block: Block;
  #context: Context;
  readonly #created: TestObject[] = [];
  readonly #begun = new Set<Operation>();

  constructor(block: Block, context: Context) {
    this.block = block;
    this.#context = context;
  }

  /** @throws Error that names the step */
  async runStep(step: Step | undefined, { beginStep, endStep }: TestOptions): Promise<void> {
    if (step === undefined) return;
    beginStep?.(step);
    const runAll = async (operations: readonly Operation[]): Promise<void> => {
      for (const operation of operations) await this.#run(operation, this.#context.log);
    };
    try {
      await runAll(step.changes);
      if (step.isContinued !== true) await endStep(step, runAll(step.waits));
    } catch (error) {
      throw new Error(`step ${step.name}: ${messageOf(error)}`, { cause: error });
    }
  }

  /**
   * Runs those of the operations that a failure has left out. Created objects stay, since the cluster is restored anyway, and a
   * failed operator may never release them.
   * @returns their output and errors
   */
  async runAfterFailure(name: string, operations: readonly Operation[] = []): Promise<string[]> {
    const report: string[][] = [];
    for (const operation of operations) {
      if (this.#context.signal.aborted || this.#begun.has(operation) || operation.type === 'delete-created') continue;
      const lines: string[] = [];
      const log = (line: string): void => {
        this.#context.log?.(line);
        if (lines.push(line) > HANDLER_LINES_MAX) lines.splice(0, 2, '…');
      };
      try {
        await this.#run(operation, log);
        if (operation.type === 'command') report.push(section(`${name}: ${operation.title} printed:`, lines, Infinity));
      } catch (error) {
        report.push([`${name}: ${messageOf(error)}`]);
      }
    }
    return report.flat();
  }

  async #run(operation: Operation, log: Context['log']): Promise<void> {
    this.#begun.add(operation);
    const context = await bind(operation.bindings, { ...this.#context, log });
    let outputs: Bindings = {};
    switch (operation.type) {
      case 'write':
        outputs = await runWrite(operation, context, (object) => {
          if (operation.isCleanedUp === true) this.#created.push(object);
        });
        break;
      case 'command':
        outputs = await runCommand(operation, context);
        break;
      case 'delete':
        await runDelete(operation, context);
        break;
      case 'delete-created':
        await this.#deleteCreated(operation, context);
        break;
      case 'assert':
        await runAssert(operation, context);
        break;
      case 'sleep':
        await sleep(operation.timeoutMs, context);
    }
    this.#context = withBindings(this.#context, outputs);
  }

  async #deleteCreated(operation: DeleteCreated, context: Context): Promise<void> {
    for (const object of this.#created.toReversed())
      // The test may have deleted its CRD.
      if ((await context.discovery.findKind(object.apiVersion, object.kind)) !== undefined)
        await runDelete({ ...operation, type: 'delete', source: 'cleanup', objects: () => [object] }, context);
  }
}

async function enterNamespace({ namespace, namespaceObject }: Test, options: RunOptions): Promise<Context> {
  const context = { ...options, namespace: namespace ?? options.namespace, bindings: {} };
  if (namespaceObject === undefined) return context;
  const object = await compute(namespaceObject, context);
  const source = "the test's namespace";
  await runWrite(
    { type: 'write', verb: 'apply', source, object: () => object, timeoutMs: NAMESPACE_TIMEOUT_MS },
    context,
  );
  return { ...context, namespace: object.metadata?.name ?? context.namespace };
}

const operationsOf = (step: Step | undefined): Operation[] =>
  step === undefined ? [] : [...step.changes, ...step.waits];

/** Background commands end with the test. @throws Error that names the step */
export async function runTest(test: Test, options: TestOptions): Promise<void> {
  const done = new AbortController();
  const signal = AbortSignal.any([options.signal, done.signal]);
  setMaxListeners(0, signal);
  /** The latest first. */
  const runs: BlockRun[] = [];
  let trying: BlockRun | undefined;
  try {
    const context = await bind(test.bindings, await enterNamespace(test, { ...options, signal }));
    for (const block of test.blocks) {
      const run = new BlockRun(block, await bind(block.bindings, context));
      runs.unshift(run);
      trying = run;
      for (const step of block.steps) await run.runStep(step, options);
      trying = undefined;
      await run.runStep(block.finally, options);
    }
    for (const run of runs) await run.runStep(run.block.cleanup, options);
  } catch (error) {
    const report = (await trying?.runAfterFailure('catch', trying.block.catch)) ?? [];
    for (const run of runs)
      for (const name of ['finally', 'cleanup'] as const)
        report.push(...(await run.runAfterFailure(name, operationsOf(run.block[name]))));
    if (error instanceof Error && report.length > 0) error.message += `\n${report.join('\n')}`;
    throw error;
  } finally {
    done.abort();
  }
}
