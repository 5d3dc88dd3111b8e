/** Types for the schemas of the built-in kinds, which `scripts/generate.ts` compiles from packages/api/data. */

/** A field's JSON type, plus its validation and merge attributes. */
export type FieldSchema = FieldType & {
  /** OpenAPI's `required`. Decoding does not check it; validation may. */
  readonly required?: true;
  /** The values of a string type that upstream publishes as closed. */
  readonly enum?: readonly string[];
  /** Upstream's constants for a string type that also accepts other values. Tests try them. */
  readonly knownValues?: readonly string[];
  readonly default?: unknown;
  readonly listType?: 'atomic' | 'set' | 'map';
  readonly listMapKeys?: readonly string[];
  readonly mapType?: 'atomic' | 'granular';
  /** The strategic merge patch strategy: `merge`, `replace`, `retainKeys` or `merge,retainKeys`. */
  readonly patchStrategy?: string;
  readonly patchMergeKey?: string;
  /** The named Go type of the field or its elements, if any. It appears in decoding errors. */
  readonly goType?: string;
  /**
   * Whether Go leaves out the zero value of a field that is not a pointer, or always serializes it. Unset for pointers, whose zero
   * differs from being absent, and for lists and maps with `omitempty`.
   */
  readonly zero?: 'omitted' | 'written';
  /** The feature gate that guards the field, if it is off by default. */
  readonly disabledGate?: string;
};

export type FieldType =
  | { readonly type: 'string' | 'boolean' | 'number' | 'any' | 'bytes' }
  | { readonly type: 'integer'; readonly format: 'int32' | 'int64' }
  | { readonly type: 'IntOrString' | 'Quantity' | 'Time' | 'MicroTime' }
  | { readonly type: 'array'; readonly items: FieldType }
  | { readonly type: 'map'; readonly items: FieldType }
  | { readonly type: 'ref'; readonly ref: string };

export interface GroupVersionKind {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

/** Schema of one model. */
export interface ModelSchema {
  /** Upstream's definition name, such as `io.k8s.api.core.v1.Pod`. */
  readonly name: string;
  readonly fields: Readonly<Record<string, FieldSchema>>;
  /** Set on the models of kinds and their lists. */
  readonly gvk?: GroupVersionKind;
  readonly mapType?: 'atomic' | 'granular';
  readonly unions?: readonly {
    readonly discriminator?: string;
    readonly fields: readonly { readonly fieldName: string; readonly discriminatorValue: string }[];
  }[];
}

/** All schemas by the name of their model, such as `V1Pod`. */
export type Schemas = Readonly<Record<string, ModelSchema>>;

/** Descriptions by model and field name. The key '' holds the model's own description. */
export type SchemaDocs = Readonly<Record<string, Readonly<Record<string, string>>>>;
