/** Regular expressions from annotations and paths. They use RE2, whose matching time is linear in the input. */
import { RE2JS } from 're2js';
import { encodePath, normalizePath } from './normal-url.ts';

const PATTERN_LENGTH_MAX = 1024;
/** Matching time also grows with the size of the compiled program, which repetition counts multiply. */
const PROGRAM_SIZE_MAX = 2000;
/** The total program size of an Ingress or a route, which bounds the time to compile them. */
const OBJECT_PROGRAM_SIZE_MAX = 50_000;

/** Bounds the work of regular expressions for one request, which blocks all others, to some tens of milliseconds. */
export const MATCH_STEPS_MAX = 1_000_000;

/** The program size that one Ingress's or route's expressions have used so far. */
export interface ProgramSizes {
  total: number;
}

/** Compiles an RE2 expression, or returns the reason why it is invalid. */
export function compilePattern(text: string, flags = 0, sizes: ProgramSizes = { total: 0 }): RE2JS | string {
  if (text.length > PATTERN_LENGTH_MAX) return `longer than ${PATTERN_LENGTH_MAX} characters`;
  if (sizes.total > OBJECT_PROGRAM_SIZE_MAX) return 'the expressions of this object are too complex together';
  try {
    const pattern = RE2JS.compile(text, flags);
    sizes.total += pattern.programSize();
    return pattern.programSize() > PROGRAM_SIZE_MAX ? 'too complex' : pattern;
  } catch (error) {
    return (error as Error).message;
  }
}

/** A path rule that is a regular expression. As in ingress-nginx, it ignores case and is anchored at the start of the path. */
export class PathPattern {
  readonly #pattern: RE2JS;
  /** In lowercase. */
  readonly #prefix: string;
  readonly isExact: boolean;

  private constructor(pattern: RE2JS, pathType: string) {
    this.#pattern = pattern;
    this.#prefix = literalPrefix(pattern.pattern()).toLowerCase();
    this.isExact = pathType === 'Exact';
  }

  /** Returns the pattern, or the reason why it is invalid. With the path type `Exact`, it must match the whole path. */
  static compile(
    rule: { readonly path: string; readonly pathType: string },
    sizes?: ProgramSizes,
  ): PathPattern | string {
    const pattern = compilePattern(rule.path, RE2JS.CASE_INSENSITIVE, sizes);
    return typeof pattern === 'string' ? pattern : new PathPattern(pattern, rule.pathType);
  }

  /** An upper bound of the steps that `matches` takes; 0 if the path does not start with the pattern's literal prefix. */
  stepsFor(path: string): number {
    const isCandidate = path.slice(0, this.#prefix.length).toLowerCase() === this.#prefix;
    return isCandidate ? path.length * this.#pattern.programSize() : 0;
  }

  /** @param path a normalized path */
  matches(path: string): boolean {
    return this.#match(path) !== undefined;
  }

  /**
   * Replaces the whole path with `target`, in which `$1` to `$9` are capture groups. A query in the target comes before the
   * request's; a trailing `?` drops the request's.
   * @param query empty, or with its leading `?`
   */
  rewrite({ path, query }: { readonly path: string; readonly query: string }, target: string): string {
    const match = this.#match(normalizePath(path));
    const expand = (template: string, encode: (group: string) => string): string =>
      template.replaceAll(/\$(\d)/gu, (_, digit: string) =>
        encode(Number(digit) > this.#pattern.groupCount() ? '' : (match?.group(Number(digit)) ?? '')),
      );
    const [, targetPath = '', targetQuery, drop] = /^([^?]*)(?:\?(.*?))??(\?)?$/u.exec(target) ?? [];
    const rewritten = encodePath(expand(targetPath, (group) => group)).replace(/^\/*/u, '/');
    const parameters = [
      expand(targetQuery ?? '', (group) => encodePath(group).replaceAll(/[&+;=]/gu, encodeURIComponent)),
      drop === undefined ? query.slice(1) : '',
    ].filter((each) => each !== '');
    return parameters.length === 0 ? rewritten : `${rewritten}?${parameters.join('&')}`;
  }

  #match(path: string): ReturnType<RE2JS['matcher']> | undefined {
    const matcher = this.#pattern.matcher(path);
    return (this.isExact ? matcher.matches() : matcher.lookingAt()) ? matcher : undefined;
  }
}

/** A literal text with which every match of the expression starts. The expression need not be valid. */
export function literalPrefix(expression: string): string {
  // An alternative outside of a plain group may start with anything.
  if (expression.replaceAll(/(?<!\\)\([^()[\]\\]*\)/gu, '').includes('|')) return '/';
  const end = expression.search(/[$()*+.?[\\\]^{|}]|[^ -~]/u);
  if (end === -1) return expression;
  // These quantifiers make the character before them optional.
  return expression.slice(0, '*?{'.includes(expression.charAt(end)) ? Math.max(end - 1, 0) : end);
}
