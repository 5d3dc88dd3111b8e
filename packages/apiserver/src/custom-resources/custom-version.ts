/** Builds the resource, strategy and table for each version of a CustomResourceDefinition. */
import {
  apiVersionOf,
  compareVersions,
  defineResource,
  scaleSubresource,
  statusSubresource,
  type CustomResourceDefinition,
  type Resource,
  type Verb,
} from '@naru/api';
import type { SelectableFields } from '../cache/cached-object.ts';
import { customResourceStrategy, selectableFieldsOf } from '../registry/strategies/custom-resource.ts';
import type { ResourceRegistration } from '../registry/strategy.ts';
import { customTable } from '../registry/tables/custom-table.ts';
import { customScale, type ObjectScale } from '../server/handlers/scale.ts';
import { ObjectConverter } from '../server/negotiation/object-converter.ts';
import type { ReadView } from '../server/negotiation/version-view.ts';
import { storageVersionHashOf, type StorageVersion } from '../registry/storage-version.ts';
import { servedSchemaOf } from './served-schema.ts';
import type { VersionConversion } from './version-conversion.ts';

type Version = CustomResourceDefinition['spec']['versions'][number];

export interface CustomVersion {
  readonly resource: Resource;
  readonly registration: ResourceRegistration;
  readonly served: boolean;
  readonly storage: boolean;
  readonly storageVersion: StorageVersion | undefined;
  readonly readView: ReadView | undefined;
  readonly converter: ObjectConverter | undefined;
  readonly scale: ObjectScale | undefined;
  /** Fields that field selectors may name in this version. */
  readonly selectable: ReadonlySet<string>;
  /** The deprecation warning, if the version is deprecated. */
  readonly deprecation: string | undefined;
}

/** The getters of the selectable fields of all versions. The shared watch cache extracts the values of all of them. */
export function allSelectableFields(
  { spec }: CustomResourceDefinition,
  conversion: VersionConversion,
): SelectableFields {
  const paths = spec.versions.flatMap((each) => (each.selectableFields ?? []).map(({ jsonPath }) => jsonPath));
  return selectableFieldsOf(paths, (apiVersion) => conversion.schemaOf(apiVersion));
}

/** The served versions and the storage version. Empty if the CRD has no storage version. */
export function customVersionsOf(definition: CustomResourceDefinition, conversion: VersionConversion): CustomVersion[] {
  const { spec } = definition;
  const storage = spec.versions.find((each) => each.storage);
  if (storage === undefined) return [];
  const stored = resourceOf(definition, storage);
  const selectableFields = allSelectableFields(definition, conversion);
  return spec.versions
    .filter(({ served, storage: isStored }) => served || isStored)
    .map((version) => customVersion(definition, version, { stored, selectableFields, conversion }));
}

/** The verbs of a custom resource, in upstream's order. */
const customVerbs: readonly Verb[] = [
  'delete',
  'deletecollection',
  'get',
  'list',
  'patch',
  'create',
  'update',
  'watch',
];

export function resourceOf({ spec, status }: CustomResourceDefinition, version: Version): Resource {
  const { group } = spec;
  const names = status?.acceptedNames ?? spec.names;
  const { kind, plural, singular, listKind, shortNames = [], categories = [] } = names;
  const storage = spec.versions.find((each) => each.storage);
  const subresources = [
    ...(version.subresources?.status === undefined ? [] : [statusSubresource]),
    ...(version.subresources?.scale === undefined ? [] : [scaleSubresource]),
  ];
  return defineResource({
    group,
    version: version.name,
    resource: plural,
    singular: singular ?? kind.toLowerCase(),
    kind,
    model: `${group.split('.').toReversed().join('.')}.${version.name}.${kind}`,
    namespaced: spec.scope === 'Namespaced',
    shortNames,
    categories,
    verbs: customVerbs,
    subresources,
    schema: servedSchemaOf(spec, version),
    selectableFields: (version.selectableFields ?? []).map(({ jsonPath }) => jsonPath.slice(1)),
    ...(storage === undefined
      ? {}
      : { storageVersionHash: storageVersionHashOf({ group, version: storage.name, kind }) }),
    ...(listKind === undefined || listKind === '' ? {} : { listKind }),
  });
}

function customVersion(
  definition: CustomResourceDefinition,
  version: Version,
  options: {
    readonly stored: Resource;
    readonly selectableFields: SelectableFields;
    readonly conversion: VersionConversion;
  },
): CustomVersion {
  const { stored, selectableFields, conversion } = options;
  const resource = resourceOf(definition, version);
  const { schema = {} } = resource;
  const hasStatus = version.subresources?.status !== undefined;
  const scale = version.subresources?.scale;
  const selectable = new Set(['metadata.name', ...(resource.namespaced ? ['metadata.namespace'] : [])]);
  for (const field of resource.selectableFields ?? []) selectable.add(field);
  const strategy = customResourceStrategy({ schema, hasStatus, scale, selectableFields });
  const table = customTable(version.additionalPrinterColumns);
  return {
    resource,
    registration: { resource, strategy, table },
    served: version.served,
    storage: version.storage,
    storageVersion: conversion.storageVersion(resource, stored),
    ...readersOf(resource, conversion, selectableFields),
    scale: scale === undefined ? undefined : customScale(scale),
    selectable,
    deprecation: deprecationOf(version, resource, definition.spec.versions),
  };
}

/** The default warning recommends the best served version that is not deprecated, if that ranks above this one. */
function deprecationOf(version: Version, { group, kind }: Resource, all: readonly Version[]): string | undefined {
  if (version.deprecated !== true) return undefined;
  const [best] = all
    .filter(({ name, served, deprecated }) => served && deprecated !== true && compareVersions(name, version.name) < 0)
    .map(({ name }) => name)
    .toSorted(compareVersions);
  const advice = best === undefined ? '' : `; use ${group}/${best} ${kind}`;
  return version.deprecationWarning ?? `${group}/${version.name} ${kind} is deprecated${advice}`;
}

/** Chooses how stored objects are converted for reads: by a synchronous view, or by a converter that calls the webhook. */
function readersOf(
  resource: Resource,
  conversion: VersionConversion,
  selectableFields: SelectableFields,
): Pick<CustomVersion, 'readView' | 'converter'> {
  if (!conversion.needsWebhook) return { readView: conversion.readView(resource), converter: undefined };
  const converter = new ObjectConverter({
    selectableFields,
    read: async (objects) => await conversion.read(objects, apiVersionOf(resource)),
  });
  return { readView: undefined, converter };
}
