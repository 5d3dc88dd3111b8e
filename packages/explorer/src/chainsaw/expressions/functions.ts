/** The functions that Chainsaw adds to JMESPath, and the standard ones in which the library differs from Chainsaw's. */
import {
  TYPE_ANY,
  TYPE_ARRAY,
  TYPE_EXPREF,
  TYPE_NUMBER,
  TYPE_STRING,
  type InputSignature,
} from '@jmespath-community/jmespath';
import { compilePattern, equalJson } from '@naru/api';
import { decodeYaml } from '@naru/component/configuration';
import { withSortedKeys } from '../../steps/diff.ts';
import type { ClusterReader, Variables } from '../../steps/model.ts';
import { decodeMetrics } from './metrics.ts';
import { isInRange } from './semver-range.ts';

interface Definition {
  readonly parameters: InputSignature[];
  /** The library has checked the arguments against the parameters. */
  readonly call: (...args: never[]) => unknown;
}

const any = { types: [TYPE_ANY] };
const array = { types: [TYPE_ARRAY] };
const number = { types: [TYPE_NUMBER] };
const reference = { types: [TYPE_EXPREF] };
const string = { types: [TYPE_STRING] };

const define = (parameters: InputSignature[], call: Definition['call']): Definition => ({ parameters, call });
const parseJson = define([string], (text: string): unknown => JSON.parse(text));

function toNumber(value: unknown): number | null {
  if (typeof value !== 'string') return typeof value === 'number' ? value : null;
  return /^[\d.eE+-]+$/u.test(value) && Number.isFinite(Number(value)) ? Number(value) : null;
}

/** As Go's encoding/json writes it. */
const toJson = (value: unknown): string =>
  JSON.stringify(withSortedKeys(value)).replaceAll(/[<>&]/gu, (each) => `\\u00${each.codePointAt(0)?.toString(16)}`);

/** A negative count replaces all. */
function replace(text: string, old: string, replacement: string, count: number): string {
  let done = 0;
  return text.replaceAll(old, () => (count < 0 || done++ < count ? replacement : old));
}

function matchesWildcard(pattern: string, text: string): boolean {
  const escaped = pattern.replaceAll(/[\\^$.+()[\]{}|]/gu, String.raw`\$&`);
  return compilePattern(`(?s)${escaped.replaceAll('?', '.').replaceAll('*', '.*')}`).matches(text);
}

function timeOf(text: string): number {
  const ms = /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/u.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(ms)) throw new Error(`"${text}" is not an RFC 3339 time`);
  return ms;
}

type Address = [client: ClusterReader, apiVersion: string, kind: string, namespace?: string, name?: string];

const find = (...[client, apiVersion, kind, namespace = '', name = '']: Address): readonly object[] =>
  client.find({ apiVersion, kind, metadata: { namespace, name } }) ?? [];

function get(...address: Address): object {
  const [object] = find(...address);
  if (object === undefined) throw new Error(`${address[2]}/${address[4]} does not exist`);
  return object;
}

/** @param callStandard calls one of the library's functions */
export function functionsOf(
  env: Variables,
  callStandard: (name: string, args: unknown[]) => unknown,
): Record<string, Definition> {
  const sortBy = (items: unknown[], key: unknown): unknown[] => callStandard('sort_by', [items, key]) as unknown[];
  return {
    contains: define([{ types: [TYPE_STRING, TYPE_ARRAY] }, any], (whole: string | unknown[], part: unknown) =>
      typeof whole === 'string'
        ? typeof part === 'string' && whole.includes(part)
        : whole.some((each) => equalJson(each, part)),
    ),
    max_by: define(
      [array, reference],
      (items: unknown[], key: unknown) => sortBy(items.toReversed(), key).at(-1) ?? null,
    ),
    min_by: define([array, reference], (items: unknown[], key: unknown) => sortBy(items, key)[0] ?? null),
    replace: define([string, string, string, number], replace),
    sort: define([array], (items: unknown[]) => sortBy(items, { type: 'Current', expref: true })),
    to_number: define([any], toNumber),
    to_string: define([any], (value: unknown) => (typeof value === 'string' ? value : toJson(value))),

    as_string: define([any], (value: unknown) => (typeof value === 'string' ? value : null)),
    at: define([array, number], (items: unknown[], index: number) => items[index] ?? null),
    base64_decode: define([string], (text: string) => Buffer.from(atob(text), 'latin1').toString()),
    base64_encode: define([string], (text: string) => Buffer.from(text).toString('base64')),
    concat: define([string, string], (left: string, right: string) => left + right),
    env: define([string], (name: string) => (Object.hasOwn(env, name) ? (env[name] ?? '') : '')),
    json_parse: parseJson,
    parse_json: parseJson,
    parse_yaml: define([string], (text: string) => decodeYaml(text).value ?? null),
    regex_match: define([string, { types: [TYPE_STRING, TYPE_NUMBER] }], (pattern: string, text: string | number) =>
      compilePattern(pattern).matcher(String(text)).find(),
    ),
    semver_compare: define([string, string], isInRange),
    time_between: define(
      [string, string, string],
      (time: string, start: string, end: string) => timeOf(start) < timeOf(time) && timeOf(time) < timeOf(end),
    ),
    to_lower: define([string], (text: string) => text.toLowerCase()),
    to_upper: define([string], (text: string) => text.toUpperCase()),
    trim_space: define([string], (text: string) => text.trim()),
    wildcard: define([string, string], matchesWildcard),
    x_k8s_exists: define([any, string, string, string, string], (...address: Address) => find(...address).length > 0),
    x_k8s_get: define([any, string, string, string, string], get),
    x_k8s_list: define([any, string, string, { ...string, optional: true }], (...address: Address) => ({
      apiVersion: address[1],
      kind: `${address[2]}List`,
      items: find(...address),
    })),
    x_k8s_server_version: define([any], (client: ClusterReader) => client.version()),
    x_metrics_decode: define([string], decodeMetrics),
  };
}
