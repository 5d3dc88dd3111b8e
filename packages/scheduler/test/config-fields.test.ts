// Walks the configuration's schemas: each field changes the result, or is named by a warning.
import type { NamedSchema } from '@naru/component/configuration';
import t from '@naru/testkit/tap';
import { configSchema, plugins as pluginsSchema } from '../src/config/config-schema.ts';
import { parseConfig, type SchedulerConfig } from '../src/config/config.ts';
import { API_VERSION, readers, readPluginConfig } from '../src/config/plugin-config.ts';

type Schema = NonNullable<NamedSchema['items']>;

const head = { apiVersion: API_VERSION, kind: 'KubeSchedulerConfiguration' };
const parse = (config: object): SchedulerConfig => parseConfig(JSON.stringify({ ...head, ...config }));

/** A valid value and an alternative, for fields whose type does not suggest two. The key is the end of the field's path. */
const samples: Readonly<Record<string, readonly [unknown, unknown]>> = {
  urlPrefix: ['http://a', 'http://b'],
  'managedResources[0].name': ['a.test/a', 'a.test/b'],
  'NodeResourcesBalancedAllocation.resources[0].weight': [1, 2],
  podMaxBackoffSeconds: [10, 11],
  resourceLock: ['leases', 'endpoints'],
  apiVersion: [API_VERSION, 'v1'],
  defaultingType: ['List', 'System'],
  'scoringStrategy.type': ['RequestedToCapacityRatio', 'MostAllocated'],
  // Without a CA, enableHTTPS implies insecure.
  enableHTTPS: [false, true],
  insecure: [false, true],
  caFile: ['', 'a'],
  caData: ['', 'a'],
};
/** Fields that have only one valid value here. */
const fixed = /(?:apiVersion|kind|resourceLock|defaultingType|BalancedAllocation\.resources\[0\]\.weight)$/u;
/** The tests below cover these. */
const coveredElsewhere = /\.(?:plugins|pluginConfig)$/u;

function valuesOf(schema: Schema, path: string): readonly [unknown, unknown] {
  const sample = Object.entries(samples).find(([end]) => path.endsWith(end))?.[1];
  if (sample !== undefined) return sample;
  if (path.endsWith('.kind')) return [path === '.kind' ? head.kind : `${path.split('.')[0]}Args`, 'Pod'];
  if (schema.enum !== undefined) return [schema.enum[0], schema.enum[1]];
  if (schema['format'] === 'duration') return ['20s', '21s'];
  if (schema.type === 'boolean') return [true, false];
  return schema.type === 'string' ? ['a', 'b'] : [2, 3];
}

/** A value with every field of the schema. `changed` is the path of the field that has its alternative value. */
function build(schema: Schema, path: string, changed: string, leaves: string[] = []): unknown {
  if (coveredElsewhere.test(path)) return undefined;
  if (schema.items !== undefined) return [build(schema.items, `${path}[0]`, changed, leaves)];
  if (schema.properties !== undefined)
    return Object.fromEntries(
      Object.entries(schema.properties).map(([name, each]) => [name, build(each, `${path}.${name}`, changed, leaves)]),
    );
  leaves.push(path);
  return valuesOf(schema, path)[path === changed ? 1 : 0];
}

interface Outcome {
  readonly effect: unknown;
  readonly warnings: readonly string[];
}

/** The fields of the schema that are neither validated, nor used, nor named by a warning. */
function ignoredFields(schema: Schema, root: string, read: (value: object) => Outcome): readonly string[] {
  const leaves: string[] = [];
  const base = read(build(schema, root, '', leaves) as object);
  const show = (effect: unknown): string =>
    JSON.stringify(effect, (_key, value: unknown) => (value instanceof Set ? [...value] : value));
  return leaves.filter((leaf) => {
    const name = leaf.replace(/^\.|\[0\]$/gu, '');
    const isNamed = (warnings: readonly string[]): boolean => warnings.some((each) => each.startsWith(`${name}: `));
    if (isNamed(base.warnings)) return false;
    try {
      const { effect, warnings } = read(build(schema, root, leaf) as object);
      if (isNamed(warnings)) return false;
      return fixed.test(leaf) || show(effect) === show(base.effect);
    } catch (error) {
      if (fixed.test(leaf)) return false;
      throw error;
    }
  });
}

