/**
 * Converts custom resources between versions (k8s.io/apiextensions-apiserver/pkg/apiserver). A stored object is defaulted with
 * the schema of its stored version, converted, and then pruned with the schema of the target version.
 */
import {
  apiVersionOf,
  cloneJson,
  hasDefaults,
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
    const { group, versions } = definition.spec;
    this.#schemas = new Map(
      versions.map(({ name, schema }) => [
        apiVersionOf({ group, version: name }),
        (schema?.openAPIV3Schema ?? {}) as unknown as JsonSchema,
      ]),
    );
  }

  /** Whether a stored object may need conversion or defaulting before it is served in this version. */
  #mayDiffer(served: Resource, stored: Resource): boolean {
    const isOnlyStored = (this.#definition.status?.storedVersions ?? []).every((each) => each === served.version);
    return this.needsWebhook || served.version !== stored.version || !isOnlyStored || hasDefaults(served.schema ?? {});
  }

  /** Whether converting between versions requires calling the webhook. */
  get needsWebhook(): boolean {
    return this.#convert !== undefined && this.#schemas.size > 1;
  }

  /** The view for reading a version without a webhook. Undefined if the stored bytes can be served unchanged. */
  readView(served: Resource, stored: Resource): ReadView | undefined {
    if (!this.#mayDiffer(served, stored)) return undefined;
    return { served, fromStored: (object) => this.#withApiVersion(this.#defaulted(object), apiVersionOf(served)) };
  }

  /** Conversion between a served version and the storage version. Undefined if objects are stored unchanged. */
  storageVersion(served: Resource, stored: Resource): StorageVersion | undefined {
    if (!this.#mayDiffer(served, stored)) return undefined;
    return {
      fromStored: async (object) => (await this.read([object], apiVersionOf(served)))[0] ?? object,
      toStored: async (object) => await this.#convertOne(cloneJson(object), apiVersionOf(stored)),
    };
  }

  /** Covers all versions of the CRD, because managedFields entries may refer to versions that are not served. */
  modelOf(apiVersion: string): KindModel | undefined {
    const schema = this.#schemas.get(apiVersion);
    return schema === undefined ? undefined : { model: this.#definition.spec.names.kind, schema };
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

  /** Defaults stored objects and converts them to `apiVersion`. */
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
    if (schema !== undefined && isJsonObject(object)) pruneObject(object, schema);
    return object;
  }

  /** A copy of a stored object with the current schema of its stored version applied. */
  #defaulted(object: UnstructuredObject): UnstructuredObject {
    const read = cloneJson(object);
    const schema = this.#schemas.get(read.apiVersion);
    if (schema !== undefined) readCustomObject(read, schema);
    return read;
  }
}
