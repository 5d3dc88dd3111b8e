import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { resolve as resolvePath } from 'node:path';
import { createInterface } from 'node:readline';
import {
  ClusterError,
  type OperatorCommand,
  type OperatorDeployment,
  type RunOperatorOptions,
  type Stoppable,
} from '@naru/testing-core';
import {
  arrayOf,
  checkOptions,
  checkValue,
  integer,
  KubeconfigFile,
  record,
  text,
  type Rule,
} from '@naru/testing-core/calls';
import { endGuarded } from '@naru/node';
import { OUTSIDE_SERVICE_SYNTAX, parseOutsideService, type OutsideService } from './outside-service.ts';
import { killTree, spawnTree } from './process-tree.ts';
import { isErrorLine } from './worker/explore/output.ts';

const OUTPUT_CHARACTERS_MAX = 2000;
export const ERRORS_MAX = 1000;
const GO_PANIC_STATUS = 2;

/** A shell reports the signals 1 to 31 of its child as 129 to 159. */
const isAbnormal = (status: number | null): boolean =>
  status === null || status === GO_PANIC_STATUS || (status > 128 && status < 160);

export interface OperatorStatus {
  /** How a command has ended, if it did so by itself. */
  readonly exit?: string | undefined;
  /** Whether that exit is one of `allowedExitCodes`. */
  readonly isAllowed: boolean;
  /** Whether it is a Go panic or a signal, and so not a handled error. */
  readonly isAbnormal: boolean;
  readonly output: string;
}

/** The operator's `deployment`, with an absolute working directory. */
export interface StandInSpec extends Omit<OperatorDeployment, 'allowedExitCodes' | 'outsideServices'> {
  readonly cwd: string;
  readonly outsideServices: readonly OutsideService[];
}

/** The process that stands in for a container. */
export interface StandInProcess {
  /** Replaces the user's command. */
  readonly command: readonly string[];
  /** Overrides the test's environment. An undefined value removes a variable. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

interface StartOrder {
  readonly type: 'start';
  readonly kubeconfig: string;
  readonly server: string;
  /** A command's output is appended to it. */
  readonly outputFile?: string | undefined;
  /** Precedes each line of that output. */
  readonly outputPrefix: string;
  readonly standIn?: StandInProcess | undefined;
}

export type OperatorOrder = StartOrder | { readonly type: 'stop' | 'status' };
/** @param index which of the operator's commands */
export type OperatorControl = (index: number, order: OperatorOrder) => Promise<OperatorStatus>;

type Program = Exclude<RunOperatorOptions['operator'], readonly unknown[]>;

function checkProgram(operator: Program): void {
  if (typeof operator === 'function') return;
  checkValue('the option "operator"', operator, { ...record, expected: 'a function or { command }' });
  const command: Rule = {
    expected: 'an array of strings: the program and its arguments',
    accepts: (value) =>
      Array.isArray(value) && text.accepts(value[0]) && value.every((each) => typeof each === 'string'),
  };
  checkValue('the option "command"', operator.command, command);
  const allowedExitCodes = arrayOf(integer(0, 255), 'integers from 0 to 255');
  const deployment: Rule = {
    expected: 'NAMESPACE/NAME or NAME',
    accepts: (value) => typeof value === 'string' && /^(?:[a-z\d-]+\/)?[a-z\d][a-z\d.-]*$/u.test(value),
  };
  const outsideServices = arrayOf({
    expected: OUTSIDE_SERVICE_SYNTAX,
    accepts: (value) => typeof value === 'string' && parseOutsideService(value) !== undefined,
  });
  const given: Partial<OperatorDeployment> = operator;
  checkOptions(given, {
    command,
    env: record,
    cwd: text,
    allowedExitCodes,
    deployment,
    container: text,
    outsideServices,
  });
  for (const name of ['container', 'outsideServices'] as const)
    if (given[name] !== undefined && given.deployment === undefined)
      throw new ClusterError(`the option "${name}" requires the option "deployment"`);
}

/** Starts and stops one function or command. */
class ProgramLauncher {
  /** The errors in a command's output. */
  readonly errors: string[] = [];
  readonly #operator: Program;
  #current: { readonly file: KubeconfigFile; readonly started: Promise<Stoppable>; hasStarted: boolean } | undefined;
  #exit: string | undefined;
  #isAllowed = false;
  #isAbnormal = false;
  #output = '';

  /** @throws ClusterError */
  constructor(operator: Program) {
    checkProgram(operator);
    this.#operator = operator;
  }

