/** The CEL types of a schema's values, and cel-go's rules for which types go together. */
import { additionalOf, type JsonSchema } from '@naru/api';
import { celNamesOf, withMetadata } from './schema-values.ts';

export interface RuleType {
  /** As cel-js names it: `int`, `list`, `kubernetes.Quantity`. An object type is named after its path in the schema. */
  readonly name: string;
  /** The element type of a list or an optional; the key and value types of a map. */
  readonly parameters: readonly RuleType[];
  /** Set for an object type. Returns undefined for a field that rules cannot access. */
  readonly field?: (name: string) => RuleType | undefined;
}

export const typeOf = (name: string, ...parameters: RuleType[]): RuleType => ({ name, parameters });

/** Also stands for a type that could not be inferred, so it never causes an error. */
export const dyn = typeOf('dyn');
/** The element type of `[]`, `{}` and `optional.none()`: `dyn`, unless it is combined with another type. */
export const unbound = typeOf('dyn');
export const bool = typeOf('bool');
export const int = typeOf('int');
export const string = typeOf('string');

const [timestamp, duration] = ['google.protobuf.Timestamp', 'google.protobuf.Duration'];
const scalars: Readonly<Record<string, string>> = { boolean: 'bool', integer: 'int', number: 'double' };
const formats: Readonly<Record<string, string>> = { byte: 'bytes', date: timestamp, 'date-time': timestamp, duration };
const notNullable: ReadonlySet<string> = new Set('bool bytes double int list map string type uint'.split(' '));

/** Whether rules can access the values of a schema. */
function hasType(schema: JsonSchema | undefined): boolean {
  if (schema === undefined) return false;
  if (schema['x-kubernetes-int-or-string'] === true) return true;
  const additional = additionalOf(schema);
  if (additional !== undefined) return hasType(additional);
  return schema.type === 'array' ? hasType(schema.items) : schema.type !== undefined;
}

export function schemaRuleType(schema: JsonSchema | undefined, path = 'self'): RuleType {
  if (schema === undefined || schema['x-kubernetes-int-or-string'] === true) return dyn;
  const { type = '', format = '' } = schema;
  if (type === 'string') return typeOf(Object.hasOwn(formats, format) ? (formats[format] ?? type) : type);
  if (type === 'array') return typeOf('list', schemaRuleType(schema.items, `${path}.@idx`));
  if (type !== 'object') return typeOf(scalars[type] ?? 'dyn');
  const additional = additionalOf(schema);
  if (additional !== undefined) return typeOf('map', string, schemaRuleType(additional, `${path}.@elem`));
  const { properties = {} } = schema['x-kubernetes-embedded-resource'] === true ? withMetadata(schema) : schema;
  let keys: ReadonlyMap<string, string> | undefined;
  const fields = new Map<string, RuleType>();
  const field = (name: string): RuleType | undefined => {
    keys ??= new Map(Object.keys(properties).flatMap((key) => celNamesOf(key).map((each) => [each, key] as const)));
    const key = keys.get(name);
    const schema = key === undefined ? undefined : properties[key];
    if (!fields.has(name) && hasType(schema)) fields.set(name, schemaRuleType(schema, `${path}.${key}`));
    return fields.get(name);
  };
  return { name: path, parameters: [], field };
}

/** The type of an expression that can have either type, or undefined if the two are incompatible. */
export function commonType(a: RuleType, b: RuleType): RuleType | undefined {
  if (a === unbound || b === unbound) return a === unbound ? b : a;
  if (a.name === 'dyn' || b.name === 'dyn') return dyn;
  if (a.name === 'null' || b.name === 'null')
    return notNullable.has(a.name) || notNullable.has(b.name) ? undefined : dyn;
  if (a.name !== b.name) return undefined;
  const parameters = a.parameters.map((each, i) => commonType(each, b.parameters[i] ?? dyn));
  return parameters.every((each) => each !== undefined) ? { ...a, parameters } : undefined;
}

export const isCompatible = (a: RuleType, b: RuleType): boolean => commonType(a, b) !== undefined;

/** As cel-go prints a type: `map(string, int)`. */
export function formatType({ name, parameters }: RuleType): string {
  if (name === timestamp || name === duration) return name.slice(name.lastIndexOf('.') + 1).toLowerCase();
  return parameters.length === 0 ? name : `${name}(${parameters.map(formatType).join(', ')})`;
}
