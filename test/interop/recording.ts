/**
 * Upstream's answers to the project's own requests, as JSON lines in `recordings/`:
 *
 *     ["NAME", "DIGEST", ANSWER]   the answer to a request; the digest shows whether the request has changed since
 *     ["#ID", VALUE]               a value that occurs more than once; later lines have the string "#ID" in its place
 *
 * Any other string that starts with `#` gets a second one. Keys are sorted and an ID is the digest of its value, so equal answers give
 * equal bytes.
 */
import { hash } from 'node:crypto';

/** Everything in a request that JSON can express counts toward its digest. */
export interface NamedRequest {
  readonly name: string;
}

const DIGEST_CHARS = 7;
/** A shorter value is repeated, because a reference would save little. */
const SHARED_CHARS_MIN = 28;
const NAMES_SHOWN_MAX = 10;

const digestOf = (text: string): string => hash('sha256', text, 'base64url').slice(0, DIGEST_CHARS);

function mapChildren(value: unknown, map: (child: unknown) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => map(each));
  const entries = Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([key, each]) => [key, map(each)]));
}

const withSortedKeys = (value: unknown): unknown => mapChildren(value, withSortedKeys);

/** The JSON of each value that is worth sharing. */
function repeatedValues(answers: readonly unknown[]): ReadonlySet<string> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()];
  const visit = (value: unknown): void => {
    const text = JSON.stringify(value) ?? '';
    if (text.length < SHARED_CHARS_MIN) return;
    if (seen.has(text)) repeated.add(text);
    else {
      seen.add(text);
      mapChildren(value, visit);
    }
  };
  for (const each of answers) visit(each);
  return repeated;
}

export function formatRecording(requests: readonly NamedRequest[], answers: readonly unknown[]): string {
  if (new Set(requests.map(({ name }) => name)).size < requests.length) throw new Error('request names must be unique');
  const sorted = answers.map(withSortedKeys);
  const repeated = repeatedValues(sorted);
  const lines: unknown[] = [];
  const defined = new Map<string, string>();
  const inline = (value: unknown): unknown =>
    typeof value === 'string' ? value.replace(/^#/u, '##') : mapChildren(value, encode);
  const encode = (value: unknown): unknown => {
    const text = JSON.stringify(value);
    if (!repeated.has(text)) return inline(value);
    const id = `#${digestOf(text)}`;
    if (!defined.has(id)) lines.push([id, inline(value)]);
    else if (defined.get(id) !== text) throw new Error(`two values have the ID ${id}: increase DIGEST_CHARS`);
    defined.set(id, text);
    return id;
  };
  for (const [i, request] of requests.entries()) {
    const answer = encode(sorted[i]);
    lines.push([request.name, digestOf(JSON.stringify(request)), answer]);
  }
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('');
}

/**
 * The recorded answer to each request. Answers share their repeated values, so they must not be modified.
 * @throws Error that ends with `remedy` if a request is new, has changed or was removed
 */
export function parseRecording(text: string, requests: readonly NamedRequest[], remedy: string): unknown[] {
  const shared = new Map<string, unknown>();
  const decode = (value: unknown): unknown => {
    if (typeof value !== 'string' || !value.startsWith('#')) return mapChildren(value, decode);
    return value.startsWith('##') ? value.slice(1) : shared.get(value);
  };
  const recorded = new Map<string, { readonly digest: unknown; readonly answer: unknown }>();
  for (const line of text.split('\n').filter((each) => each !== '')) {
    const [name, ...rest] = JSON.parse(line) as [string, ...unknown[]];
    if (rest.length === 1) shared.set(name, decode(rest[0]));
    else recorded.set(name, { digest: rest[0], answer: decode(rest[1]) });
  }
  const problems: string[] = [];
  const answers = requests.map((request) => {
    const entry = recorded.get(request.name);
    recorded.delete(request.name);
    if (entry === undefined) problems.push(`not recorded: ${request.name}`);
    else if (entry.digest !== digestOf(JSON.stringify(request)))
      problems.push(`changed since it was recorded: ${request.name}`);
    return entry?.answer;
  });
  // A removed request may have created what later ones read.
  problems.push(...recorded.keys().map((name) => `recorded, but no longer sent: ${name}`));
  if (problems.length === 0) return answers;
  const shown = problems.slice(0, NAMES_SHOWN_MAX);
  throw new Error([`the recording is out of date for ${problems.length} of its requests`, ...shown, remedy].join('\n'));
}
