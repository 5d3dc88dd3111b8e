import type { PathPattern } from '../model/path-pattern.ts';
import type { PathMatch } from './ingress-rules.ts';

/** Bounds the work of regular expressions for one path, which blocks all other requests, to some tens of milliseconds. */
const MATCH_STEPS_MAX = 1_000_000;

/** The path rules of one host. An exact path wins, then the longest prefix or regular expression, then the default. */
export class PathTable<T> {
  readonly #exact = new Map<string, T>();
  readonly #prefixes = new Map<string, T>();
  /** Only prefixes of these lengths are looked up, because each lookup hashes the whole prefix. */
  readonly #prefixLengths = new Set<number>();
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
    const key = `${isExact ? '=' : '^'}${path || '/'}`;
    const older = this.#added.get(key);
    if (older !== undefined) return older;
    this.#added.set(key, value);
    if (match.type === 'Regex') {
      this.#ordered.push({ length: path.length + (isExact ? 0.5 : 0), pattern: match.pattern, value });
      this.#isSorted = false;
    } else if (isExact) this.#exact.set(path, value);
    else {
      this.#prefixes.set(path, value);
      this.#prefixLengths.add(path.length);
    }
    return value;
  }

  /** The exact paths and the prefixes; undefined if there is a regular expression. */
  literals(): readonly string[] | undefined {
    return this.#ordered.length > 0 ? undefined : [...this.#exact.keys(), ...this.#prefixes.keys()];
  }

  /** Returns `too-long` if matching would take too many steps. @param path a normalized path */
  find(path: string): T | 'too-long' | undefined {
    const exact = this.#exact.get(path);
    if (exact !== undefined) return exact;
    const prefix = this.#longestPrefix(path);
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
    return this.#prefixes.get(prefix) ?? this.#default;
  }

  /** The longest prefix rule that matches; empty if there is none. */
  #longestPrefix(path: string): string {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      if (this.#prefixLengths.has(end) && this.#prefixes.has(path.slice(0, end))) return path.slice(0, end);
    return '';
  }
}
