/** Kubernetes' protobuf messages, loaded from `proto/` when the first body needs them. */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { builtInSchemas, parseApiVersion, type ModelSchema } from '@naru/api';
import type * as Protobuf from 'protobufjs';

const apiPackage = 'k8s.io.api.';
const metaPackage = 'k8s.io.apimachinery.pkg.apis.';
/** Kinds of meta/v1 that can appear with any apiVersion. */
const metaKinds: ReadonlySet<string> = new Set([
  'APIGroup',
  'APIGroupList',
  'APIResourceList',
  'APIVersions',
  'CreateOptions',
  'DeleteOptions',
  'PatchOptions',
  'Status',
  'UpdateOptions',
]);

/** How a message's fields map to JSON. */
interface MessageShape {
  /** The JSON key of each field. Some differ in case from the protobuf name. */
  readonly keys: ReadonlyMap<Protobuf.Field, string>;
  /** Embedded structs, whose fields JSON inlines into the parent object. */
  readonly inlined: ReadonlySet<Protobuf.Field>;
  /** Fields whose zero value differs from being unset. */
  readonly zeroFields: ReadonlySet<string>;
}

export class ProtobufMessages {
  readonly #root: Protobuf.Root;
  readonly #schemasByName = new Map<string, ModelSchema>();
  readonly #shapes = new Map<Protobuf.Type, MessageShape>();

  private constructor(root: Protobuf.Root) {
    this.#root = root;
    for (const schema of Object.values(builtInSchemas())) this.#schemasByName.set(schema.name, schema);
  }

  static load(): { readonly messages: ProtobufMessages; readonly protobuf: typeof Protobuf } {
    const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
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
    const { group, version } = parseApiVersion(apiVersion);
    if (group === 'meta.k8s.io' || metaKinds.has(kind)) return this.named(`${metaPackage}meta.v1.${kind}`);
    return this.named(`${apiPackage}${group === '' ? 'core' : (group.split('.')[0] ?? '')}.${version}.${kind}`);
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
    const name = type.fullName.slice(1);
    // The message `k8s.io.api.core.v1.Pod` is named `io.k8s.api.core.v1.Pod` in OpenAPI.
    const schema = this.#schemasByName.get(name.replace(/^k8s\.io\./u, 'io.k8s.'));
    const jsonKeys = new Map(Object.keys(schema?.fields ?? {}).map((each) => [each.toLowerCase(), each]));
    const keys = new Map(type.fieldsArray.map((each) => [each, jsonKeys.get(each.name.toLowerCase()) ?? each.name]));
    const inlined = type.fieldsArray.filter(
      (each) => schema !== undefined && !jsonKeys.has(each.name.toLowerCase()) && each.resolvedType !== null,
    );
    const kept = Object.entries(schema?.fields ?? {}).filter(([, field]) => field.zero !== 'omitted');
    return {
      keys,
      inlined: new Set(inlined),
      zeroFields: new Set(kept.map(([field]) => field)),
    };
  }
}
