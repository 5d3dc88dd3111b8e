/** Decodes YAML to a JSON value as sigs.k8s.io/yaml does, with YAML 1.1 scalars, merge keys and alias expansion. */
import type { Alias, ParsedNode, Scalar, YAMLMap } from 'yaml';
import { decodeText } from './decode-text.ts';
import { yamlLibrary } from './yaml-library.ts';
import { DEPTH_MAX, lineAt, parseYaml, TOO_DEEP, UNSUPPORTED_KEY, YamlError } from './yaml-parser.ts';
import { resolvePlain, resolveTagged, type YamlScalar } from './yaml-scalar.ts';

/** The maximum number of characters that alias expansion may add. It equals the request body limit. */
const ALIASED_TEXT_MAX = 3 * 1024 * 1024;
/** The maximum number of duplicate keys to report. */
const DUPLICATES_MAX = 100;
const CORE_TAG_PREFIX = 'tag:yaml.org,2002:';

export interface DecodedYaml {
  /** Undefined if the input is empty or has only comments. */
  readonly value: unknown;
  /** An error message in upstream's wording for each duplicate key. The last value wins. */
  readonly duplicates: readonly string[];
  /** Set if `firstDocument` caused documents to be skipped. */
  readonly hasMoreDocuments?: true;
}

export interface YamlOptions {
  /** Converts each integer. The default rounds it to a `number`. */
  readonly integerOf?: (exact: bigint) => unknown;
  /** Skips the documents after the first. By default they are an error. */
  readonly firstDocument?: boolean;
}

