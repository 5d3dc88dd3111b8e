/** Groups of hollow nodes, and the text forms of a node's labels, taints and capacity. */
import type { KubeObject, Taint } from '../object.ts';
import { tryParseQuantity } from '../quantity.ts';
import { isDns1123Label, isQualifiedName, isValidLabelValue } from '../validation.ts';

/** Hollow nodes with the same settings. */
export interface NodeGroup {
  readonly count: number;
  /** The nodes are named `NAME-1`, `NAME-2` and so on; groups with the same name share one sequence. Default: `node`. */
  readonly name?: string | undefined;
  /** The nodes are spread over these zones. Default: `zone-1` to `zone-3`. */
  readonly zones?: readonly string[] | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly taints?: readonly Taint[] | undefined;
  /** Overrides the default capacity, by resource name. */
  readonly capacity?: Readonly<Record<string, string>> | undefined;
}

export interface GroupedNode {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
  readonly capacity: Readonly<Record<string, string>>;
}

/** The most hollow nodes that a cluster starts with: Kubernetes' own limit. */
export const HOLLOW_NODES_MAX = 5000;

/** Whether a Node asks for a simulated kubelet. The annotation is kwok's, which the autoscalers' kwok providers set. */
export const isFakeNode = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.['kwok.x-k8s.io/node'] === 'fake';

/** With the value `true` on a Node, stops its kubelet if that runs in a shared process. */
export const NODE_DOWN_ANNOTATION = 'hollow.naru.dev/down';

export const taintEffects: readonly string[] = ['NoSchedule', 'PreferNoSchedule', 'NoExecute'];

/** With its number, a node's name must fit the value of the hostname label. */
const NAME_LENGTH_MAX = 63 - `-${HOLLOW_NODES_MAX}`.length;

const defaultZones = ['zone-1', 'zone-2', 'zone-3'];

/** The region and zone labels of a group's node, counted from 1. */
export function nodeTopology(i: number, zones: readonly string[] = defaultZones): Readonly<Record<string, string>> {
  return {
    'topology.kubernetes.io/region': 'local',
    'topology.kubernetes.io/zone': zones[(i - 1) % zones.length] ?? '',
  };
}

/** Parses `KEY=VALUE`. */
export function parseLabel(text: string): readonly [key: string, value: string] | undefined {
  const [, key, value] = /^([^=]+)=(.*)$/u.exec(text) ?? [];
  return key === undefined || value === undefined ? undefined : [key, value];
}

const isAmount = (text: string): boolean => tryParseQuantity(text) !== undefined && !text.startsWith('-');

const isCounted = (resource: string): boolean => resource === 'pods' || resource.includes('/');

/** Parses `RESOURCE=QUANTITY`. */
export function parseCapacity(text: string): readonly [resource: string, quantity: string] | undefined {
  const pair = parseLabel(text);
  return pair !== undefined && pair[1] !== '' && isAmount(pair[1]) ? pair : undefined;
}

/** Parses `KEY[=VALUE]:EFFECT`. */
export function parseTaint(text: string): Taint | undefined {
  const [, key, value, effect] = /^([^=:]+)(?:=([^:]*))?:(\w+)$/u.exec(text) ?? [];
  if (key === undefined || effect === undefined || !taintEffects.includes(effect)) return undefined;
  return { key, effect, ...(value === undefined ? {} : { value }) };
}

