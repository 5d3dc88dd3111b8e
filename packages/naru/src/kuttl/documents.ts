/** Reads kuttl's files, and checks the fields of its own kinds. */
import { readFileSync } from 'node:fs';
import { isJsonObject, type JsonObject } from '@naru/api';
import { UsageError } from '@naru/component';
import { decodeText } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import { arrayOf, decodeDocuments, record, section, type Rule } from '@naru/testing/command';

export const KUTTL_API_VERSION = 'kuttl.dev/v1beta1';

/** An object to apply, or a pattern to match. A pattern needs no name. */
export interface KuttlObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata?: {
    readonly name?: string;
    readonly generateName?: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
  };
}

export interface Document {
  readonly file: string;
  readonly object: KuttlObject;
}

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

export const string: Rule = { expected: 'a string', accepts: (value) => typeof value === 'string' };
export const records = arrayOf(record, 'objects');
export const labels: Rule = {
  expected: 'a map of strings',
  accepts: (value) => isJsonObject(value) && Object.values(value).every(string.accepts),
};

export interface FieldRules<T> {
  readonly supported: { readonly [K in keyof T]-?: Rule };
  /** kuttl's fields without which a test would mean something else. */
  readonly refused?: readonly string[];
  /** kuttl's fields that do not decide whether a test passes. */
  readonly ignored?: readonly string[];
}

/** The supported fields that are set and valid. Every other field is reported. */
export function readFields<T extends object>(
  value: object,
  { supported, refused = [], ignored = [] }: FieldRules<T>,
  { file, path, problems }: { readonly file: string; readonly path: string; readonly problems: Problems },
): Partial<T> {
  const fields: Record<string, unknown> = {};
  const withoutEffect: string[] = [];
  for (const [name, each] of Object.entries(value)) {
    if (each === null || each === '') continue;
    const rule = Object.hasOwn(supported, name) ? supported[name as keyof T] : undefined;
    if (rule?.accepts(each) === true) fields[name] = each;
    else if (rule !== undefined) problems.error(file, `${path}.${name} must be ${rule.expected}`);
    else if (refused.includes(name)) problems.error(file, `${path}.${name} is not supported`);
    else if (ignored.includes(name)) withoutEffect.push(name);
    else problems.warn(file, `ignoring ${path}.${name}, which is not a field of kuttl`);
  }
  if (withoutEffect.length > 0)
    problems.warn(file, `ignoring unsupported fields of ${path}: ${withoutEffect.join(', ')}`);
  return fields as Partial<T>;
}

/** The fields that all of kuttl's kinds have. */
export const headerRules = { apiVersion: string, kind: string, metadata: record };
export type Header = Required<KuttlObject>;

function whyInvalid({ apiVersion, kind, metadata }: JsonObject): string | undefined {
  if (typeof apiVersion !== 'string' || typeof kind !== 'string' || apiVersion === '' || kind === '')
    return 'an object has no apiVersion or no kind';
  const fields = metadata ?? {};
  if (!isJsonObject(fields)) return `the metadata of a ${kind} must be a map`;
  const name = ['name', 'generateName', 'namespace'].find((each) => !string.accepts(fields[each] ?? ''));
  if (name !== undefined) return `metadata.${name} of a ${kind} must be a string`;
  if (/^Test(?:Step|Assert|Suite|File)$/u.test(kind) && /^(?:kuttl|kudo)\.dev\//u.test(apiVersion))
    return apiVersion === KUTTL_API_VERSION ? undefined : `the apiVersion of a ${kind} must be ${KUTTL_API_VERSION}`;
  return undefined;
}

export function readDocuments(file: string, problems: Problems): Document[] {
  try {
    return decodeDocuments(decodeText(readFileSync(file))).flatMap((value) => {
      if (value === null || value === undefined) return [];
      const reason = isJsonObject(value) ? whyInvalid(value) : 'a document is not an object';
      if (reason === undefined) return { file, object: value as KuttlObject };
      problems.error(file, reason);
      return [];
    });
  } catch (error) {
    problems.error(file, messageOf(error));
    return [];
  }
}