/** Decodes a single YAML document. @throws YamlError, EncodingError. */
export function decodeYaml(
  input: Uint8Array | string,
  { integerOf = Number, firstDocument = false }: YamlOptions = {},
): DecodedYaml {
  const text = (typeof input === 'string' ? input : decodeText(input))
    .replaceAll(/\r\n?/gu, '\n')
    // The `yaml` package rejects a blank or comment line that starts with a tab when it follows a block scalar.
    .replaceAll(/(?<=\n)\t[ \t]*(?=[#\n]|$)/gu, '');
  const control = /[^\t\n\u0020-\u007e\u0085\u00a0-\ufefe\uff00-\ufffd\u{10000}-\u{10ffff}]/u.exec(text);
  if (control !== null) throw new YamlError(`${lineAt(text, control.index)}: control characters are not allowed`);
  let more: Pick<DecodedYaml, 'hasMoreDocuments'> = {};
  const root = parseYaml(text, () => {
    if (!firstDocument) throw new YamlError('expected a single document, but found more');
    more = { hasMoreDocuments: true };
  });
  if (root === undefined) return { value: undefined, duplicates: [] };
  const decoder = new NodeDecoder(text, root, integerOf);
  return { value: decoder.decode(root, 0), duplicates: decoder.duplicates, ...more };
}

/** Converts YAML nodes to JSON values. Each alias expands to a separate copy, so the caller may mutate the result. */
class NodeDecoder {
  readonly duplicates: string[] = [];
  readonly #yaml = yamlLibrary();
  readonly #text: string;
  readonly #integerOf: (exact: bigint) => unknown;
  readonly #targets = new Map<Alias, ParsedNode>();
  readonly #expanding = new Set<Alias>();
  #decoded = 0;
  #aliased = 0;
  #aliasedText = 0;

  constructor(text: string, root: ParsedNode, integerOf: (exact: bigint) => unknown) {
    this.#text = text;
    this.#integerOf = integerOf;
    this.#resolveAliases(root, new Map());
  }

  /** `node` is null for an omitted value, as in `{a}`. */
  decode(node: ParsedNode | null, depth: number): unknown {
    this.#count();
    if (node === null) return null;
    const { isAlias, isScalar, isSeq } = this.#yaml;
    if (isAlias(node)) return this.#expand(node, (target) => this.decode(target, depth));
    if (isScalar(node)) {
      const value = this.#scalar(node);
      if (typeof value === 'number' && !Number.isFinite(value)) throw this.#error(node, `unsupported value: ${value}`);
      return typeof value === 'bigint' ? this.#integerOf(value) : value;
    }
    if (depth >= DEPTH_MAX) throw new YamlError(TOO_DEEP);
    if (isSeq(node)) {
      const list: unknown[] = [];
      for (const item of node.items) list.push(this.decode(item, depth + 1));
      return list;
    }
    const object: Record<string, unknown> = {};
    this.#entries(node, object, depth);
    return object;
  }

  /**
   * Resolves each alias to the latest preceding anchor of that name in one pass. The `yaml` package's own lookup rescans the
   * document for every alias.
   */
  #resolveAliases(node: ParsedNode | null, anchors: Map<string, ParsedNode>): void {
    if (node === null) return;
    const { isAlias, isMap, isSeq } = this.#yaml;
    if (isAlias(node)) {
      const target = anchors.get(node.source);
      if (target === undefined) throw this.#error(node, `unknown anchor '${node.source}' referenced`);
      this.#targets.set(node, target);
      return;
    }
    if (node.anchor !== undefined) anchors.set(node.anchor, node);
    if (isSeq(node)) for (const item of node.items) this.#resolveAliases(item, anchors);
    else if (isMap(node))
      for (const { key, value } of node.items) {
        this.#resolveAliases(key, anchors);
        this.#resolveAliases(value, anchors);
      }
  }

  /** Applies a map's entries in order, so a merge key overrides the keys that precede it. */
  #entries(map: YAMLMap.Parsed, object: Record<string, unknown>, depth: number): void {
    for (const { key, value: node } of map.items) {
      if (this.#isMergeKey(key)) {
        // Earlier maps take precedence.
        const sources = node !== null && this.#yaml.isSeq(node) ? node.items.toReversed() : [node ?? key];
        for (const source of sources) this.#merge(source, object, depth);
        continue;
      }
      const name = this.#key(key);
      const value = this.decode(node, depth + 1);
      if (Object.hasOwn(object, name) && this.duplicates.length < DUPLICATES_MAX)
        this.duplicates.push(`${this.#line(node ?? key)}: key ${JSON.stringify(name)} already set in map`);
      // Assigning to `__proto__` would set the object's prototype.
      if (name === '__proto__')
        Object.defineProperty(object, name, { value, writable: true, enumerable: true, configurable: true });
      else object[name] = value;
    }
  }

  #merge(node: ParsedNode, object: Record<string, unknown>, depth: number): void {
    this.#count();
    if (this.#yaml.isAlias(node)) this.#expand(node, (target) => this.#merge(target, object, depth));
    else if (this.#yaml.isMap(node)) this.#entries(node, object, depth);
    else throw this.#error(node, 'map merge requires map or sequence of maps as the value');
  }

  #key(node: ParsedNode): string {
    this.#count();
    if (this.#yaml.isAlias(node)) return this.#expand(node, (target) => this.#key(target));
    const value = this.#yaml.isScalar(node) ? this.#scalar(node) : null;
    if (value === null) throw this.#error(node, UNSUPPORTED_KEY);
    return String(value);
  }

  #scalar(node: Scalar.Parsed): YamlScalar {
    const { tag } = node;
    const text = this.#endsWithoutLineBreak(node) ? node.source.replace(/\n$/u, '') : node.source;
    if (this.#expanding.size > 0) {
      this.#aliasedText += text.length;
      if (this.#aliasedText > ALIASED_TEXT_MAX) throw excessive();
    }
    if (tag === undefined) return node.type === 'PLAIN' ? resolvePlain(text) : text;
    if (!tag.startsWith(CORE_TAG_PREFIX)) return text;
    try {
      return resolveTagged(tag.slice(CORE_TAG_PREFIX.length), text);
    } catch (error) {
      throw this.#error(node, (error as Error).message);
    }
  }

  /** Whether a block scalar ends the input in mid-line. The `yaml` package then adds a line break, and go-yaml does not. */
  #endsWithoutLineBreak({ type, range }: Scalar.Parsed): boolean {
    const text = this.#text;
    if (range[1] < text.length || (type !== 'BLOCK_LITERAL' && type !== 'BLOCK_FOLDED')) return false;
    return text.slice(text.lastIndexOf('\n') + 1).trim() !== '';
  }

  #isMergeKey(node: ParsedNode): boolean {
    if (!this.#yaml.isScalar(node) || node.source !== '<<') return false;
    return node.tag === undefined ? node.type === 'PLAIN' : node.tag === `${CORE_TAG_PREFIX}merge`;
  }

  #expand<T>(alias: Alias.Parsed, read: (target: ParsedNode) => T): T {
    const target = this.#targets.get(alias);
    if (target === undefined) throw new Error('every alias must be resolved');
    if (this.#expanding.has(alias)) throw this.#error(alias, 'the value of an anchor contains itself');
    this.#expanding.add(alias);
    const value = read(target);
    this.#expanding.delete(alias);
    return value;
  }

  /** Counts a node against upstream's aliasing limit: the larger a document, the smaller the share that may come from aliases. */
  #count(): void {
    this.#decoded++;
    if (this.#expanding.size > 0) this.#aliased++;
    if (this.#aliased <= 100 || this.#decoded <= 1000) return;
    const [low, high] = [400_000, 4_000_000];
    const large = Math.min(1, Math.max(0, (this.#decoded - low) / (high - low)));
    if (this.#aliased / this.#decoded > 0.99 - 0.89 * large) throw excessive();
  }

  #line(node: ParsedNode): string {
    return lineAt(this.#text, node.range[0]);
  }

  #error(node: ParsedNode, why: string): YamlError {
    return new YamlError(`${this.#line(node)}: ${why}`);
  }
}

function excessive(): YamlError {
  return new YamlError('document contains excessive aliasing');
}

/** Splits a stream of documents as kubectl does. Unlike YAML, it ends the last line, and needs no space between a separator and a comment. */
export function splitYamlDocuments(text: string): string[] {
  return (/(?:^|\n)[ \t]*$/u.test(text) ? text : `${text}\n`)
    .split(/(?<=^|\n)(?=---(?:[\s#]|$))/u)
    .map((each) => each.replace(/^---#/u, '--- #'));
}
