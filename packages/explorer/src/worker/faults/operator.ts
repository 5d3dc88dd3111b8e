import { Injector, type Administrator, type ArmedFault } from './injector.ts';
import { OperatorProcess, type ProcessOptions, type Program } from './operator-process.ts';

export interface OperatorOptions extends ProcessOptions {
  readonly context: Administrator & ProcessOptions['context'];
  readonly programs: readonly [Program, ...Program[]];
  /** Called when a fault happens. */
  readonly onFault?: (armed: ArmedFault) => void;
}

/** The user's operator: a process for each of its Deployments. One injector records all of their calls. */
export class Operator implements AsyncDisposable {
  readonly injector: Injector;
  readonly options: OperatorOptions;
  readonly #processes: readonly OperatorProcess[];

  constructor(options: OperatorOptions) {
    this.options = options;
    this.injector = new Injector(options.context, options.programs[0].proxy, (armed) => {
      for (const each of this.#processes) each.retries = 0;
      if (armed.fault.type === 'restart') this.restart(armed);
      options.onFault?.(armed);
    });
    this.#processes = options.programs.map((each) => new OperatorProcess(each, this.injector, options));
  }

  get crashed(): Program | undefined {
    return this.#processes.find(({ hasCrashed }) => hasCrashed)?.program;
  }

  /** Cuts off the processes that a fault affects, or all, and starts them again. `ready` waits for that. */
  restart(armed?: ArmedFault): void {
    for (const each of this.#processes) if (armed?.affects(each.program) ?? true) each.restart();
  }

  /** Resolves when all processes run at the same time. @throws ClusterError if one cannot start, or has crashed */
  async ready(): Promise<void> {
    const starts = (): string => this.#processes.map(({ requestedStarts }) => requestedStarts).join();
    for (let known = ''; known !== starts();) {
      known = starts();
      await Promise.all(this.#processes.map(async (each) => await each.ready()));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const stops = this.#processes.map(async (each) => await each[Symbol.asyncDispose]());
    await Promise.allSettled(stops);
    await Promise.all(stops);
  }
}
