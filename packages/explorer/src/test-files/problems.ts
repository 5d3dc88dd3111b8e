import { UsageError } from '@naru/component';
import { section } from '../explore/summary.ts';

interface Problem {
  readonly file: string;
  readonly message: string;
}

/** One line for each message, since a large suite repeats it in many files. */
function linesOf(problems: readonly Problem[]): string[] {
  return Array.from(
    Map.groupBy(problems, ({ message }) => message),
    ([message, group]) => {
      const [first, ...others] = new Set(group.map(({ file }) => file));
      return `${first}${others.length > 0 ? ` and ${others.length} more` : ''}: ${message}`;
    },
  );
}

/** Collects all that is wrong with the files, so that one message can name it. */
export class Problems {
  readonly #errors: Problem[] = [];
  readonly #warnings: Problem[] = [];

  get errorCount(): number {
    return this.#errors.length;
  }

  get warnings(): string[] {
    return linesOf(this.#warnings);
  }

  error(file: string, message: string): void {
    this.#errors.push({ file, message });
  }

  warn(file: string, message: string): void {
    this.#warnings.push({ file, message });
  }

  /** @param advice lines that follow the errors @throws UsageError */
  throwErrors(advice: readonly string[]): void {
    if (this.#errors.length > 0)
      throw new UsageError(
        [...section('cannot run these tests:', linesOf(this.#errors), Infinity), ...advice].join('\n'),
      );
  }
}
