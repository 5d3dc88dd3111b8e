/**
 * Parses YAML into the `yaml` package's nodes, leaving scalars as text. It drives the package's lexer, parser and composer
 * directly, because `parseDocument` has no depth limit, overflows the stack below DEPTH_MAX, and allocates an Error for every
 * syntax error.
 */
import type { CST, ParsedNode } from 'yaml';
import { lexYaml, withStandardEscapes } from './yaml-lexer.ts';
import { yamlLibrary } from './yaml-library.ts';

/**
 * Maximum nesting of objects and lists in YAML and JSON. Upstream's decoders allow 10,000; the code that walks values here is
 * recursive, and the stack has room for this many levels.
 */
export const DEPTH_MAX = 1000;
export const TOO_DEEP = `exceeded max depth of ${DEPTH_MAX}`;
export const UNSUPPORTED_KEY = 'unsupported map key: it must be a string, a number or a boolean';
/** The maximum nesting depth passed to the recursive composer in one piece. */
const COMPOSE_DEPTH_MAX = 100;

/** A YAML syntax or decoding error. The message names the line, and uses upstream's wording where there is one. */
export class YamlError extends Error {
  override readonly name = 'YamlError';

  constructor(why: string) {
    super(`yaml: ${why}`);
  }
}

type Collection = CST.BlockMap | CST.BlockSequence | CST.FlowCollection;

/** Formats the line that contains `offset`, as in `line 3`. */
export function lineAt(text: string, offset: number): string {
  let line = 1;
  for (let at = text.indexOf('\n'); at !== -1 && at < offset; at = text.indexOf('\n', at + 1)) line++;
  return `line ${line}`;
}

/**
 * The root of the first non-empty document; undefined if there is none. `onMoreDocuments` is called if another follows. Line
 * breaks must be LF. @throws YamlError
 */
