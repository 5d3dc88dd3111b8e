/**
 * Decodes a JSON value as upstream's Go types would. Wrong types are rejected with encoding/json's messages, and unknown fields
 * are dropped and reported. Quantities, times and zero values are canonicalized.
 * `required` is left to validation.
 *
 * This runs on every write, so decoders are compiled once per model and modify the value in place.
 */
import { isJsonObject, jsonTypeOf } from './json.ts';
import { isJsonNumber, LargeInteger } from './int64.ts';
import { base64Error, timeError } from './decode-scalars.ts';
import { canonicalQuantity, QuantityError } from './quantity.ts';
import type { FieldType, ModelSchema } from './schema.ts';
import { schemaOf } from './schemas.ts';
import { canonicalMicroTime, canonicalTime } from './time-patterns.ts';
import { canonicalMicroTimeOf, canonicalTimeOf } from './time.ts';
import { normalizeZeroValues } from './zero-values.ts';

interface DecodeResult {
  /** The decoding error as encoding/json reports it, or undefined on success. */
  readonly error: string | undefined;
  /** Paths of the dropped unknown fields, such as `spec.containers[0].foo`, in document order. */
  readonly unknownFields: readonly string[];
}

/** Prefix that marks map keys in a path. They appear in strict decoding errors but not in encoding/json's. */
const MAP_KEY = '\u0000';
/** Maximum number of unknown fields reported, as upstream. */
const UNKNOWN_FIELDS_MAX = 100;

class Context {
  error: string | undefined;
  readonly unknownFields: string[] = [];
  /** Field names, list indexes and (marked) map keys from the root to the current value. */
  readonly path: (string | number)[] = [];

  fail(error: string): void {
    this.error ??= error;
  }

  /** Records a type mismatch in `field` of the struct `owner`. Omit `field` if the path already ends with it. */
  failType(value: unknown, goType: string, owner: string, field?: string): void {
    if (this.error !== undefined) return;
    const fields = this.path.filter((each) => typeof each === 'string' && !each.startsWith(MAP_KEY));
    if (field !== undefined) fields.push(field);
    const where = fields.length === 0 ? 'Go value' : `Go struct field ${owner}.${fields.join('.')}`;
    this.error = `json: cannot unmarshal ${jsonTypeOf(value)} into ${where} of type ${goType}`;
  }

  unknownField(key: string): void {
    if (this.unknownFields.length >= UNKNOWN_FIELDS_MAX) return;
    let path = '';
    for (const each of [...this.path, key]) {
      if (typeof each === 'number') path += `[${each}]`;
      else path += `${path === '' ? '' : '.'}${each.startsWith(MAP_KEY) ? each.slice(1) : each}`;
    }
    this.unknownFields.push(path);
  }
}

type Decode = (value: unknown, context: Context) => unknown;

interface CompiledField {
  readonly decode: Decode;
  /** Whether the field is a list, map or struct. Its name is then pushed onto the path while its contents are decoded. */
  readonly composite: boolean;
}

interface CompiledModel {
  readonly goName: string;
  readonly fields: ReadonlyMap<string, CompiledField>;
}

/** The Go type name of a definition, such as `v1.PodSpec`. */
const goTypeOfModel = (name: string): string => name.split('.').slice(-2).join('.');

function goTypeOf(type: FieldType, named: string | undefined): string {
  switch (type.type) {
    case 'string':
      return named ?? 'string';
    case 'boolean':
      return 'bool';
    case 'number':
      return 'float64';
    case 'integer':
      return type.format;
    case 'bytes':
      return '[]uint8';
    case 'any':
      return 'runtime.RawExtension';
    case 'IntOrString':
      return 'intstr.IntOrString';
    case 'Quantity':
      return 'resource.Quantity';
    case 'Time':
    case 'MicroTime':
      return `v1.${type.type}`;
    case 'array':
      return `[]${goTypeOf(type.items, named)}`;
    case 'map':
      if (named !== undefined && type.items.type === 'Quantity') return named;
      return `map[string]${type.items.type === 'array' && named !== undefined ? named : goTypeOf(type.items, named)}`;
    case 'ref':
      return goTypeOfModel(schemaOf(type.ref)?.name ?? type.ref);
    default:
      return type satisfies never;
  }
}