  get status(): OperatorStatus {
    const isCut = this.#output.length === OUTPUT_CHARACTERS_MAX;
    const output = isCut ? this.#output.replace(/^.*\n(?=.)/u, '') : this.#output;
    return { exit: this.#exit, isAllowed: this.#isAllowed, isAbnormal: this.#isAbnormal, output };
  }

  /** Undefined unless the operator has a `deployment`. */
  get standIn(): StandInSpec | undefined {
    if (typeof this.#operator === 'function') return undefined;
    const {
      command,
      env,
      cwd = '.',
      deployment,
      container,
      outsideServices = [],
    }: OperatorCommand & Partial<OperatorDeployment> = this.#operator;
    return deployment === undefined
      ? undefined
      : {
          deployment,
          container,
          command,
          env: { ...env },
          cwd: resolvePath(cwd),
          outsideServices: [...new Set(outsideServices)].flatMap((each) => parseOutsideService(each) ?? []),
        };
  }

  async start(order: StartOrder): Promise<void> {
    const { kubeconfig, server } = order;
    const operator = this.#operator;
    const file = new KubeconfigFile(kubeconfig);
    const launch = async (): Promise<Stoppable> => {
      if (typeof operator !== 'function') return this.#spawn(operator, file, order);
      const running = await operator({
        kubeconfig,
        server,
        get kubeconfigPath() {
          return file.path;
        },
      });
      checkValue("the operator function's result", running, {
        expected: 'an object with a method stop()',
        accepts: (value) => typeof (value as Partial<Stoppable> | null | undefined)?.stop === 'function',
      });
      return running;
    };
    const current = { file, started: launch(), hasStarted: false };
    this.#current = current;
    await current.started;
    current.hasStarted = true;
  }

  /** Does nothing if the operator is not running. If it is still starting, it is stopped when that ends, which may be never. */
  async stop(): Promise<void> {
    const current = this.#current;
    this.#current = undefined;
    if (current === undefined) return;
    const stopped = current.started.then((running) => running.stop());
    try {
      if (current.hasStarted) await stopped;
      else stopped.catch(() => undefined);
    } finally {
      current.file.remove();
    }
  }

  #spawn(operator: OperatorCommand, kubeconfig: KubeconfigFile, order: StartOrder): Stoppable {
    const { outputFile, outputPrefix, standIn } = order;
    const { command, env, cwd, allowedExitCodes = [] } = operator;
    [this.#exit, this.#output] = [undefined, ''];
    const child = spawnTree(standIn?.command ?? command, {
      cwd,
      env: { ...process.env, ...(standIn?.env ?? { ...env, KUBECONFIG: kubeconfig.path }) },
    });
    child.once('exit', () => endGuarded(child));
    const append = (output: string): void => {
      this.#output = (this.#output + output).slice(-OUTPUT_CHARACTERS_MAX);
      if (this.errors.length < ERRORS_MAX) this.errors.push(...output.split('\n').filter(isErrorLine));
      try {
        if (outputFile !== undefined) appendFileSync(outputFile, output, { mode: 0o600 });
      } catch {
        // A full disk must not end the test process.
      }
    };
    for (const stream of [child.stdout, child.stderr].filter((each) => each !== null))
      if (outputPrefix === '') stream.setEncoding('utf8').on('data', append);
      else createInterface(stream).on('line', (line) => append(`${outputPrefix}${line}\n`));
    let isStopped = false;
    const ended = new Promise<string>((resolve) => {
      child.once('error', ({ message }) => resolve(`could not start in ${cwd ?? process.cwd()}: ${message}`));
      child.once('close', (code, signal) => resolve(`exited with ${signal ?? `status ${code}`}`));
    }).then((exit) => {
      if (isStopped) return;
      this.#exit = `${command[0]} ${exit}`;
      this.#isAbnormal = isAbnormal(child.exitCode);
      this.#isAllowed = allowedExitCodes.some((code) => code === child.exitCode);
    });
    return {
      async stop() {
        isStopped = true;
        killTree(child);
        await ended;
      },
    };
  }
}

/** Starts and stops the user's operator in the caller's thread, as the worker tells it. */
export class Launcher {
  readonly #programs: readonly ProgramLauncher[];

  /** @throws ClusterError */
  constructor(operator: RunOperatorOptions['operator']) {
    this.#programs = [operator].flat().map((each) => new ProgramLauncher(each));
    if (Array.isArray(operator) && (operator.length === 0 || this.standIns.length < operator.length))
      throw new ClusterError('as an array, the option "operator" must have one or more { deployment, command }');
  }

  /** One for each command, or none if the operator has no `deployment`. */
  get standIns(): readonly StandInSpec[] {
    return this.#programs.flatMap(({ standIn }) => standIn ?? []);
  }

  get output(): string {
    return this.#programs.map(({ status }) => status.output).join('');
  }

  /** How a command has ended, if one did so by itself. */
  get exit(): string | undefined {
    return this.#programs.map(({ status }) => status.exit).find((each) => each !== undefined);
  }

  takeErrors(): string[] {
    return this.#programs.flatMap(({ errors }) => errors.splice(0)).slice(0, ERRORS_MAX);
  }

  readonly control: OperatorControl = async (index, order) => {
    const program = this.#programs[index] ?? assert.fail('no such command');
    if (order.type === 'start') await program.start(order);
    if (order.type === 'stop') await program.stop();
    return program.status;
  };

  async stop(): Promise<void> {
    await Promise.all(this.#programs.map(async (each) => await each.stop()));
  }
}
