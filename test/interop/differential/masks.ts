/** Masks the parts of an answer that differ between any two servers: UIDs, versions, times, generated names and addresses. */
import { hash } from 'node:crypto';
import { maskManagedFields } from './managed-fields-mask.ts';
import type { Answer } from './request.ts';

const DAY_MS = 86_400_000;
/** Longer strings and larger maps are replaced by their digest, to keep the recordings small. */
const TEXT_CHARS_MAX = 20_000;
const KEYS_MAX = 500;
const times = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/gu;
/** Upstream quotes the stored object when a patch makes it undecodable. */
const quotedObject = /(Invalid value: )"(?:[^"\\]|\\.)*creationTimestamp(?:[^"\\]|\\.)*"/gu;
const storeRevision =
  /(match the ResourceVersion in record \(|ResourceVersion in object meta: |Too large resource version: \d+, current: )\d+/gu;
const comparedHeaders = [
  'allow',
  'cache-control',
  'content-type',
  'location',
  'retry-after',
  'vary',
  'warning',
  'www-authenticate',
  'x-content-type-options',
];

/** Numbers the resourceVersions of each object in the order in which they are seen: a write that changes nothing shows. */
export class VersionNumbers {
  readonly #ofObject = new Map<string, string[]>();

  numberOf(uid: string, version: string): string {
    const seen = this.#ofObject.get(uid) ?? [];
    this.#ofObject.set(uid, seen);
    if (!seen.includes(version)) seen.push(version);
    return `version ${seen.indexOf(version) + 1}`;
  }
}

const digestOf = (text: string): string => `sha256:${hash('sha256', text)}`;

function maskText(text: string, nowMs: number): string {
  const maskTime = (time: string, fraction?: string): string => {
    if (!(Math.abs(Date.parse(time) - nowMs) < DAY_MS)) return time;
    return fraction === undefined ? 'TIME' : 'MICROTIME';
  };
  const masked = text
    .replaceAll(quotedObject, '$1OBJECT')
    .replaceAll(times, maskTime)
    .replaceAll(/\b(generated-)[a-z0-9]{5}\b/gu, '$1XXXXX')
    .replaceAll(/\b(kube-api-access-)[a-z0-9]{5}\b/gu, '$1XXXXX')
    .replaceAll(/\b10\.0\.\d+\.\d+\b/gu, 'CLUSTER-IP')
    .replaceAll(/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/gu, 'UID')
    .replaceAll(/\b(192\.0\.2\.1):\d+$/gu, '$1:PORT')
    .replaceAll(storeRevision, '$1REVISION')
    .replaceAll(/\beyJ[\w-]+\.[\w-]+\.[\w-]+/gu, 'JWT');
  return masked.length > TEXT_CHARS_MAX ? digestOf(masked) : masked;
}

function nameOf(object: unknown): string {
  return (object as { metadata?: { name?: string } } | null)?.metadata?.name ?? '';
}

export class Masks {
  readonly #versions = new VersionNumbers();
  readonly #now = Date.now();

  mask(answer: Answer): Answer {
    const headers = Object.fromEntries(
      comparedHeaders.flatMap((name) => {
        const value = answer.headers[name];
        return value === undefined ? [] : [[name, maskText(value, this.#now)]];
      }),
    );
    return { status: answer.status, headers, body: this.#value(answer.body, 'object') };
  }

  #value(value: unknown, field = ''): unknown {
    if (typeof value === 'string') {
      if (field === 'continue') return value === '' ? '' : 'CONTINUE';
      return maskText(value, this.#now);
    }
    if (typeof value === 'number' && /nodePort$/iu.test(field)) return 'NODE-PORT';
    if (Array.isArray(value)) return this.#list(value, field);
    if (typeof value !== 'object' || value === null) return value;
    const masked: Record<string, unknown> = {};
    const { uid } = value as { uid?: unknown };
    for (const [key, each] of Object.entries(value)) {
      if (key === 'resourceVersion' && typeof each === 'string' && /^\d+$/u.test(each) && each !== '0')
        masked[key] = typeof uid === 'string' && uid !== '' ? this.#versions.numberOf(uid, each) : 'VERSION';
      else masked[key] = this.#value(key === 'managedFields' ? maskManagedFields(each) : each, key);
    }
    const keys = Object.keys(masked);
    return keys.length > KEYS_MAX ? digestOf(JSON.stringify(keys.toSorted().map((key) => [key, masked[key]]))) : masked;
  }

  #list(list: readonly unknown[], field: string): unknown {
    // Ages in the cells of tables.
    if (field === 'cells')
      return list.map((each) => (/^(\d+[smhdy])+$/u.test(String(each)) ? 'AGE' : this.#value(each)));
    const masked = list.map((each) => this.#value(each));
    // Upstream does not order a list that it serves from its cache.
    return field === 'items' ? masked.toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1)) : masked;
  }
}
