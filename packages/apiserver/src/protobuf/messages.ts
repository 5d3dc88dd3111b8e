/** Kubernetes' protobuf messages, loaded when the first body needs them. Their names are short, such as `core.v1.Pod`. */
import { createRequire } from 'node:module';
import { apiVersionOf, builtInResources, goPackageOf, readBuiltInMessages } from '@naru/api';
import { DEPTH_MAX } from '@naru/component/configuration';
import type * as Protobuf from 'protobufjs';

const metaPackage = 'meta.v1';
/** Kinds of meta/v1 that can appear with any built-in apiVersion. */
const metaKinds: ReadonlySet<string> = new Set([
  'APIGroup',
  'APIGroupList',
  'APIResourceList',
  'APIVersions',
  'CreateOptions',
  'PatchOptions',
  'Status',
  'UpdateOptions',
]);

/** The protobuf package of each built-in apiVersion. */
const packages: ReadonlyMap<string, string> = new Map([
  // The legacy discovery documents have no apiVersion.
  ['', metaPackage],
  ['meta.k8s.io/v1', metaPackage],
  ['meta.k8s.io/v1beta1', metaPackage],
  // Older clients send Evictions of this version, which have the fields of policy/v1.
  ['policy/v1beta1', 'policy.v1'],
  ...builtInResources.map((each) => [apiVersionOf(each), goPackageOf(each)] as const),
]);

/** How a field maps to JSON. `scripts/api/protobuf.ts` sets these options. */
interface FieldOptions {
  /** An embedded struct, whose fields JSON inlines into the parent object. */
  readonly inline?: true;
  /** The zero value equals being unset. */
  readonly omitempty?: true;
  /** The JSON key, if it is not the field's name. */
  readonly key?: string;
}

export const optionsOf = (field: Protobuf.Field): FieldOptions => field.options ?? {};

/** Whether a message only wraps a list of strings, which JSON has in its place. */
export const isList = (type: Protobuf.Type): boolean => type.options?.['list'] === true;

export class ProtobufMessages {
  readonly #root: Protobuf.Root;
  /** `lookup` is slow. */
  readonly #found = new Map<string, Protobuf.Type>();

  private constructor(root: Protobuf.Root) {
    this.#root = root;
  }

  static load(): ProtobufMessages {
    const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
    // CRD schemas can nest deeper than the library's default. A message is at most two levels of JSON.
    for (const each of [protobuf.util, protobuf.Reader]) each.recursionLimit = DEPTH_MAX / 2;
    const root = protobuf.Root.fromJSON(readBuiltInMessages());
    root.resolveAll();
    return new ProtobufMessages(root);
  }

  /** Returns the protobuf message type of a kind, if it has one. */
  ofKind(apiVersion: string, kind: string): Protobuf.Type | undefined {
    // Clients give DeleteOptions the apiVersion of the resource, which may be a custom one.
    if (kind === 'DeleteOptions') return this.named(`${metaPackage}.${kind}`);
    if (apiVersion === 'meta.k8s.io/v1beta1' && kind === 'PartialObjectMetadataList')
      return this.named(`${metaPackage}beta1.${kind}`);
    const found = packages.get(apiVersion);
    return found === undefined ? undefined : this.named(`${metaKinds.has(kind) ? metaPackage : found}.${kind}`);
  }

  named(name: string): Protobuf.Type | undefined {
    const known = this.#found.get(name);
    if (known !== undefined) return known;
    const found = this.#root.lookup(`.${name}`);
    if (found === null || !('fieldsArray' in found)) return undefined;
    // Not under `name`, which a client can spell in many ways.
    this.#found.set(found.fullName.slice(1), found as Protobuf.Type);
    return found as Protobuf.Type;
  }
}
