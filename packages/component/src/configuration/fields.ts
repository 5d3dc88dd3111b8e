/** Exported by release 0.1.0-2 and kept for programs that use it. naru's own files are validated by schemas: see validate.ts. */
import { parseDuration, UsageError } from '../process/flags.ts';
import { decodeDocument, isObject, type ConfigurationType } from './configuration-file.ts';
import { unsupportedValue } from './validate.ts';

type JsonObject = Record<string, unknown>;

/** Decodes a configuration file for field-by-field access. @throws UsageError that names the flag. */
export function decodeConfiguration(text: string, type: ConfigurationType): Fields {
  return new Fields(type.flag, '', decodeDocument(text, type));
}

/** Typed accessors for an object in a configuration file. They throw a UsageError that names the flag and the field path. */
export class Fields {
  readonly #flag: string;
  readonly #path: string;
  /** The raw decoded object. */
  readonly value: JsonObject;

  constructor(flag: string, path: string, value: JsonObject) {
    this.#flag = flag;
    this.#path = path;
    this.value = value;
  }

  #at(name: string): string {
    return this.#path === '' ? name : `${this.#path}.${name}`;
  }

  has(name: string): boolean {
    const value = this.value[name];
    return value !== undefined && value !== null;
  }

  /** Builds the error for an invalid field. */
  invalid(name: string, why: string): UsageError {
    return new UsageError(`--${this.#flag}: ${name === '' ? this.#path : this.#at(name)}: ${why}`);
  }

  /** Throws if the object has any field other than `names`. */
  only(...names: readonly string[]): this {
    for (const name of Object.keys(this.value))
      if (!names.includes(name))
        throw new UsageError(`--${this.#flag}: strict decoding error: unknown field "${this.#at(name)}"`);
    return this;
  }

  /** Returns '' if the field is absent. */
  string(name: string): string {
    const value = this.value[name] ?? '';
    if (typeof value !== 'string') throw this.invalid(name, 'Invalid value: must be a string');
    return value;
  }

  required(name: string): string {
    const value = this.string(name);
    if (value === '') throw this.invalid(name, 'Required value');
    return value;
  }

  oneOf<T extends string>(name: string, values: readonly T[]): T {
    const value = this.required(name);
    const found = values.find((each) => each === value);
    if (found !== undefined) return found;
    throw this.invalid(name, unsupportedValue(value, values));
  }

  boolean(name: string, fallback: boolean): boolean {
    const value = this.value[name] ?? fallback;
    if (typeof value !== 'boolean') throw this.invalid(name, 'Invalid value: must be a boolean');
    return value;
  }

  integer(name: string, fallback: number, { min, max }: { readonly min: number; readonly max: number }): number {
    const value = this.value[name] ?? fallback;
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < min || value > max)
      throw this.invalid(
        name,
        `Invalid value: ${JSON.stringify(value)}: must be an integer in the range [${min}, ${max}]`,
      );
    return value;
  }

  /** Parses a Go duration and returns milliseconds. */
  duration(name: string, fallbackMs?: number): number {
    if (fallbackMs !== undefined && !this.has(name)) return fallbackMs;
    const value = this.required(name);
    const parsed = parseDuration(value);
    if (parsed === undefined) throw this.invalid(name, `Invalid value: ${JSON.stringify(value)}: must be a duration`);
    return parsed;
  }

  strings(name: string): readonly string[] {
    return this.#items(name).map((each, i) => {
      if (typeof each !== 'string') throw this.invalid(`${name}[${i}]`, 'Invalid value: must be a string');
      return each;
    });
  }

  object(name: string): Fields | undefined {
    const value = this.value[name] ?? undefined;
    return value === undefined ? undefined : this.#child(name, value);
  }

  list(name: string): readonly Fields[] {
    return this.#items(name).map((each, i) => this.#child(`${name}[${i}]`, each));
  }

  #items(name: string): readonly unknown[] {
    const value = this.value[name] ?? [];
    if (!Array.isArray(value)) throw this.invalid(name, 'Invalid value: must be a list');
    return value;
  }

  #child(name: string, value: unknown): Fields {
    if (!isObject(value)) throw this.invalid(name, 'Invalid value: must be an object');
    return new Fields(this.#flag, this.#at(name), value);
  }
}