await t.test('every field of the file takes effect or causes a warning', (t) => {
  const ignored = ignoredFields(configSchema, '', (value) => {
    const { warnings = [], ...effect } = parse(value);
    // A profile inherits the percentage only if it has none, and only the plugin knows the resources that it ignores.
    const [inheriting] = parse({ ...value, profiles: [] }).profiles;
    return { effect: [effect, inheriting], warnings };
  });
  t.same(ignored, ['.extenders[0].managedResources[0].ignoredByScheduler'], 'extenders.test.ts covers this one');
  t.end();
});

await t.test('every argument of a plugin takes effect or causes a warning', (t) => {
  for (const [name, { schema }] of Object.entries(readers)) {
    const ignored = ignoredFields(schema, name, (args) => {
      const warnings: string[] = [];
      const warn = (path: string): void => void warnings.push(`${path.replace('[0].args', name)}: `);
      return { effect: readPluginConfig([{ name, args }], '', warn), warnings };
    });
    t.same(ignored, [], name);
  }
  t.end();
});

await t.test('disabling a plugin at any extension point takes effect or causes a warning', (t) => {
  const { profiles: defaults, warnings: none } = parse({});
  t.same(none, []);
  const [filters, scorers] = [defaults[0]?.filters ?? [], defaults[0]?.scorers ?? []];
  const builtIn = ['SchedulingGates', 'PrioritySort', 'DefaultPreemption', 'DefaultBinder'];
  const names = new Set([...builtIn, ...[...filters, ...scorers.map(({ plugin }) => plugin)].map(({ name }) => name)]);
  const ignored: string[] = [];
  for (const point of Object.keys(pluginsSchema.properties ?? {}))
    for (const name of names) {
      const { profiles, warnings = [] } = parse({ profiles: [{ plugins: { [point]: { disabled: [{ name }] } } }] });
      const isNamed = warnings.some((warning) => warning.includes(`"${name}"`));
      if (!isNamed && JSON.stringify(profiles) === JSON.stringify(defaults)) ignored.push(`${point} ${name}`);
    }
  t.same(ignored, []);
  t.end();
});

await t.test('a warning names each setting without effect, and usual settings cause none', (t) => {
  const only = (name: string, weight?: number): object[] => [{ name, weight }];
  const off = (name: string): object => ({ disabled: only(name) });
  const cases: readonly (readonly [object, ...string[]])[] = [
    [{ score: off('*'), filter: off('VolumeBinding'), postFilter: off('DefaultPreemption'), permit: off('*') }],
    [{ preScore: off('TaintToleration'), score: { ...off('TaintToleration'), enabled: only('ImageLocality', 2) } }],
    [{ preFilter: off('NodePorts') }, 'preFilter: plugin "NodePorts" cannot be disabled at this point'],
    [{ permit: off('NodePorts') }, 'permit.disabled: plugin "NodePorts" does not extend permit'],
    [
      { filter: off('VolumeBinding'), reserve: { enabled: only('VolumeBinding') } },
      'reserve.enabled: plugin "VolumeBinding" does not run at this point',
    ],
    [{ postFilter: { enabled: only('DefaultPreemption') } }, 'postFilter.enabled: the order has no effect'],
    [
      { filter: { enabled: only('NodeAffinity', 2) } },
      'filter.enabled[0].weight: only enabled score plugins have a weight',
    ],
  ];
  for (const [plugins, ...expected] of cases)
    t.same(
      parse({ profiles: [{ plugins }] }).warnings,
      expected.map((text) => `profiles[0].plugins.${text}`),
    );
  const profile = { plugins: { multiPoint: off('NodeAffinity') }, pluginConfig: only('NodeAffinity') };
  t.same(parse({ profiles: [profile] }).warnings, ['profiles[0].pluginConfig: plugin "NodeAffinity" is disabled']);
  const clientConnection = { qps: -1, contentType: 'application/json' };
  t.same(parse({ clientConnection, parallelism: 1, enableProfiling: false }).warnings, []);
  t.end();
});
