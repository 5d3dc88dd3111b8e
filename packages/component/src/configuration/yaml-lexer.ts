/**
 * The `yaml` package's lexer, relaxed to go-yaml's rules. It overrides private methods, so an upgrade of the package must keep
 * the table in `yaml-dialect.test.ts` passing.
 */
import { yamlLibrary } from './yaml-library.ts';

type Step<T> = () => Generator<string, T>;

interface LexerInternals {
  readonly pos: number;
  readonly flowLevel: number;
  /** The least indentation of a line that continues the current node. */
  indentNext: number;
  parseFlowCollection: Step<unknown>;
  parseQuotedScalar: Step<unknown>;
  pushIndicators: Step<number>;
  pushToIndex: (end: number, isPlainOrBlock: boolean) => Generator<string, number>;
  pushUntil: (isEnd: (character: string | undefined) => boolean) => Generator<string, number>;
}

/** Splits YAML into the lexemes that the package's parser takes. */
export function lexYaml(text: string): Iterable<string> {
  const lexer = new (yamlLibrary().Lexer)();
  const internals = lexer as unknown as LexerInternals;
  // Indentation has no meaning between brackets or quotes.
  for (const name of ['parseFlowCollection', 'parseQuotedScalar'] as const) {
    const step = internals[name].bind(lexer);
    internals[name] = function* () {
      const { indentNext } = internals;
      internals.indentNext = 0;
      const next = yield* step();
      internals.indentNext = indentNext;
      return next;
    };
  }
  // A colon ends the name of an anchor or alias, as in `*key: value`.
  const pushUntil = internals.pushUntil.bind(lexer);
  internals.pushUntil = (isEnd) =>
    pushUntil(/[*&]/u.test(text.charAt(internals.pos)) ? (each) => each === ':' || isEnd(each) : isEnd);
  // Between brackets, a colon needs a space after it to end a plain scalar, and a question mark needs none to start a key.
  const pushToIndex = internals.pushToIndex.bind(lexer);
  internals.pushToIndex = (end, isPlainOrBlock) => {
    const keepsColon = isPlainOrBlock && internals.flowLevel > 0 && /^:[,\]}]/u.test(text.slice(end, end + 2));
    return pushToIndex(keepsColon ? end + 1 : end, isPlainOrBlock);
  };
  const pushIndicators = internals.pushIndicators.bind(lexer);
  internals.pushIndicators = function* () {
    const isKey = internals.flowLevel > 0 && /^\?\S/u.test(text.slice(internals.pos, internals.pos + 2));
    return (isKey ? yield* pushToIndex(internals.pos + 1, false) : 0) + (yield* pushIndicators());
  };
  return lexer.lex(text);
}

/** Rewrites the escapes of a double-quoted scalar that the package reads otherwise: `\'`, and `\` before blank lines. */
export function withStandardEscapes(quoted: string): string {
  return quoted.replaceAll(/\\(?:\n((?:[ \t]*\n)+)|.)/gsu, (escape, blankLines: string | undefined) => {
    if (blankLines !== undefined) return `${blankLines.replaceAll(/[ \t]*\n/guy, '\\n')}\\\n`;
    return escape === "\\'" ? "'" : escape;
  });
}
