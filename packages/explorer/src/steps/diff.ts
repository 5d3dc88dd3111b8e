/** Shows how an object differs from a pattern. No line is shortened. Pure. */
import { isJsonObject } from '@naru/api';
import { encodeYaml } from '@naru/component/configuration';
import type { Mismatch } from './model.ts';

export const DIFF_LEGEND = '(- expected, + actual)';
/** Unchanged lines around a changed one. */
const CONTEXT_LINES = 3;
/** Limits the product of two values' numbers of lines. Larger values are compared line by line, without alignment. */
const LINE_PAIRS_MAX = 1_000_000;

/** The API server and a test's author order keys differently. */
export function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (!isJsonObject(value)) return value;
  return Object.fromEntries(
    Object.keys(value)
      .toSorted()
      .map((key) => [key, withSortedKeys(value[key])]),
  );
}

const isBlock = (value: unknown): boolean =>
  typeof value === 'string'
    ? value.trim().includes('\n')
    : typeof value === 'object' && Object.keys(value ?? {}).length > 0;
const inline = (value: unknown): string => (value === undefined ? '(absent)' : JSON.stringify(value));

function linesOf(value: unknown): string[] {
  if (!isBlock(value)) return [inline(value)];
  return (typeof value === 'string' ? value : encodeYaml(withSortedKeys(value)).trimEnd()).split('\n');
}

/** Marks the lines that are outside a longest common subsequence. */
function align(expected: readonly string[], actual: readonly string[]): string[] {
  const width = actual.length + 1;
  const isAligned = expected.length * actual.length <= LINE_PAIRS_MAX;
  const table = new Uint16Array(isAligned ? (expected.length + 1) * width : 0);
  const common = (i: number, j: number): number => table[i * width + j] ?? 0;
  if (isAligned)
    for (let i = expected.length - 1; i >= 0; i--)
      for (let j = actual.length - 1; j >= 0; j--)
        table[i * width + j] =
          expected[i] === actual[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
  const lines: string[] = [];
  for (let i = 0, j = 0; i < expected.length || j < actual.length;) {
    const prefersRemoval = isAligned ? common(i + 1, j) >= common(i, j + 1) : i <= j;
    if (expected[i] === actual[j]) {
      lines.push(`    ${expected[i++]}`);
      j++;
    } else if (j === actual.length || (i < expected.length && prefersRemoval)) lines.push(`-   ${expected[i++]}`);
    else lines.push(`+   ${actual[j++]}`);
  }
  return lines;
}

function aroundChanges(lines: readonly string[]): string[] {
  const isShown = lines.map((_, i) =>
    lines.slice(Math.max(i - CONTEXT_LINES, 0), i + CONTEXT_LINES + 1).some((each) => !each.startsWith(' ')),
  );
  return lines.flatMap((line, i) => (isShown[i] === true ? line : isShown[i - 1] === false ? [] : '    …'));
}

export function diffLines(mismatches: readonly Mismatch[]): string[] {
  return mismatches.flatMap(({ path, expected, actual }) =>
    isBlock(expected) || isBlock(actual)
      ? [`  ${path}:`, ...aroundChanges(align(linesOf(expected), linesOf(actual)))]
      : [`- ${path}: ${inline(expected)}`, `+ ${path}: ${inline(actual)}`],
  );
}

/** The conditions that have a message, at any depth of a status. They usually say why it is not as expected. */
export function conditionLines(value: unknown): string[] {
  if (Array.isArray(value)) return value.flatMap(conditionLines);
  if (!isJsonObject(value)) return [];
  const { type, status, reason, message } = value;
  if (typeof type !== 'string' || typeof status !== 'string') return Object.values(value).flatMap(conditionLines);
  if (typeof message !== 'string' || message === '') return [];
  return `condition ${type} is ${status}${typeof reason === 'string' ? ` (${reason})` : ''}: ${message}`.split('\n');
}
