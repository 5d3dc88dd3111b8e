/**
 * Loads the generated schemas. This is the package's only module that does I/O: it reads each bundled file once, on first use.
 */
import { readFileSync } from 'node:fs';
import type { ModelSchema, SchemaDocs, Schemas } from './schema.ts';

function load(file: string): unknown {
  return JSON.parse(readFileSync(new URL(import.meta.resolve(`#api/generated/${file}`)), 'utf8'));
}

/** Memoizes `make`, calling it on first use. */
function once<T>(make: () => T): () => T {
  let made: { readonly value: T } | undefined;
  return () => (made ??= { value: make() }).value;
}

/** All schemas, by model. */
export const builtInSchemas: () => Schemas = once(() => load('schemas.json') as Schemas);

/** All model and field descriptions. They are in a separate file because only documentation needs them. */
export const builtInDocs: () => SchemaDocs = once(() => load('docs.json') as SchemaDocs);

/** The protobuf messages, in the JSON format of protobufjs. */
export const readBuiltInMessages = (): object => load('messages.json') as object;

/** The schema of a model, such as `V1Pod`. */
export function schemaOf(model: string): ModelSchema | undefined {
  const schemas = builtInSchemas();
  return Object.hasOwn(schemas, model) ? schemas[model] : undefined;
}
