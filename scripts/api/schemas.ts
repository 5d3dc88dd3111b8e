/** Compiles the facts into the schemas of the served kinds. */
import { goPackageOf } from '../../packages/api/src/resource.ts';
import { builtInResources } from '../../packages/api/src/resources.ts';
import type { FieldSchema, FieldType, GroupVersionKind, ModelSchema, Schemas } from '../../packages/api/src/schema.ts';
import { definitionNameOf, jsonFieldsOf, namesIn, type Facts, type FieldFacts } from './facts.ts';
import { fieldTypeOf, namedTypeOf, zeroOf } from './field-types.ts';

const metaKinds = 'APIGroup APIGroupList APIResourceList APIVersions DeleteOptions Status WatchEvent'.split(' ');

const typeNameOf = (gvk: GroupVersionKind): string => `${goPackageOf(gvk)}.${gvk.kind}`;

/** The kinds of resources, lists, subresources' bodies and meta/v1, by type name. */
function servedKinds(facts: Facts): ReadonlyMap<string, GroupVersionKind> {
  const kinds = builtInResources.flatMap(({ group, version, kind, subresources }) => [
    { group, version, kind },
    { group, version, kind: `${kind}List` },
    ...subresources.flatMap((each) =>
      each.group === undefined ? [] : { group: each.group, version: each.version ?? '', kind: each.kind ?? '' },
    ),
  ]);
  return new Map([
    ...kinds
      .map((gvk) => [typeNameOf(gvk), gvk] as const)
      .filter(([name, { kind }]) => name in facts || !kind.endsWith('List')),
    ...metaKinds.map((kind) => [`meta.v1.${kind}`, { group: '', version: 'v1', kind }] as const),
  ]);
}

export const referenceOf = (type: FieldType): string | undefined =>
  'items' in type ? referenceOf(type.items) : type.type === 'ref' ? type.ref : undefined;

const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** The model name of each served struct: `V1Pod`, or `CoreV1Event` where two groups have a type of one name. */
export function modelNamesOf(facts: Facts): ReadonlyMap<string, string> {
  const names = new Set(servedKinds(facts).keys());
  for (const name of names) {
    if (!(name in facts)) throw new Error(`packages/api/data has no kind ${name}`);
    for (const [, { type }] of jsonFieldsOf(facts, name)) {
      const reference = referenceOf(fieldTypeOf(facts, type));
      if (reference !== undefined) names.add(reference);
    }
  }
  const plain = (name: string): string => name.split('.').slice(1).map(capitalized).join('');
  const namesakes = Map.groupBy(names, plain);
  return new Map(
    [...names].map((name) => {
      const isUnique = namesakes.get(plain(name))?.length === 1;
      return [name, isUnique ? plain(name) : name.split('.').map(capitalized).join('')];
    }),
  );
}

/** A field whose gate is not among `enabledGates` is dropped, so that a new one is never stored unvalidated. */
export function compileSchemas(facts: Facts, enabledGates: ReadonlySet<string>): Schemas {
  const [kinds, models] = [servedKinds(facts), modelNamesOf(facts)];

  const withModelNames = (type: FieldType): FieldType => {
    if ('items' in type) return { ...type, items: withModelNames(type.items) };
    return type.type === 'ref' ? { ...type, ref: models.get(type.ref) ?? '' } : type;
  };

  const fieldSchemaOf = (field: FieldFacts): FieldSchema => {
    const {
      type,
      id: _id,
      inline: _inline,
      omitempty: _omitempty,
      omitzero: _omitzero,
      featureGates = [],
      ...attributes
    } = field;
    const named = namedTypeOf(facts, type);
    const optional = {
      enum: named === undefined ? undefined : facts[named]?.enum,
      knownValues: named === undefined ? undefined : facts[named]?.values,
      goType: named?.split('.').slice(-2).join('.'),
      zero: zeroOf(facts, field),
      disabledGate: featureGates.find((gate) => !enabledGates.has(gate)),
    };
    return { ...withModelNames(fieldTypeOf(facts, type)), ...attributes, ...(optional as object) };
  };

  const unionsOf = (name: string): NonNullable<ModelSchema['unions']> => [
    ...Object.values(facts[name]?.fields ?? {}).flatMap(({ inline, type }) =>
      inline === true ? unionsOf(namesIn(type)[0] ?? '') : [],
    ),
    ...(facts[name]?.unions ?? []),
  ];

  const schemaOf = (name: string): ModelSchema => {
    const unions = unionsOf(name);
    const optional = {
      gvk: kinds.get(name),
      mapType: facts[name]?.mapType,
      unions: unions.length === 0 ? undefined : unions,
    };
    const fields = jsonFieldsOf(facts, name).map(([key, field]) => [key, fieldSchemaOf(field)] as const);
    return { name: definitionNameOf(name), ...(optional as object), fields: Object.fromEntries(fields) };
  };

  const sorted = [...models].toSorted(([, a], [, b]) => (a < b ? -1 : 1));
  return Object.fromEntries(sorted.map(([name, model]) => [model, schemaOf(name)]));
}
