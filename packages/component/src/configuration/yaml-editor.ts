import { isDeepStrictEqual } from 'node:util';
import { decodeYaml } from './yaml-decoder.ts';
import { encodeYaml } from './yaml-encoder.ts';
import { yamlLibrary } from './yaml-library.ts';

type Mapping = Readonly<Record<string, unknown>>;

/**
 * Rewrites a user's file so that it decodes to `wanted`. Unchanged top-level fields and unchanged items of top-level lists keep their
 * comments and quoting, and JSON stays JSON. If that is impossible, as when a removed item has an anchor, the file is encoded anew.
 */
export function editYaml(text: string, wanted: Mapping): string {
  if (/^\s*\{\s*"/u.test(text)) return `${JSON.stringify(wanted, undefined, 2)}\n`;
  try {
    const edited = editDocument(text, wanted);
    return isDeepStrictEqual(decodeYaml(edited).value, wanted) ? edited : encodeYaml(wanted);
  } catch {
    return encodeYaml(wanted);
  }
}

function editDocument(text: string, wanted: Mapping): string {
  const { isSeq, parseDocument } = yamlLibrary();
  // The failsafe schema interprets no scalar, so each is written as it was read.
  const parse = (source: string) => parseDocument(source, { schema: 'failsafe' });
  const nodeOf = (value: unknown): unknown => parse(encodeYaml(value)).contents;
  const document = parse(text);
  const before = (decodeYaml(text).value ?? {}) as Mapping;
  for (const [key, value] of Object.entries(wanted)) {
    const [old, node] = [before[key], document.get(key, true)];
    if (isDeepStrictEqual(old, value)) continue;
    if (isSeq(node) && Array.isArray(old) && old.length > 0 && Array.isArray(value))
      node.items = value.map(
        (item) => node.items[old.findIndex((each) => isDeepStrictEqual(each, item))] ?? nodeOf(item),
      );
    else document.set(key, Object.assign(nodeOf(value) as object, commentsOf(node)));
  }
  return document.toString({ indentSeq: false, lineWidth: 0, flowCollectionPadding: false });
}

const commentsOf = (node: unknown): object =>
  yamlLibrary().isNode(node) ? { comment: node.comment, commentBefore: node.commentBefore } : {};
