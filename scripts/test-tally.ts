// Counts the results of a test run, and prints a line for each file and a summary.
import { isMachineLimit } from './machine-limits.ts';
import { readTap, type Skip } from './tap-report.ts';
import type { FileOutput } from './test-process.ts';

const REASON_LENGTH_MAX = 500;
const SLOWEST_COUNT = 10;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

export class TestTally {
  readonly #isCi: boolean;
  #passed = 0;
  #failed = 0;
  readonly #skips: string[] = [];
  /** Repeated at the end, since the log may be long. */
  readonly #failures: string[] = [];
  readonly #suiteLines: string[] = [];
  #suite = { passedBefore: 0, files: [] as { readonly file: string; readonly seconds: number }[] };

  /** In CI a skip fails, unless its reason is in machine-limits.ts. */
  constructor({ isCi }: { readonly isCi: boolean }) {
    this.#isCi = isCi;
  }

  addCheck({ ok, lines }: FileOutput): void {
    print(lines.join('\n'));
    if (ok) this.#passed++;
    else {
      this.#failed++;
      this.#failures.push('npm run check');
    }
  }

  /** Prints a line for the file, and its whole output if it failed. @returns whether it ran and passed */
  addFile({ file, ok, lines, seconds }: FileOutput): boolean {
    const time = `(${seconds.toFixed(1)} s)`;
    const report = readTap(lines);
    const describe = ({ path, reason }: Skip): string => `${[file, ...path].join(' > ')}: ${reason}`;
    const forbidden = this.#isCi ? report.skips.filter(({ reason }) => !isMachineLimit(reason)) : [];
    this.#suite.files.push({ file, seconds });
    this.#passed += report.passed;
    this.#skips.push(...report.skips.filter((each) => !forbidden.includes(each)).map(describe));
    this.#failed += forbidden.length;
    this.#failures.push(...forbidden.map((each) => `CI does not allow this skip: ${describe(each)}`));
    if (ok && report.failed === 0 && report.isComplete) {
      const status = forbidden.length > 0 ? 'FAILED' : report.passed === 0 ? 'skip  ' : 'ok    ';
      print(`${status} ${file} ${time}${report.skips.length === 0 ? '' : ` ${report.skips.length} skipped`}`);
      return report.passed > 0 && report.skips.every(({ reason }) => isMachineLimit(reason));
    }
    this.#failed += Math.max(1, report.failed);
    this.#failures.push(file, ...report.failureLines);
    print([`FAILED ${file} ${time}`, ...lines.map((line) => `    ${line}`)].join('\n'));
    return false;
  }

  /** Attributes the files that were added since the last call to this suite. */
  endSuite(name: string, totalSeconds: number): void {
    const { files, passedBefore } = this.#suite;
    const passed = this.#passed - passedBefore;
    this.#suiteLines.push(
      `${name} suite: ${totalSeconds.toFixed(0)} s, ${files.length} files, ${passed} tests passed; slowest files:`,
      ...files
        .toSorted((a, b) => b.seconds - a.seconds)
        .slice(0, SLOWEST_COUNT)
        .map(({ file, seconds }) => `${seconds.toFixed(1).padStart(8)} s  ${file}`),
    );
    this.#suite = { passedBefore: this.#passed, files: [] };
  }

  /** Prints the summary. @returns whether nothing failed and something passed */
  summarize(): boolean {
    for (const line of this.#suiteLines) print(line);
    for (const line of this.#skips) print(`skipped: ${line}`);
    for (const line of this.#failures) print(line.slice(0, REASON_LENGTH_MAX));
    print(`${this.#passed} passed, ${this.#failed} failed, ${this.#skips.length} skipped`);
    return this.#failed === 0 && this.#passed > 0;
  }
}
