/** Reports a parse error in cel-go's format, at the position where cel-go reports its first. */
import type { ParseError } from '@marcbachmann/cel-js';

/** The problems of a well-formed expression, which cel-go does not call syntax errors. */
const wellFormed = /^(?:limit_exceeded|reserved_identifier|invalid_macro_argument|invalid_integer|invalid_number)$/u;
/** Comments and string literals. The last may lack its closing quote. */
const quoted = /\/\/.*|[rR]("""|'''|["'])[^]*?(?:\1|$)|("""|'''|["'])(?:\\(?:[^]|$)|[^\\])*?(?:\2|$)/gu;

export function syntaxIssue({ code, summary, range }: ParseError, expression: string): string {
  const { start = 0, end = start } = range ?? {};
  if (wellFormed.test(code)) return pointedAt(expression, start, summary);
  // An error in a string literal is reported at its opening quote.
  const literal = expression
    .matchAll(quoted)
    .find(({ index, 0: text }) => index < start && start < index + text.length);
  const at = literal === undefined ? start : literal.index + (/^r/iu.test(literal[0]) ? 1 : 0);
  const token = start < expression.length ? expression.slice(start, end) : '<EOF>';
  const isMisplaced = /^(?:unexpected_character|unexpected_token|expected_token)$/u.test(code);
  return pointedAt(expression, at, `Syntax error: ${isMisplaced ? `unexpected input '${token}'` : summary}`);
}

/** The message with the line, column and an excerpt for an offset in the expression. */
export function pointedAt(expression: string, at: number, message: string): string {
  const before = expression.slice(0, at).split('\n');
  const column = Array.from(before.at(-1) ?? '').length;
  const line = expression.split('\n')[before.length - 1] ?? '';
  return `ERROR: <input>:${before.length}:${column + 1}: ${message}\n | ${line}\n | ${'.'.repeat(column)}^`;
}