interface Place {
  /** Go name of the struct that holds the field. */
  readonly owner: string;
  /** The field's name, unless the path already ends with it. */
  readonly field: string | undefined;
  /** Go name of the field's (or its elements') type. */
  readonly goType: string | undefined;
}

/** Bounds of a `number`. An int64 beyond them is a LargeInteger. */
const INTEGER_LIMITS = { int32: 2 ** 31, int64: 2 ** 53 } as const;

function decodeInteger(format: 'int32' | 'int64', { owner, field }: Place): Decode {
  const limit = INTEGER_LIMITS[format];
  return (value, context) => {
    if (!isJsonNumber(value)) context.failType(value, format, owner, field);
    else if (
      typeof value === 'number' ? !Number.isInteger(value) || value >= limit || value < -limit : format === 'int32'
    ) {
      context.failType(value, format, owner, field);
      context.error = context.error?.replace('unmarshal number into', `unmarshal number ${String(value)} into`);
    }
    return value;
  };
}

function decodeQuantity(value: unknown, context: Context): unknown {
  try {
    return canonicalQuantity(typeof value === 'string' || isJsonNumber(value) ? String(value) : 'x');
  } catch (error) {
    if (!(error instanceof QuantityError)) throw error;
    context.fail(error.message);
    return value;
  }
}

function decodeTime(type: 'Time' | 'MicroTime'): Decode {
  const canonical = type === 'Time' ? canonicalTimeOf : canonicalMicroTimeOf;
  const stored = type === 'Time' ? canonicalTime : canonicalMicroTime;
  return (value, context) => {
    if (typeof value !== 'string') {
      context.fail(`json: cannot unmarshal ${jsonTypeOf(value)} into Go value of type string`);
      return value;
    }
    if (stored.test(value)) return value;
    const error = timeError(value, type);
    if (error !== undefined) context.fail(error);
    return canonical(value) ?? value;
  };
}

function decodeIntOrString(value: unknown, context: Context): unknown {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' && (value | 0) === value) return value;
  const text = isJsonNumber(value) ? `number ${String(value)}` : jsonTypeOf(value);
  context.fail(`json: cannot unmarshal ${text} into Go value of type int32`);
  return value;
}

function decodeBytes({ owner, field }: Place): Decode {
  return (value, context) => {
    if (typeof value !== 'string') {
      context.failType(value, '[]uint8', owner, field);
      return value;
    }
    const text = value.replaceAll('\r', '').replaceAll('\n', '');
    const error = base64Error(text);
    if (error !== undefined) context.fail(error);
    // Go ignores the unused bits before the padding, and writes them as zeros.
    const end = error === undefined && text.endsWith('=') ? btoa(atob(text.slice(-4))) : '';
    return text.endsWith(end) ? text : text.slice(0, -4) + end;
  };
}

function decodeArray(type: Extract<FieldType, { type: 'array' }>, place: Place): Decode {
  const goType = goTypeOf(type, place.goType);
  const item = compileType(type.items, { ...place, field: undefined });
  const zero = zeroOf(type.items);
  return (value, context) => {
    if (!Array.isArray(value)) {
      context.failType(value, goType, place.owner);
      return value;
    }
    const { path } = context;
    const depth = path.length;
    for (let i = 0; i < value.length; i++) {
      path[depth] = i;
      const element: unknown = value[i] ?? zero();
      const decoded = item(element, context);
      if (decoded !== value[i]) value[i] = decoded;
    }
    path.length = depth;
    return value;
  };
}

function decodeMap(type: Extract<FieldType, { type: 'map' }>, place: Place): Decode {
  const goType = goTypeOf(type, place.goType);
  const item = compileType(type.items, { ...place, field: undefined });
  const zero = zeroOf(type.items);
  return (value, context) => {
    if (!isJsonObject(value)) {
      context.failType(value, goType, place.owner);
      return value;
    }
    const { path } = context;
    const depth = path.length;
    for (const key of Object.keys(value)) {
      path[depth] = MAP_KEY + key;
      const before = value[key];
      const decoded = item(before ?? zero(), context);
      if (decoded !== before) value[key] = decoded;
    }
    path.length = depth;
    return value;
  };
}

