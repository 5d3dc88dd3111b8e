/** Builders of JSON Schemas that also carry the TypeScript type of a valid value. */

declare const valueType: unique symbol;

export interface Schema<T = unknown> {
  readonly [valueType]?: T;
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly enum?: readonly unknown[];
  readonly [keyword: string]: unknown;
}

/** `$id` names the validator that scripts/generate-validators.ts compiles from it. */
export type NamedSchema<T = unknown> = Schema<T> & { readonly $id: string };

export type ValueOf<S> = S extends Schema<infer T> ? T : never;

type Keywords = Readonly<Record<string, unknown>>;

type ObjectOf<P, Required extends keyof P> = { readonly [K in Required]: ValueOf<P[K]> } & {
  readonly [K in Exclude<keyof P, Required>]?: ValueOf<P[K]>;
};

/** Unknown fields are rejected unless `additionalProperties` is true. An optional field may be null, which means absent. */
function object<P extends Readonly<Record<string, Schema>>, const Required extends keyof P & string = never>(
  properties: P,
  keywords: Keywords & { readonly required?: readonly Required[] } = {},
): Schema<ObjectOf<P, NoInfer<Required>>> {
  const required: readonly string[] = keywords.required ?? [];
  const entries = Object.entries(properties).map(
    ([name, schema]) => [name, required.includes(name) ? schema : nullable(schema)] as const,
  );
  return { type: 'object', properties: Object.fromEntries(entries), additionalProperties: false, ...keywords };
}

function nullable(schema: Schema): Schema {
  if (schema.type === undefined) return schema;
  return { ...schema, nullable: true, ...(schema.enum === undefined ? {} : { enum: [...schema.enum, null] }) };
}

const string: Schema<string> = { type: 'string' };

export const jsonSchema = {
  named: <T>($id: string, schema: Schema<T>): NamedSchema<T> => ({ $id, ...schema }),
  object,
  array: <T>(items: Schema<T>, keywords: Keywords = {}): Schema<readonly T[]> => ({
    type: 'array',
    items,
    ...keywords,
  }),
  enumOf: <const T extends string>(values: readonly T[]): Schema<T> => ({ type: 'string', enum: values }),
  integer: (range: { readonly minimum?: number; readonly maximum?: number } = {}): Schema<number> => ({
    type: 'integer',
    ...range,
  }),
  string,
  // Avoids `minLength`, which would make the generated validator load ajv at run time.
  nonEmptyString: { ...string, not: { const: '' } } as Schema<string>,
  strings: { type: 'array', items: string } as Schema<readonly string[]>,
  /** A Go duration such as `1m30s`. */
  duration: { ...string, format: 'duration' } as Schema<string>,
  number: { type: 'number' } as Schema<number>,
  boolean: { type: 'boolean' } as Schema<boolean>,
  /** A field that is ignored, or validated where it is used. */
  anything: {} as Schema,
} as const;
