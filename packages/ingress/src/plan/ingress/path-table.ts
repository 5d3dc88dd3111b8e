import { MATCH_STEPS_MAX, type PathPattern } from '../model/path-pattern.ts';
import type { PathMatch } from './ingress-rules.ts';

/** The path rules of one host. An exact path wins, then the longest prefix or regular expression, then the default. */
export class PathTable<T> {
  readonly #exact = new Map<string, T>();
  readonly #prefixes = new Map<string, T>();
  /** Only prefixes of these lengths are looked up, because each lookup hashes the whole prefix. */
  readonly #prefixLengths = new Set<number>();
  /** The prefixes that may also end within a segment. */
  readonly #stringPrefixes = new Map<string, T>();
  readonly #stringPrefixLengths = new Set<number>();
  /** All rules but the default, keyed so that equivalent ones collide, whether or not they are regular expressions. */
  readonly #added = new Map<string, T>();
  /** The regular expressions; longest first once sorted, and an exact one before another of its length. */
  readonly #ordered: { readonly length: number; readonly pattern: PathPattern; readonly value: T }[] = [];
  #isSorted = true;
  #default: T | undefined;

  /** Adds a rule unless an equivalent one exists. Returns the value that the table holds for the rule. */
  add(match: PathMatch, value: T): T {
    if (match.type === 'Default') return (this.#default ??= value);
    const { path } = match;
    const isExact = match.type === 'Regex' ? match.pattern.isExact : match.type === 'Exact';
    const isStringPrefix = match.type === 'Prefix' && match.isStringPrefix === true;
    const key = `${isExact ? '=' : isStringPrefix ? '~' : '^'}${path || '/'}`;
    const older = this.#added.get(key);
    if (older !== undefined) return older;
    this.#added.set(key, value);
    if (match.type === 'Regex') {
      this.#ordered.push({ length: path.length + (isExact ? 0.5 : 0), pattern: match.pattern, value });
      this.#isSorted = false;
    } else if (isExact) this.#exact.set(path, value);
    else if (isStringPrefix) {
      this.#stringPrefixes.set(path, value);
      this.#stringPrefixLengths.add(path.length);
    } else {
      this.#prefixes.set(path, value);
      this.#prefixLengths.add(path.length);
    }
    return value;
  }

  /** The exact paths and the prefixes; undefined if there is a regular expression. */
  literals(): readonly string[] | undefined {
    return this.#ordered.length > 0
      ? undefined
      : [...this.#exact.keys(), ...this.#prefixes.keys(), ...this.#stringPrefixes.keys()];
  }

  /** Returns `too-long` if matching would take too many steps. @param path a normalized path */
  find(path: string): T | 'too-long' | undefined {
    const exact = this.#exact.get(path);
    if (exact !== undefined) return exact;
    const segments = this.#longestPrefix(path);
    const prefix = this.#longerStringPrefix(path, segments);
    if (!this.#isSorted) this.#ordered.sort((a, b) => b.length - a.length);
    this.#isSorted = true;
    let totalSteps = 0;
    for (const { length, pattern, value } of this.#ordered) {
      if (length <= prefix.length) break;
      const steps = pattern.stepsFor(path);
      totalSteps += steps;
      if (totalSteps > MATCH_STEPS_MAX) return 'too-long';
      if (steps > 0 && pattern.matches(path)) return value;
    }
    return (prefix === segments ? this.#prefixes : this.#stringPrefixes).get(prefix) ?? this.#default;
  }

  /** The longest string prefix rule that matches, or `shorter` if none is longer. */
  #longerStringPrefix(path: string, shorter: string): string {
    let longest = shorter;
    for (const length of this.#stringPrefixLengths)
      if (length > longest.length && length <= path.length && this.#stringPrefixes.has(path.slice(0, length)))
        longest = path.slice(0, length);
    return longest;
  }

  /** The longest prefix rule that matches; empty if there is none. */
  #longestPrefix(path: string): string {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      if (this.#prefixLengths.has(end) && this.#prefixes.has(path.slice(0, end))) return path.slice(0, end);
    return '';
  }
}
