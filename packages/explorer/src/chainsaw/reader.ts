import { parseGoDurationMs } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import { oneOf, type Rule } from '@naru/testing-core/calls';
import type { Computed, Matcher } from '../steps/model.ts';
import { readFields, TIMEOUT_SECONDS_MAX, type FieldRules } from '../test-files/fields.ts';
import type { Problems } from '../test-files/problems.ts';
import { compileAssertionTree } from './expressions/assertion-tree.ts';
import type { Expression, JmesPath } from './expressions/jmespath.ts';
import { compileString, compileTemplate } from './expressions/template.ts';

export const msOf = (text: string | undefined): number | undefined =>
  text === undefined ? undefined : parseGoDurationMs(text);

export const duration: Rule = {
  expected: 'a duration of at most 24h, such as 1m30s',
  accepts(value) {
    const ms = typeof value === 'string' ? msOf(value) : undefined;
    return ms !== undefined && ms >= 0 && ms <= TIMEOUT_SECONDS_MAX * 1000;
  },
};
export const compiler: Rule = { expected: 'jp; cel is not supported', accepts: (value) => value === 'jp' };
export const propagationPolicy = oneOf(['Orphan', 'Background', 'Foreground']);

export interface ReaderOptions {
  readonly problems: Problems;
  readonly jmesPath: JmesPath;
  readonly hasValues: boolean;
}

/** Reads the fields and expressions of one file. It reports what is invalid and goes on, so that one message names everything. */
export class Reader {
  readonly file: string;
  readonly problems: Problems;
  readonly #options: ReaderOptions;

  constructor(file: string, options: ReaderOptions) {
    this.file = file;
    this.problems = options.problems;
    this.#options = options;
  }

  forFile(file: string): Reader {
    return new Reader(file, this.#options);
  }

  refuse(message: string): void {
    this.problems.error(this.file, message);
  }

  /** @param path has no indexes, so that the same problem in many tests takes one line */
  fields<T extends object>(
    path: string,
    value: object | undefined,
    supported: FieldRules<T>['supported'],
    ignored: readonly string[] = [],
  ): Partial<T> {
    const { file, problems } = this;
    return readFields<T>(value ?? {}, { supported, ignored, refused: 'all others' }, { file, path, problems });
  }

  require<T extends object>(path: string, fields: T, names: readonly (keyof T & string)[]): void {
    const missing = names.filter((name) => fields[name] === undefined);
    if (missing.length > 0) this.refuse(`${path} needs ${missing.join(' and ')}`);
  }

  template(value: unknown): Expression {
    return compileTemplate(value, (statement) => this.#compile(statement));
  }

  string(text = ''): Computed<string> {
    return compileString(text, (statement) => this.#compile(statement));
  }

  tree(value: unknown): Matcher {
    try {
      return compileAssertionTree(value, (statement) => this.#compile(statement));
    } catch (error) {
      this.refuse(messageOf(error));
      return () => [];
    }
  }

  #compile(statement: string): Expression {
    const [prefix = '', language = 'jp'] = /^(\w+);/u.exec(statement) ?? [];
    if (!this.#options.hasValues && /\$values\b/u.test(statement))
      this.problems.warn(this.file, '$values is empty; name a file with --values');
    try {
      if (language === 'jp') return this.#options.jmesPath.compile(statement.slice(prefix.length));
      this.refuse(`expressions of the form (${prefix}…) are not supported`);
    } catch (error) {
      this.refuse(messageOf(error));
    }
    return () => null;
  }
}
