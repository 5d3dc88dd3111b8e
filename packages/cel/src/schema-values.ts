/** Converts custom resource values to CEL values according to their schema. */
import { Duration } from '@marcbachmann/cel-js/evaluator';
import {
  additionalOf,
  isJsonNumber,
  isJsonObject,
  parseSchemaDurationMs,
  propertyOf,
  type JsonSchema,
} from '@naru/api';
import { toCel } from './cel-values.ts';

const reserved: ReadonlySet<string> = new Set(
  'true false null in as break const continue else for function if import let loop package namespace return var void while'.split(
    ' ',
  ),
);

/** Escapes a property name as a CEL identifier: `a-b` becomes `a__dash__b`. Undefined if the name cannot be escaped. */
export function escapedName(name: string): string | undefined {
  if (reserved.has(name)) return `__${name}__`;
  if (!/^[A-Za-z_][\w.\-/]*$/u.test(name)) return undefined;
  return name
    .replaceAll('__', '__underscores__')
    .replaceAll('.', '__dot__')
    .replaceAll('-', '__dash__')
    .replaceAll('/', '__slash__');
}

/** The names by which a rule can select a property. A reserved word works both escaped and as it is. */
export function celNamesOf(name: string): string[] {
  const escaped = escapedName(name);
  if (escaped === undefined) return [];
  return reserved.has(name) ? [escaped, name] : [escaped];
}

/** Adds the fields that rules can always access on a resource root: `apiVersion`, `kind`, `metadata.name` and `generateName`. */
export function withMetadata(schema: JsonSchema): JsonSchema {
  const text: JsonSchema = { type: 'string' };
  const { apiVersion, kind, metadata: own } = schema.properties ?? {};
  const upTo = (field: string, max: number): JsonSchema => ({
    ...text,
    maxLength: Math.min(own?.properties?.[field]?.maxLength ?? max, max),
  });
  const properties = { name: upTo('name', 253), generateName: upTo('generateName', 252) };
  const metadata: JsonSchema = { type: 'object', properties };
  // As upstream, a schema that declares all four keeps its own declarations.
  const declared = [apiVersion, kind, own?.properties?.['name'], own?.properties?.['generateName']];
  if (declared.every((each) => each !== undefined)) return schema;
  return { ...schema, properties: { ...schema.properties, apiVersion: text, kind: text, metadata } };
}

function celOfString(text: string, format: string | undefined): unknown {
  if (format === 'date-time' || format === 'date') return new Date(text);
  if (format === 'byte') return new Uint8Array(Buffer.from(text, 'base64'));
  const ms = format === 'duration' ? parseSchemaDurationMs(text) : undefined;
  if (ms === undefined || !Number.isFinite(ms)) return text;
  return new Duration(BigInt(Math.trunc(ms / 1000)), Math.round((ms % 1000) * 1e6));
}

/** Converts a value to CEL: numbers follow the schema's type, strings follow its format, and property names are escaped. */
export function celOfSchema(value: unknown, schema: JsonSchema | undefined): unknown {
  if (schema === undefined || value === null || value === undefined) return toCel(value);
  if (isJsonNumber(value) && schema.type === 'number') return Number(value);
  if (typeof value === 'string') return celOfString(value, schema.format);
  if (Array.isArray(value)) return value.map((each) => celOfSchema(each, schema.items));
  if (!isJsonObject(value)) return toCel(value);
  const additional = additionalOf(schema);
  const visible = schema['x-kubernetes-embedded-resource'] === true ? withMetadata(schema) : schema;
  const result: Record<string, unknown> = {};
  for (const [name, each] of Object.entries(value)) {
    const property = propertyOf(visible, name);
    if (property === undefined) {
      // Map keys are not escaped. Unknown fields are dropped unless the schema preserves them.
      if (additional !== undefined) result[name] = celOfSchema(each, additional);
      else if (schema['x-kubernetes-preserve-unknown-fields'] === true) result[name] = toCel(each);
      continue;
    }
    const converted = celOfSchema(each, property);
    for (const celName of celNamesOf(name)) result[celName] = converted;
  }
  return result;
}
