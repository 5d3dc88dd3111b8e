/** Kubernetes' protobuf messages, loaded from `proto/` when the first body needs them. */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { apiVersionOf, builtInResources, builtInSchemas, schemaOf, type ModelSchema } from '@naru/api';
import { DEPTH_MAX } from '@naru/component/configuration';
import type * as Protobuf from 'protobufjs';

const metaPackage = 'k8s.io.apimachinery.pkg.apis.meta.v1';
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

/** The OpenAPI name `io.k8s.kube-aggregator.….APIService` is `k8s.io.kube_aggregator.….APIService` in protobuf. */
export function messageNameOf({ name }: ModelSchema): string {
  return name.replace(/^io\.k8s\./u, 'k8s.io.').replaceAll('-', '_');
}

/** The protobuf package of each built-in apiVersion. */
function packagesByApiVersion(): ReadonlyMap<string, string> {
  const packages = new Map([
    // The legacy discovery documents have no apiVersion.
    ['', metaPackage],
    ['meta.k8s.io/v1', metaPackage],
    ['meta.k8s.io/v1beta1', metaPackage],
    // Older clients send Evictions of this version, which have the fields of policy/v1.
    ['policy/v1beta1', 'k8s.io.api.policy.v1'],
  ]);
  for (const resource of builtInResources) {
    const schema = schemaOf(resource.model);
    if (schema !== undefined) packages.set(apiVersionOf(resource), messageNameOf(schema).replace(/\.\w+$/u, ''));
  }
  return packages;
}

/** Reduces a JSON key and its protobuf field name to the same text, as `x-kubernetes-list-type` and `xKubernetesListType`. */
const plainName = (name: string): string => name.replaceAll(/[$-]/gu, '').toLowerCase();

/** How a message's fields map to JSON. */
interface MessageShape {
  /** The JSON key of each field. Some differ in case or punctuation from the protobuf name. */
  readonly keys: ReadonlyMap<Protobuf.Field, string>;
  /** Embedded structs, whose fields JSON inlines into the parent object. */
  readonly inlined: ReadonlySet<Protobuf.Field>;
  /** Fields whose zero value differs from being unset. */
  readonly zeroFields: ReadonlySet<string>;
}

export class ProtobufMessages {
  readonly #root: Protobuf.Root;
  readonly #packages = packagesByApiVersion();
  readonly #schemasByName = new Map<string, ModelSchema>();
  readonly #shapes = new Map<Protobuf.Type, MessageShape>();

  private constructor(root: Protobuf.Root) {
    this.#root = root;
    for (const schema of Object.values(builtInSchemas())) this.#schemasByName.set(messageNameOf(schema), schema);
  }

  static load(): { readonly messages: ProtobufMessages; readonly protobuf: typeof Protobuf } {
    const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
    // CRD schemas can nest deeper than the library's default. A message is at most two levels of JSON.
    for (const each of [protobuf.util, protobuf.Reader]) each.recursionLimit = DEPTH_MAX / 2;
    const dir = fileURLToPath(import.meta.resolve('#apiserver/proto'));
    const root = new protobuf.Root();
    root.resolvePath = (_origin, target) => join(dir, target);
    const files = readdirSync(join(dir, 'k8s.io'), { recursive: true, encoding: 'utf8' });
    root.loadSync(
      files.filter((each) => each.endsWith('.proto')).map((each) => join('k8s.io', each)),
      { keepCase: true },
    );
    root.resolveAll();
    return { messages: new ProtobufMessages(root), protobuf };
  }

  /** Returns the protobuf message type of a kind, if it has one. */
  ofKind(apiVersion: string, kind: string): Protobuf.Type | undefined {
    // Clients give DeleteOptions the apiVersion of the resource, which may be a custom one.
    if (kind === 'DeleteOptions') return this.named(`${metaPackage}.${kind}`);
    if (apiVersion === 'meta.k8s.io/v1beta1' && kind === 'PartialObjectMetadataList')
      return this.named(`${metaPackage}beta1.${kind}`);
    const found = this.#packages.get(apiVersion);
    return found === undefined ? undefined : this.named(`${metaKinds.has(kind) ? metaPackage : found}.${kind}`);
  }

  named(name: string): Protobuf.Type | undefined {
    const found = this.#root.lookup(name);
    return found !== null && 'fieldsArray' in found ? (found as Protobuf.Type) : undefined;
  }

  shapeOf(type: Protobuf.Type): MessageShape {
    let shape = this.#shapes.get(type);
    if (shape === undefined) {
      shape = this.#newShape(type);
      this.#shapes.set(type, shape);
    }
    return shape;
  }

  #newShape(type: Protobuf.Type): MessageShape {
    const schema = this.#schemasByName.get(type.fullName.slice(1));
    const jsonKeys = new Map(Object.keys(schema?.fields ?? {}).map((each) => [plainName(each), each]));
    const keys = new Map(type.fieldsArray.map((each) => [each, jsonKeys.get(plainName(each.name)) ?? each.name]));
    const inlined = type.fieldsArray.filter(
      (each) => schema !== undefined && !jsonKeys.has(plainName(each.name)) && each.resolvedType !== null,
    );
    const kept = Object.entries(schema?.fields ?? {}).filter(([, field]) => field.zero !== 'omitted');
    return {
      keys,
      inlined: new Set(inlined),
      zeroFields: new Set(kept.map(([field]) => field)),
    };
  }
}