export function parseYaml(text: string, onMoreDocuments: () => void): ParsedNode | undefined {
  const directives: CST.Token[] = [];
  let document: CST.Document | undefined;
  for (const token of tokensOf(text)) {
    if (token.type === 'error') throw new YamlError(`${lineAt(text, token.offset)}: ${token.message}`);
    if (token.type === 'directive' && document === undefined) directives.push(token);
    if (token.type === 'doc-end' && token.end?.some(({ source }) => /^[^\s#]/u.test(source)) === true)
      throw new YamlError(`${lineAt(text, token.offset)}: unexpected content after the end of the document`);
    if (token.type !== 'document' || isEmpty(token)) continue;
    if (document !== undefined) {
      onMoreDocuments();
      break;
    }
    document = token;
  }
  if (document === undefined) return undefined;

  const detached = detachDeepCollections(text, document);
  const root = compose(text, [...directives, document]);
  if (detached.size > 0) reattach(root, detached, compose(text, [...directives, documentOf([...detached.values()])]));
  return root;
}

function isEmpty({ value, start }: CST.Document): boolean {
  return value === undefined && !start.some(({ type }) => type === 'tag');
}

/** Yields the top-level tokens. Blank and comment lines bypass the parser, which takes quadratic time on long runs of them. */
function* tokensOf(text: string): Generator<CST.Token> {
  const { CST: cst, Parser } = yamlLibrary();
  const parser = new Parser();
  /** Whitespace and comment that begin the current line; undefined once the line has content. */
  let leading: string[] | undefined = [];
  let isScalar = false;
  for (const lexeme of lexYaml(text)) {
    if (leading !== undefined && !isScalar) {
      if (lexeme === '\n') {
        parser.offset += leading.join('').length + 1;
        leading = [];
        continue;
      }
      if (/^[ \t#]/u.test(lexeme)) {
        leading.push(lexeme);
        continue;
      }
      for (const each of leading) yield* parser.next(each);
    }
    const source = !isScalar && lexeme.startsWith('"') ? withStandardEscapes(lexeme) : lexeme;
    yield* parser.next(source);
    parser.offset += lexeme.length - source.length;
    // The parser's stack also holds the document and a scalar, hence the 2.
    if (parser.stack.length > DEPTH_MAX + 2) throw new YamlError(`${lineAt(text, parser.offset)}: ${TOO_DEEP}`);
    leading = lexeme.endsWith('\n') ? [] : undefined;
    isScalar = !isScalar && lexeme === cst.SCALAR;
  }
  yield* parser.end();
}

/**
 * Cuts the tree at every COMPOSE_DEPTH_MAX-th level by emptying the collections there. Maps each emptied token to a copy that
 * keeps the items.
 */
function detachDeepCollections(text: string, document: CST.Document): ReadonlyMap<CST.Token, Collection> {
  const { isCollection } = yamlLibrary().CST;
  const detached = new Map<CST.Token, Collection>();
  const visit = (token: CST.Token | undefined, depth: number): void => {
    if (!isCollection(token)) return;
    for (const { key, value } of token.items) {
      if (isCollection(key)) throw new YamlError(`${lineAt(text, key.offset)}: ${UNSUPPORTED_KEY}`);
      visit(value, depth + 1);
    }
    if (depth % COMPOSE_DEPTH_MAX !== 0) return;
    detached.set(token, { ...token });
    token.items = [];
  };
  visit(document.value, 1);
  return detached;
}

/** Wraps the collections in a document, as the items of one sequence. */
function documentOf(collections: readonly Collection[]): CST.Document {
  const at = { offset: 0, indent: 0 };
  const items = collections.map((value) => ({ start: [{ type: 'seq-item-ind', source: '-', ...at } as const], value }));
  return {
    type: 'document',
    offset: 0,
    start: [
      { type: 'doc-start', source: '---', ...at },
      { type: 'newline', source: '\n', ...at },
    ],
    value: { type: 'block-seq', items, ...at },
  };
}

/** Reverses `detachDeepCollections`: refills each emptied collection under `root` from its counterpart in `composed`. */
function reattach(root: ParsedNode, detached: ReadonlyMap<CST.Token, Collection>, composed: ParsedNode): void {
  const { isCollection, isPair, isSeq } = yamlLibrary();
  const byToken = new Map(isSeq<ParsedNode>(composed) ? composed.items.map((node) => [node.srcToken, node]) : []);
  const pending: unknown[] = [root];
  for (const node of pending) {
    if (isPair(node)) pending.push(node.value);
    if (!isCollection(node)) continue;
    const full = node.srcToken === undefined ? undefined : byToken.get(detached.get(node.srcToken));
    if (isCollection(full)) node.items = full.items;
    for (const item of node.items) pending.push(item);
  }
}

function compose(text: string, tokens: readonly CST.Token[]): ParsedNode {
  const composer = new (yamlLibrary().Composer)({
    schema: 'failsafe',
    resolveKnownTags: false,
    merge: false,
    // The `yaml` package's duplicate key check is quadratic, so the decoder reports duplicates instead.
    uniqueKeys: false,
    // Accepts keys of more than 1024 characters.
    strict: false,
    keepSourceTokens: true,
  });
  let failure: YamlError | undefined;
  // Replaces the handler that collects all errors and warnings, so that composing stops at the first error.
  Object.assign(composer, {
    onError(at: number | readonly number[] | CST.Token, _code: string, message: string, isWarning?: boolean) {
      if (isWarning === true || message.startsWith('Comments must be separated')) return;
      const offset = typeof at === 'number' ? at : 'offset' in at ? at.offset : (at[0] ?? 0);
      failure ??= new YamlError(`${lineAt(text, offset)}: ${message}`);
      throw failure;
    },
  });
  const [document] = composer.compose(tokens);
  if (document?.contents === undefined || document.contents === null) throw new Error('expected a YAML node');
  return document.contents;
}
