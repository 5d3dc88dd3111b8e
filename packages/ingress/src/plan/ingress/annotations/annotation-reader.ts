import { ipBits, isDns1123Subdomain, parseCidr, type Cidr } from '@naru/api';
import { quote, type Warning } from '../../model/warning.ts';
import { parseAddress } from '../../request/endpoints.ts';

export const NGINX_PREFIX = 'nginx.ingress.kubernetes.io/';

/** The syntax of an annotation's value. */
export interface Syntax<T> {
  /** Completes the sentence "must be …". */
  readonly expected: string;
  /** Returns undefined for an invalid value. */
  parse(text: string): T | undefined;
}

export const matching = (pattern: RegExp, expected: string): Syntax<string> => ({
  expected,
  parse: (text) => (pattern.test(text) ? text : undefined),
});

/** One of the keys of `values`, in any case. */
export const oneOf = <const T>(values: Readonly<Record<string, T>>): Syntax<T> => ({
  expected: `one of ${Object.keys(values).join(', ')}`,
  parse: (text) => Object.entries(values).find(([key]) => key.toLowerCase() === text.toLowerCase())?.[1],
});

/** The spellings of Go's strconv.ParseBool. */
export const boolean: Syntax<boolean> = {
  ...oneOf({ true: true, t: true, 1: true, false: false, f: false, 0: false }),
  expected: '"true" or "false"',
};

export const integer: Syntax<number> = {
  expected: 'a whole number',
  parse: (text) => (/^\d{1,10}$/u.test(text) ? Number(text) : undefined),
};

/** The items of a comma-separated list. */
export const itemsOf = (text: string): string[] =>
  text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '');

function parseRange(value: string): Cidr | undefined {
  const ip = parseAddress(value);
  const range = ip === undefined ? parseCidr(value) : { ...ip, prefixLength: ipBits[ip.family] };
  // An IPv4-mapped range would match no client, because their addresses are unmapped.
  return range?.family === 6 && range.number >> 32n === 0xffffn ? undefined : range;
}

export const ranges = (lengthMin: number): Syntax<readonly Cidr[]> => ({
  expected: 'a comma-separated list of IP addresses or CIDRs',
  parse(value) {
    const parsed = itemsOf(value).map(parseRange);
    return parsed.length >= lengthMin && parsed.every((each) => each !== undefined) ? parsed : undefined;
  },
});

/** NAME or NAMESPACE/NAME. */
export const secretIn = (namespace: string): Syntax<string> => ({
  expected: "the name of a Secret in the Ingress's namespace",
  parse(value) {
    const name = value.startsWith(`${namespace}/`) ? value.slice(namespace.length + 1) : value;
    return isDns1123Subdomain(name).length === 0 ? name : undefined;
  },
});

/** Reads ingress-nginx annotations by their short names. It records invalid values, and which annotations were never read. */
export class AnnotationReader {
  readonly warnings: Warning[] = [];
  /** Whether the Ingress must not be served. */
  isUnavailable = false;
  readonly #annotations: Readonly<Record<string, string>>;
  readonly #read = new Set<string>();

  constructor(annotations: Readonly<Record<string, string>>) {
    this.#annotations = annotations;
  }

  has(name: string): boolean {
    return this.#annotations[NGINX_PREFIX + name] !== undefined;
  }

  hasValue(name: string): boolean {
    return (this.#annotations[NGINX_PREFIX + name]?.trim() ?? '') !== '';
  }

  /** An annotation's value. An empty one counts as missing, and an invalid one is ignored with a warning. */
  optional<T>(name: string, syntax: Syntax<T>): T | undefined {
    const text = this.#text(name) ?? '';
    const value = text === '' ? undefined : syntax.parse(text);
    if (text !== '' && value === undefined) this.ignore(name, `must be ${syntax.expected}, not ${quote(text)}`);
    return value;
  }

  /** Like `strict`, but an empty value counts as missing, because charts render unset values that way. */
  strictIfSet<T>(name: string, syntax: Syntax<T>): T | undefined {
    return this.#text(name) === '' ? undefined : this.strict(name, syntax);
  }

  /** The value of an annotation that is unsafe to ignore. An invalid one makes the Ingress unavailable. */
  strict<T>(name: string, syntax: Syntax<T>): T | undefined {
    const text = this.#text(name);
    const value = text === undefined ? undefined : syntax.parse(text);
    if (text !== undefined && value === undefined) this.refuse(name, `must be ${syntax.expected}, not ${quote(text)}`);
    return value;
  }

  ignore(name: string, problem: string): void {
    this.warnings.push({ reason: 'InvalidAnnotation', message: `Ignoring ${NGINX_PREFIX}${name}: ${problem}` });
  }

  refuse(name: string, problem: string): void {
    this.isUnavailable = true;
    const message = `Requests get 503 because ${NGINX_PREFIX}${name} ${problem}`;
    this.warnings.push({ reason: 'InvalidAnnotation', message });
  }

  /** The annotations that were not read, with their full keys. */
  unread(): (readonly [key: string, value: string])[] {
    return Object.entries(this.#annotations).filter(([key]) => !this.#read.has(key));
  }

  #text(name: string): string | undefined {
    this.#read.add(NGINX_PREFIX + name);
    return this.#annotations[NGINX_PREFIX + name]?.trim();
  }
}
