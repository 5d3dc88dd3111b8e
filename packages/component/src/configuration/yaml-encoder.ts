import { types } from 'node:util';
import type { Node, ScalarTag } from 'yaml';
import { yamlLibrary } from './yaml-library.ts';
import { resolvePlain } from './yaml-scalar.ts';

/**
 * Deeper levels are written as JSON, which is valid YAML. The `yaml` package's writer overflows the stack well below DEPTH_MAX.
 */
const BLOCK_DEPTH_MAX = 200;

/** Characters that go-yaml rejects or reads as line breaks, and that JSON.stringify does not escape. */
const unprintable = /[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/gu;
/** Strings that, as the `yaml` package writes them, would not round-trip through our decoder or go-yaml. */
const needsEscapes = /^(?:[ \t\n]+$|\n*\t)|[\p{Cc}\p{Cs}](?<![\t\n])|\n[ \t]+\n*$/u;
/** Strings that would otherwise be read as a YAML 1.1 merge key, value key or timestamp, or as a document marker. */
const needsQuotes = /^(?:<<|=|\d{4}-\d\d?-\d\d?(?:[Tt ]+\d.*)?|(?:---|\.\.\.).*)$/u;

/** Text that is emitted without quoting or escaping. */
class Verbatim {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

const verbatimTag: ScalarTag = {
  tag: '!verbatim',
  default: true,
  identify: (value) => value instanceof Verbatim,
  resolve: (text) => text,
  stringify: ({ value }) => (value as Verbatim).text,
};

/** Encodes a JSON value as YAML that has the same meaning in YAML 1.1 and 1.2. For example, the string "no" is quoted. */
export function encodeYaml(value: unknown): string {
  if (value === undefined) return '';
  const { Document } = yamlLibrary();
  const document = new Document(undefined, { compat: 'yaml-1.1', customTags: [verbatimTag] });
  document.contents = nodeOf(value, 0);
  return document.toString({ indentSeq: false, lineWidth: 0, singleQuote: true });
}

function nodeOf(value: unknown, depth: number): Node {
  const { Pair, Scalar, YAMLMap, YAMLSeq } = yamlLibrary();
  // The `yaml` package indents a block scalar incorrectly at the root.
  if (typeof value === 'string') return depth === 0 ? singleLineNodeOf(value) : stringNodeOf(value);
  // YAML 1.1 reads 1e+21 as a string.
  if (typeof value === 'number' && /^-?\de/u.test(String(value)))
    return new Scalar(new Verbatim(String(value).replace('e', '.e')));
  // A boxed number is a 64-bit integer that prints its exact digits.
  if (types.isNumberObject(value)) return new Scalar(new Verbatim(JSON.stringify(value)));
  if (typeof value !== 'object' || value === null) return new Scalar(value ?? null);
  if (depth >= BLOCK_DEPTH_MAX) return jsonNodeOf(value);
  if (Array.isArray(value)) {
    const list = new YAMLSeq();
    list.items = value.map((item) => nodeOf(item, depth + 1));
    return list;
  }
  const map = new YAMLMap();
  for (const [key, item] of Object.entries(value))
    if (item !== undefined) map.items.push(new Pair(singleLineNodeOf(key), nodeOf(item, depth + 1)));
  return map;
}

function singleLineNodeOf(text: string): Node {
  return text.includes('\n') ? jsonNodeOf(text) : stringNodeOf(text);
}

function stringNodeOf(text: string): Node {
  if (text.search(unprintable) !== -1 || needsEscapes.test(text)) return jsonNodeOf(text);
  const node = new (yamlLibrary().Scalar)(text);
  if (needsQuotes.test(text) || resolvePlain(text) !== text) node.type = 'QUOTE_SINGLE';
  return node;
}

function jsonNodeOf(value: unknown): Node {
  const escape = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return new (yamlLibrary().Scalar)(new Verbatim(JSON.stringify(value).replaceAll(unprintable, escape)));
}
