/**
 * Go's zero values. A field that is not a pointer cannot tell its zero value from being unset, so both must have one stored
 * form: the one that Go serializes. Otherwise a Go client would change an object by reading it and writing it back.
 */
import { isJsonObject, type JsonObject } from './json.ts';
import { newMilliQuantity, parseQuantity } from './quantity.ts';
import type { FieldSchema, FieldType } from './schema.ts';
import { schemaOf } from './schemas.ts';

/** Go serializes its zero time as null. */
const zeroTimes: ReadonlySet<unknown> = new Set(['0001-01-01T00:00:00Z', '0001-01-01T00:00:00.000000Z']);

const JSON_SCHEMA = 'V1JSONSchemaProps';
/** Fields of a CRD's schema that hold schemas or another type. Their model is `any`. */
const schemaUnions: ReadonlySet<string> = new Set(['additionalItems', 'additionalProperties', 'dependencies', 'items']);

/** Go's zero value of a type as JSON, or undefined if that is null. */
export function zeroValueOf(type: FieldType): unknown {
  switch (type.type) {
    case 'string':
      return '';
    case 'boolean':
      return false;
    case 'integer':
    case 'number':
    case 'IntOrString':
      return 0;
    case 'Quantity':
      return '0';
    case 'ref': {
      const struct = {};
      normalizeZeroValues(type.ref, struct);
      return struct;
    }
    default:
      return undefined;
  }
}

/** `metadata` is that of the top-level object. */
type Visit = (value: unknown, metadata: unknown) => void;

interface FieldPlan {
  readonly isOmitted: ((value: unknown) => boolean) | undefined;
  readonly visit: Visit | undefined;
}

interface ModelPlan {
  readonly fields: ReadonlyMap<string, FieldPlan>;
  /** Fields that get their zero value when they are absent. */
  readonly filled: readonly { readonly name: string; readonly type: FieldType }[];
}

const isZeroScalar = (value: unknown): boolean => value === '' || value === 0 || value === false;
const isZeroTime = (value: unknown): boolean => zeroTimes.has(value);
const isEmptyList = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

function isEmptyMap(value: unknown): boolean {
  if (!isJsonObject(value)) return false;
  for (const _ in value) return false;
  return true;
}

/** Recognizes the values of a field that Go leaves out or, after storage, serializes as null. */
function omissionOf(field: FieldSchema): FieldPlan['isOmitted'] {
  switch (field.type) {
    case 'array':
      return isEmptyList;
    case 'map':
      return isEmptyMap;
    case 'Time':
    case 'MicroTime':
      return isZeroTime;
    case 'bytes':
      return isZeroScalar;
    default:
      return field.zero === 'omitted' ? isZeroScalar : undefined;
  }
}

/** In canonical form, only a quantity that is finer than a thousandth can look like this. */
const finerThanMilli = /^-?\d+([nu]|e-[69])$/u;

/** Rounds the quantities of a decoded ResourceList up to whole thousandths, in place. */
function roundResourceList(list: unknown): void {
  if (!isJsonObject(list)) return;
  for (const name in list) {
    const text = list[name];
    if (typeof text !== 'string' || !finerThanMilli.test(text)) continue;
    const quantity = parseQuantity(text);
    list[name] = newMilliQuantity(quantity.milliValue(), quantity.format).toString();
  }
}

function visitorOfModel(model: string): Visit {
  let plan: ModelPlan | undefined;
  return (value, metadata) => {
    if (isJsonObject(value)) normalizeFields((plan ??= planOf(model)), value, metadata);
  };
}

/** Returns undefined for a type that holds no struct. `visitAny` visits values of the type `any`. */
function visitorOf(type: FieldType, visitAny: Visit | undefined): Visit | undefined {
  if (type.type === 'ref') return visitorOfModel(type.ref);
  if (type.type === 'any') return visitAny;
  if (type.type !== 'array' && type.type !== 'map') return undefined;
  const visit = visitorOf(type.items, visitAny);
  if (visit === undefined) return undefined;
  return (value, metadata) => {
    if (Array.isArray(value)) for (const each of value) visit(each, metadata);
    else if (isJsonObject(value)) for (const key in value) visit(value[key], metadata);
  };
}

function visitorOfSchemaUnion(): Visit {
  const visit = visitorOfModel(JSON_SCHEMA);
  return (value, metadata) => {
    for (const each of Array.isArray(value) ? value : [value]) visit(each, metadata);
  };
}

/** Lazily filled cache. Its contents depend only on the generated schemas. */
const plans = new Map<string, ModelPlan>();

function planOf(model: string): ModelPlan {
  const known = plans.get(model);
  if (known !== undefined) return known;
  const schema = schemaOf(model);
  if (schema === undefined) throw new Error(`no schema of model ${model}`);
  const entries = Object.entries(schema.fields);
  const fields = new Map<string, FieldPlan>();
  for (const [name, field] of entries) {
    const visitAny = model === JSON_SCHEMA && schemaUnions.has(name) ? visitorOfSchemaUnion() : undefined;
    const isRounded = field.goType === 'v1.ResourceList' && model !== 'V1Overhead';
    fields.set(name, {
      // Defaulting replaces absent scaling policies, whereas validation refuses an empty list of them.
      isOmitted: model === 'V2HPAScalingRules' && name === 'policies' ? undefined : omissionOf(field),
      // Upstream rounds in defaulting. Doing it here also covers stored objects and templates.
      visit: isRounded ? roundResourceList : visitorOf(field, visitAny),
    });
  }
  const filled = entries
    .filter(([, field]) => field.zero === 'written' && zeroValueOf(field) !== undefined)
    .map(([name, type]) => ({ name, type }));
  const plan = { fields, filled };
  plans.set(model, plan);
  return plan;
}

function normalizeFields({ fields, filled }: ModelPlan, object: JsonObject, metadata: unknown): void {
  for (const name in object) {
    const field = fields.get(name);
    if (field === undefined) continue;
    const value = object[name];
    if (value !== null && field.isOmitted?.(value) !== true) field.visit?.(value, metadata);
    // An empty managedFields list clears the entries, whereas an absent one preserves them.
    else if (name !== 'managedFields' || object !== metadata) delete object[name];
  }
  for (const { name, type } of filled) if (object[name] === undefined) object[name] = zeroValueOf(type);
}

/**
 * Gives `object`, of a model such as `V1Pod`, Go's form of zero values, in place. It removes nulls, empty lists and maps, and the
 * zeros of `omitempty` fields, and adds the zeros that Go always serializes. Zeros of pointer fields stay, and so do unknown
 * fields and values of the wrong type. Throws an Error if the model is unknown.
 */
export function normalizeZeroValues(model: string, object: object): void {
  const fields = object as JsonObject;
  normalizeFields(planOf(model), fields, model === 'V1ObjectMeta' ? fields : fields['metadata']);
}
