/**
 * Converts custom resources between versions (k8s.io/apiextensions-apiserver/pkg/apiserver). A stored object is pruned and
 * defaulted with the schema of its stored version, converted, and then pruned with the schema of the target version.
 */
import {
  apiVersionOf,
  cloneJson,
  dropMalformedEmbeddedMetadata,
  isJsonObject,
  pruneObject,
  readCustomObject,
  type CustomResourceDefinition,
  type JsonSchema,
  type KindModel,
  type Resource,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import type { EquivalentResources } from '../registry/admission.ts';
import type { StorageVersion } from '../registry/storage-version.ts';
import type { KindVersions } from '../registry/kind-versions.ts';
import type { ReadView } from '../server/negotiation/version-view.ts';
import { servedSchemaOf } from './served-schema.ts';

/** Converts objects to an API version. It is never passed objects already in that version, and may mutate its arguments. */
export type ConvertObjects = (
  objects: readonly UnstructuredObject[],
  apiVersion: string,
) => Promise<readonly UnstructuredObject[]>;

interface VersionConversionOptions {
  readonly definition: CustomResourceDefinition;
  /** Undefined for the `None` strategy, in which conversion only changes `apiVersion`. */
  readonly convert: ConvertObjects | undefined;
}

export class VersionConversion implements KindVersions {
  readonly #convert: ConvertObjects | undefined;
  readonly #schemas: ReadonlyMap<string, JsonSchema>;
  readonly #definition: CustomResourceDefinition;

  constructor({ definition, convert }: VersionConversionOptions) {
    this.#definition = definition;
    this.#convert = convert;
    const { spec } = definition;
    this.#schemas = new Map(
      spec.versions.map((each) => [
        apiVersionOf({ group: spec.group, version: each.name }),
        servedSchemaOf(spec, each),
      ]),
    );
  }

  schemaOf(apiVersion: string): JsonSchema | undefined {
    return this.#schemas.get(apiVersion);
  }

  /** Whether converting between versions requires calling the webhook. */
  get needsWebhook(): boolean {
    return this.#convert !== undefined && this.#schemas.size > 1;
  }

  /** The view for reading a version without a webhook. */
  readView(served: Resource): ReadView {
    const apiVersion = apiVersionOf(served);
    return {
      served,
      fromStored: (object) => this.#withApiVersion(this.#defaulted(cloneJson(object)), apiVersion),
      unchanged: new WeakSet(),
    };
  }

  /** Conversion between a served version and the storage version. */
  storageVersion(served: Resource, stored: Resource): StorageVersion {
    return {
      fromStored: async (object) => (await this.read([object], apiVersionOf(served)))[0] ?? object,
      // The copy tells the registry to compare with the stored form, which may lack defaults.
      toStored: async (object) =>
        served.version === stored.version ? { ...object } : await this.convert(object, apiVersionOf(stored)),
    };
  }

  /** Covers all versions of the CRD, because managedFields entries may refer to versions that are not served. */
  modelOf(apiVersion: string): KindModel | undefined {
    const schema = this.#schemas.get(apiVersion);
    if (schema === undefined) return undefined;
    const { names, preserveUnknownFields } = this.#definition.spec;
    // Without pruning, the schema need not be structural, so ownership is tracked as for unknown fields.
    return {
      model: names.kind,
      schema: preserveUnknownFields === true ? { 'x-kubernetes-preserve-unknown-fields': true } : schema,
    };
  }

  /** The versions, served or not, for admission's `matchPolicy: Equivalent`. Undefined if there is only one. */
  equivalents(resources: readonly Resource[]): EquivalentResources | undefined {
    if (resources.length < 2) return undefined;
    return { resources, convert: async (object, to) => await this.convert(object, apiVersionOf(to)) };
  }

  /** Converts a copy of the object. */
  async convert(object: UnstructuredObject, apiVersion: string): Promise<UnstructuredObject> {
    return await this.#convertOne(cloneJson(object), apiVersion);
  }

  async #convertOne(object: UnstructuredObject, apiVersion: string): Promise<UnstructuredObject> {
    const [converted = object] = await this.convertAll([object], apiVersion);
    return converted;
  }

  /** Prunes and defaults stored objects in place, and converts them to `apiVersion`. */
  async read(
    objects: readonly Stored<UnstructuredObject>[],
    apiVersion: string,
  ): Promise<readonly Stored<UnstructuredObject>[]> {
    const defaulted = objects.map((object) => this.#defaulted(object));
    // A conversion that changes the name or the UID is rejected.
    return (await this.convertAll(defaulted, apiVersion)) as readonly Stored<UnstructuredObject>[];
  }

  /** Converts objects to `apiVersion`. May mutate those that are in another version. */
  async convertAll(objects: readonly UnstructuredObject[], apiVersion: string): Promise<readonly UnstructuredObject[]> {
    if (this.#convert === undefined) return objects.map((object) => this.#withApiVersion(object, apiVersion));
    const others = objects.filter((object) => object.apiVersion !== apiVersion);
    if (others.length === 0) return objects;
    const converted = (await this.#convert(others, apiVersion)).values();
    return objects.map((object) =>
      object.apiVersion === apiVersion ? object : this.#pruned(converted.next().value ?? object),
    );
  }

  #withApiVersion(object: UnstructuredObject, apiVersion: string): UnstructuredObject {
    if (object.apiVersion === apiVersion) return object;
    object.apiVersion = apiVersion;
    return this.#pruned(object);
  }

  #pruned(object: UnstructuredObject): UnstructuredObject {
    const schema = this.#schemas.get(object.apiVersion);
    if (schema === undefined || !isJsonObject(object)) return object;
    pruneObject(object, schema);
    dropMalformedEmbeddedMetadata(object, schema);
    return object;
  }

  /** Applies the current schema of a stored object's version in place. */
  #defaulted(object: UnstructuredObject): UnstructuredObject {
    const schema = this.#schemas.get(object.apiVersion);
    if (schema !== undefined) readCustomObject(object, schema);
    object.metadata.generation ??= 1;
    return object;
  }
}
