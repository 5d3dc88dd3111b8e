// Counts the results of a test run, and prints its progress and a summary.
import { SLOW_REASON } from '@naru/testkit/scale';
import { isMachineLimit } from './machine-limits.ts';
import { readTap, type Skip } from './tap-report.ts';
import type { FileOutput } from './test-process.ts';
import type { Suite, TestFile } from './test-suites.ts';

const REASON_LENGTH_MAX = 500;
const SLOWEST_COUNT = 10;

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

interface FileResult {
  readonly file: string;
  readonly seconds: number;
  readonly status: 'ok' | 'skip' | 'FAILED';
}

export interface SuiteRun {
  readonly name: Suite;
  readonly files: readonly TestFile[];
  /** Prints a line for each file, and a failure at once. Otherwise a line stands for an area, and failures come at the end. */
  readonly isVerbose: boolean;
  /** The files that take longer are named. Without a budget, the slowest ones are. */
  readonly budgetSeconds: number | undefined;
}

/** Prints a numbered line whenever the last file of an area, or in a verbose run any file, has ended. */
class Progress {
  readonly #groups: readonly (readonly [name: string, files: readonly TestFile[]])[];
  readonly #results = new Map<string, FileResult>();
  readonly #isVerbose: boolean;
  #endedCount = 0;

  constructor({ files, isVerbose }: SuiteRun) {
    this.#groups = [...Map.groupBy(files, ({ path, area }) => (isVerbose ? path : area))];
    this.#isVerbose = isVerbose;
  }

  get results(): readonly FileResult[] {
    return [...this.#results.values()];
  }

  add(result: FileResult): void {
    this.#results.set(result.file, result);
    const [name, files = []] = this.#groups.find(([, each]) => each.some(({ path }) => path === result.file)) ?? [];
    const results = files.flatMap(({ path }) => this.#results.get(path) ?? []);
    if (results.length < files.length) return;
    const status = ['FAILED', 'ok'].find((wanted) => results.some((each) => each.status === wanted)) ?? 'skip';
    const time = `${results.reduce((sum, { seconds }) => sum + seconds, 0).toFixed(1)} s`;
    const total = String(this.#groups.length);
    const position = `[${String(++this.#endedCount).padStart(total.length)}/${total}]`;
    print(`${position} ${status} ${name} (${this.#isVerbose ? time : `${counted(files.length, 'file')}, ${time}`})`);
  }
}

export class TestTally {
  readonly #isCi: boolean;
  #passed = 0;
  #failed = 0;
  #slowCount = 0;
  readonly #skips: string[] = [];
  /** The whole output of the failed files that have not been printed. */
  readonly #outputs: string[] = [];
  /** Repeated at the end, since the log may be long. */
  readonly #failures: string[] = [];
  readonly #suiteLines: string[] = [];

  /** In CI a skip fails, unless its reason is in machine-limits.ts. */
  constructor({ isCi }: { readonly isCi: boolean }) {
    this.#isCi = isCi;
  }

  addCheck(ok: boolean): void {
    if (ok) this.#passed++;
    else {
      this.#failed++;
      this.#failures.push('npm run check');
    }
  }

  /** Times `run`, which passes each file's output to `add`. That returns whether the file ran and passed. */
  async countSuite(suite: SuiteRun, run: (add: (output: FileOutput) => boolean) => Promise<void>): Promise<void> {
    const [startedMs, passedBefore] = [performance.now(), this.#passed];
    const progress = new Progress(suite);
    await run((output) => {
      const { status, hasPassed } = this.#count(output);
      progress.add({ file: output.file, seconds: output.seconds, status });
      if (status === 'FAILED') {
        const text = output.lines.map((line) => `    ${line}`).join('\n');
        if (suite.isVerbose) print(text);
        else this.#outputs.push(`\nFAILED ${output.file}\n${text}\n`);
      }
      return hasPassed;
    });
    const { name, files, budgetSeconds } = suite;
    const sorted = progress.results.toSorted((a, b) => b.seconds - a.seconds);
    const [heading, named] =
      budgetSeconds === undefined
        ? ['slowest files', sorted.slice(0, SLOWEST_COUNT)]
        : [`files above the budget of ${budgetSeconds} s`, sorted.filter(({ seconds }) => seconds > budgetSeconds)];
    const time = `${((performance.now() - startedMs) / 1000).toFixed(0)} s`;
    const totals = `${time}, ${counted(files.length, 'file')}, ${counted(this.#passed - passedBefore, 'test')} passed`;
    this.#suiteLines.push(
      `${name} suite: ${totals}${named.length === 0 ? '' : `; ${heading}:`}`,
      ...named.map(({ file, seconds }) => `${seconds.toFixed(1).padStart(8)} s  ${file}`),
    );
  }

  #count({ file, ok, lines }: FileOutput): { readonly status: FileResult['status']; readonly hasPassed: boolean } {
    const report = readTap(lines);
    const describe = ({ path, reason }: Skip): string => `${[file, ...path].join(' > ')}: ${reason}`;
    const {
      forbidden = [],
      slow = [],
      listed = [],
    } = Object.groupBy(report.skips, ({ reason }) => {
      if (this.#isCi && !isMachineLimit(reason)) return 'forbidden';
      return reason === SLOW_REASON ? 'slow' : 'listed';
    });
    this.#passed += report.passed;
    this.#slowCount += slow.length;
    this.#skips.push(...listed.map(describe));
    this.#failed += forbidden.length;
    this.#failures.push(...forbidden.map((each) => `CI does not allow this skip: ${describe(each)}`));
    const isBroken = !ok || report.failed > 0 || !report.isComplete;
    if (isBroken) {
      this.#failed += Math.max(1, report.failed);
      this.#failures.push(file, ...report.failureLines);
    }
    if (isBroken || forbidden.length > 0) return { status: 'FAILED', hasPassed: false };
    if (report.passed === 0) return { status: 'skip', hasPassed: false };
    return { status: 'ok', hasPassed: listed.every(({ reason }) => isMachineLimit(reason)) };
  }

  /** Prints the summary. @returns whether nothing failed and something passed */
  summarize(): boolean {
    for (const line of [...this.#outputs, ...this.#suiteLines]) print(line);
    if (this.#slowCount > 0)
      print(`left out: ${counted(this.#slowCount, 'slow test')}; npm test -- --scale 1 runs all`);
    for (const line of this.#skips) print(`skipped: ${line}`);
    for (const line of this.#failures) print(line.slice(0, REASON_LENGTH_MAX));
    print(`${this.#passed} passed, ${this.#failed} failed, ${this.#skips.length} skipped`);
    return this.#failed === 0 && this.#passed > 0;
  }
}