/** Why the API server would refuse a group's Nodes; undefined if it would not. */
export function nodeGroupProblem(group: NodeGroup): string | undefined {
  const { count, name = 'node', zones = defaultZones, labels = {}, taints = [], capacity = {} } = group;
  const check = (what: string, value: string, rule: (value: string) => readonly string[]): readonly string[] =>
    rule(value).map((problem) => `${what} ${JSON.stringify(value)}: ${problem}`);
  const unless = (isValid: boolean, problem: string): readonly string[] => (isValid ? [] : [problem]);
  return [
    unless(
      Number.isInteger(count) && count >= 0 && count <= HOLLOW_NODES_MAX,
      `count must be an integer from 0 to ${HOLLOW_NODES_MAX}`,
    ),
    check('name', name, isDns1123Label),
    unless(name.length <= NAME_LENGTH_MAX, `name must be no more than ${NAME_LENGTH_MAX} characters`),
    unless(zones.length > 0 && !zones.includes(''), 'a zone needs a name'),
    ...zones.map((zone) => check('zone', zone, isValidLabelValue)),
    ...Object.entries(labels).flatMap(([key, value]) => [
      check('label', key, isQualifiedName),
      check('label value', value, isValidLabelValue),
    ]),
    ...taints.flatMap(({ key, value = '', effect }, i) => [
      check('taint', key, isQualifiedName),
      check('taint value', value, isValidLabelValue),
      unless(taintEffects.includes(effect), `a taint's effect must be one of ${taintEffects.join(', ')}`),
      unless(taints.findIndex((each) => each.key === key && each.effect === effect) === i, `duplicate taint ${key}`),
    ]),
    ...Object.entries(capacity).flatMap(([resource, quantity]) => [
      check('resource', resource, isQualifiedName),
      unless(isAmount(quantity), `capacity of ${resource}: ${JSON.stringify(quantity)} is not a quantity`),
      unless(
        !isCounted(resource) || Number.isInteger(tryParseQuantity(quantity)?.toNumber()),
        `capacity of ${resource} must be an integer`,
      ),
    ]),
  ].flat()[0];
}

export const NODE_GROUP_SYNTAX =
  'count=N[,name=NAME][,zone=ZONE]…[,label=KEY=VALUE]…[,taint=KEY=VALUE:EFFECT]…[,capacity=RESOURCE=QUANTITY]…';

/** Separates the groups in one flag value. */
export const NODE_GROUP_SEPARATOR = ';';

/** Parses a group in `NODE_GROUP_SYNTAX`. @returns the group, or an error message */
export function parseNodeGroup(text: string): NodeGroup | string {
  const fields = Map.groupBy(text.split(','), (item) => item.split('=', 1)[0] ?? '');
  const take = (field: string): readonly string[] => {
    const items = fields.get(field) ?? [];
    fields.delete(field);
    return items.map((item) => item.slice(field.length + 1));
  };
  const [counts, names, zones] = [take('count'), take('name'), take('zone')];
  const labels = take('label').map(parseLabel);
  const taints = take('taint').map(parseTaint);
  const capacity = take('capacity').map(parseCapacity);
  const isWhole = <T>(all: readonly (T | undefined)[]): all is readonly T[] => !all.includes(undefined);
  if (fields.size > 0 || !/^\d+$/u.test(counts.join()) || names.length > 1) return `must be ${NODE_GROUP_SYNTAX}`;
  if (!isWhole(labels)) return 'a label must be KEY=VALUE';
  if (!isWhole(taints)) return `a taint must be KEY=VALUE:EFFECT, where EFFECT is one of ${taintEffects.join(', ')}`;
  if (!isWhole(capacity)) return 'a capacity must be RESOURCE=QUANTITY';
  const group = {
    count: Number(counts[0]),
    name: names[0],
    zones: zones.length === 0 ? undefined : zones,
    labels: Object.fromEntries(labels),
    taints,
    capacity: Object.fromEntries(capacity),
  };
  return nodeGroupProblem(group) ?? group;
}

/** The inverse of `parseNodeGroup`, for a valid group. */
export function formatNodeGroup({
  count,
  name,
  zones = [],
  labels = {},
  taints = [],
  capacity = {},
}: NodeGroup): string {
  return [
    `count=${count}`,
    ...(name === undefined ? [] : [`name=${name}`]),
    ...zones.map((zone) => `zone=${zone}`),
    ...Object.entries(labels).map((pair) => `label=${pair.join('=')}`),
    ...taints.map(({ key, value, effect }) => `taint=${key}${value === undefined ? '' : `=${value}`}:${effect}`),
    ...Object.entries(capacity).map((pair) => `capacity=${pair.join('=')}`),
  ].join(',');
}

/** The nodes of the groups, in order. */
export function nodesOfGroups(groups: readonly NodeGroup[]): readonly GroupedNode[] {
  const numbers = new Map<string, number>();
  return groups.flatMap(({ count, name = 'node', zones, labels = {}, taints = [], capacity = {} }) => {
    const first = (numbers.get(name) ?? 0) + 1;
    numbers.set(name, first + count - 1);
    return Array.from({ length: count }, (_, i) => ({
      name: `${name}-${first + i}`,
      labels: { ...nodeTopology(i + 1, zones), ...labels },
      taints,
      capacity,
    }));
  });
}

export const countNodes = (groups: readonly NodeGroup[]): number => groups.reduce((sum, { count }) => sum + count, 0);