/** Go's zero value, which a null in a list or map becomes. */
function zeroOf(type: FieldType): () => unknown {
  switch (type.type) {
    case 'string':
    case 'bytes':
      return () => '';
    case 'boolean':
      return () => false;
    case 'integer':
    case 'number':
      return () => 0;
    case 'Quantity':
      return () => '0';
    case 'ref':
    case 'map':
      return () => ({});
    case 'array':
      return () => [];
    default:
      return () => null;
  }
}

function decodeRef(model: string, { owner }: Place): Decode {
  let target: CompiledModel | undefined;
  return (value, context) => {
    if (!isJsonObject(value)) {
      context.failType(value, goTypeOfModel(schemaOf(model)?.name ?? model), owner);
      return value;
    }
    target ??= compiledModel(model);
    decodeFields(target, value, context);
    return value;
  };
}

function compileType(type: FieldType, place: Place): Decode {
  const { owner, field } = place;
  switch (type.type) {
    case 'string':
    case 'boolean':
    case 'number': {
      const expected = type.type;
      const goType = goTypeOf(type, place.goType);
      return (value, context) => {
        if (typeof value === expected) return value;
        if (expected === 'number' && value instanceof LargeInteger) return Number(value);
        context.failType(value, goType, owner, field);
        return value;
      };
    }
    case 'integer':
      return decodeInteger(type.format, place);
    case 'bytes':
      return decodeBytes(place);
    case 'any':
      return (value) => value;
    case 'IntOrString':
      return decodeIntOrString;
    case 'Quantity':
      return decodeQuantity;
    case 'Time':
    case 'MicroTime':
      return decodeTime(type.type);
    case 'array':
      return decodeArray(type, place);
    case 'map':
      return decodeMap(type, place);
    case 'ref':
      return decodeRef(type.ref, place);
    default:
      return type satisfies never;
  }
}

const composites: ReadonlySet<string> = new Set(['array', 'map', 'ref']);

function compileModel({ name, fields }: ModelSchema): CompiledModel {
  const goName = name.slice(name.lastIndexOf('.') + 1);
  const compiled = new Map<string, CompiledField>();
  for (const [key, field] of Object.entries(fields)) {
    const composite = composites.has(field.type);
    const decode = compileType(field, { owner: goName, field: composite ? undefined : key, goType: field.goType });
    compiled.set(key, { composite, decode });
  }
  return { goName, fields: compiled };
}

/** Lazily filled cache. Its contents depend only on the generated schemas. */
const compiledModels = new Map<string, CompiledModel>();

function compiledModel(model: string): CompiledModel {
  const known = compiledModels.get(model);
  if (known !== undefined) return known;
  const schema = schemaOf(model);
  if (schema === undefined) throw new Error(`no schema of model ${model}`);
  const compiled = compileModel(schema);
  compiledModels.set(model, compiled);
  return compiled;
}

function decodeFields({ fields }: CompiledModel, object: Record<string, unknown>, context: Context): void {
  const { path } = context;
  const depth = path.length;
  for (const key in object) {
    const field = fields.get(key);
    const value = object[key];
    if (field === undefined) {
      context.unknownField(key);
      delete object[key];
    } else if (value === null || value === undefined) {
      delete object[key];
    } else {
      if (field.composite) path[depth] = key;
      const decoded = field.decode(value, context);
      if (field.composite) path.length = depth;
      if (decoded !== value) object[key] = decoded;
    }
  }
}

/**
 * Decodes `value` in place as the model, such as `V1Pod`. After a decoding error, `value` must not be used. Throws an Error if
 * the model is unknown.
 */
export function validateSchema(model: string, value: unknown): DecodeResult {
  const compiled = compiledModel(model);
  const context = new Context();
  if (isJsonObject(value)) {
    decodeFields(compiled, value, context);
    normalizeZeroValues(model, value);
  } else context.failType(value, goTypeOfModel(schemaOf(model)?.name ?? model), compiled.goName);
  return context;
}
