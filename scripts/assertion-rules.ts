// Refuses the forms of tap's assertions that pass on wrong values. boundaries.ts applies these rules to each file.
import { tokenizer, tokTypes, type TokenType } from 'acorn';

const STRICT_TAP = 'packages/testkit/src/tap.ts';

const { parenL, bracketL, braceL, dollarBraceL, parenR, bracketR, braceR, comma, string, backQuote } = tokTypes;

/** The first token of a call's second argument, or the closing parenthesis if it has none. `code` starts after the opening one. */
function secondArgumentOf(code: string): TokenType | undefined {
  let depth = 0;
  let isNext = false;
  for (const { type } of tokenizer(code, { ecmaVersion: 'latest', sourceType: 'module' })) {
    if (isNext) return type;
    if ([parenL, bracketL, braceL, dollarBraceL].includes(type)) depth++;
    else if ([parenR, bracketR, braceR].includes(type) && depth-- === 0) return type;
    isNext = type === comma && depth === 0;
  }
  return undefined;
}

export function checkAssertionRules(path: string, source: string): string[] {
  const problems: string[] = [];
  const report = (index: number, problem: string): void =>
    void problems.push(`${path}:${source.slice(0, index).split('\n').length}: ${problem}`);
  for (const { index } of path === STRICT_TAP ? [] : source.matchAll(/^import (?!type )[^;']* from 'tap';/gmu))
    report(index, "import t from '@naru/testkit/tap'; tap's own t.match accepts longer arrays and strings");
  const calls = /(?<=^|[\s(])t\.(has(?:Strict)?|match(?:Only|Strict|OnlyStrict)|resolveMatch|throws|rejects)\(/gmu;
  for (const { index, 0: call, 1: method } of source.matchAll(calls)) {
    if (method !== 'throws' && method !== 'rejects') {
      report(index, `t.${method} accepts longer arrays or strings; use t.match`);
      continue;
    }
    // tap takes a string in this place for the assertion's message.
    const second = secondArgumentOf(source.slice(index + call.length));
    if (second === parenR || second === string || second === backQuote)
      report(index, `t.${method} without a pattern accepts any error; pass a RegExp, a class or the error's fields`);
  }
  return problems;
}
