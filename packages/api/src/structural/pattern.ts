import { getOrInsert } from '../get-or-insert.ts';
import { RE2JS } from 're2js';
import { succeeds } from '../attempt.ts';
import { BoundedMap } from '../bounded-map.ts';

/** Cache capacity. Patterns come from CRDs and policies, so there are few. */
const COMPILED_MAX = 1000;
const compiled = new BoundedMap<string, RE2JS>(COMPILED_MAX);

/**
 * Compiles and caches a user-supplied regular expression in Go's (RE2) syntax. Matching takes linear time for any pattern.
 * @throws Error if the pattern is invalid.
 */
export function compilePattern(pattern: string): RE2JS {
  return getOrInsert(compiled, pattern, () => RE2JS.compile(pattern));
}

export function isPattern(pattern: string): boolean {
  return succeeds(() => compilePattern(pattern));
}
