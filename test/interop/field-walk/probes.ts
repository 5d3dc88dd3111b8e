/** Derives from a valid object the variants that differ from it in one field. */
import { schemaOf, type FieldSchema, type FieldType } from '@naru/api';
import type { Json } from '../differential/request.ts';
import { boundaryValues, mapKeys, resourceNames } from './boundary-values.ts';
import { enumerations, examples, siblings, unions } from './field-examples-data.ts';
import { newerFields } from '../newer-fields.ts';

export interface Probe {
  /** As `spec.ports[0].port`. */
  readonly path: string;
  /** Undefined if the probe removes the field. */
  readonly value: unknown;
  readonly object: Json;
  /** Whether the value is an ordinary one. Such probes are also sent as updates, to find immutable fields. */
  readonly isOrdinary: boolean;
}

/** A position in an object. */
interface Place {
  readonly path: string;
  /** The enclosing field, as `V1ServicePort.port`. */
  readonly field: string;
  readonly schema: FieldSchema;
  /** Returns the whole object with `value` at this position. */
  readonly put: (value: unknown) => Json;
}

const nameOf = (field: string): string => field.slice(field.indexOf('.') + 1);
const knownValues = (field: string, schema: FieldSchema): readonly string[] | undefined =>
  enumerations[field] ?? schema.enum ?? schema.knownValues;

/** A valid value for a field that the object does not have. */
function exampleOf(field: string, schema: FieldSchema, type: FieldType = schema): unknown {
  const given = type === schema ? (examples[field] ?? examples[nameOf(field)]) : undefined;
  if (given !== undefined) return given;
  switch (type.type) {
    case 'ref': {
      const required = Object.entries(schemaOf(type.ref)?.fields ?? {}).filter(([, each]) => each.required);
      const fields = required.map(([name, each]) => [name, exampleOf(`${type.ref}.${name}`, each)]);
      return { ...Object.fromEntries(fields), ...(examples[type.ref] as Json | undefined) };
    }
    case 'array':
      return [exampleOf(field, schema, type.items)];
    case 'map':
      return { [type.items.type === 'Quantity' ? 'memory' : 'k']: exampleOf(field, schema, type.items) };
    case 'string':
      return knownValues(field, schema)?.find((each) => each !== '') ?? 'x';
    case 'integer':
    case 'IntOrString':
      return 2;
    case 'Quantity':
      return '2';
    default:
      return boundaryValues('', type, undefined).at(type.type === 'any' ? 1 : -1);
  }
}

class Walk {
  readonly probes: Probe[] = [];
  /** A field is walked once for each field that refers to its model. */
  readonly #walked = new Set<string>();
  readonly #isWanted: (path: string) => boolean;

  constructor(isWanted: (path: string) => boolean) {
    this.#isWanted = isWanted;
  }

  fields(model: string, object: Json, parent: Omit<Place, 'schema'>): void {
    for (const [name, schema] of Object.entries(schemaOf(model)?.fields ?? {})) {
      const field = `${model}.${name}`;
      const path = parent.path === '' ? name : `${parent.path}.${name}`;
      const key = `${parent.field} ${field}`;
      const isNewer = newerFields.has(`${schemaOf(model)?.name}.${name}`);
      if (isNewer || this.#walked.has(key) || !this.#isWanted(path)) continue;
      this.#walked.add(key);
      const others = unions[model]?.includes(name) === true ? unions[model] : [];
      const rest = Object.fromEntries(Object.entries(object).filter(([each]) => !others.includes(each)));
      const put = (value: unknown): Json => parent.put({ ...rest, ...siblings[field], [name]: value });
      const place = { path, field, schema, put };
      const value = object[name] ?? exampleOf(field, schema);
      if (object[name] !== undefined || field in siblings) this.#add(place, undefined, true);
      if (object[name] === undefined) {
        this.#add(place, value, true);
        // Without the adjustments that make the field valid.
        const alone = (each: unknown): Json => parent.put({ ...object, [name]: each });
        if (others.length > 0 || field in siblings) this.#add({ ...place, path: `${path} (alone)`, put: alone }, value);
      }
      this.#value(schema, value, place);
    }
  }

  #add({ path, put }: Place, value: unknown, isOrdinary = false): void {
    this.probes.push({ path, value, object: put(value), isOrdinary });
  }

  #value(type: FieldType, value: unknown, place: Place): void {
    const { path, field, schema, put } = place;
    if (type.type === 'ref') {
      this.#add(place, {});
      this.fields(type.ref, value as Json, place);
    } else if (type.type === 'array') {
      const [first = exampleOf(field, schema, type.items), ...rest] = value as unknown[];
      this.#add(place, []);
      this.#add(place, [first, first], true);
      this.#value(type.items, first, { ...place, path: `${path}[0]`, put: (each) => put([each, ...rest]) });
    } else if (type.type === 'map') {
      const [key = 'k', first = exampleOf(field, schema, type.items)] = Object.entries(value as Json)[0] ?? [];
      this.#add(place, {});
      for (const each of type.items.type === 'Quantity' ? resourceNames : mapKeys)
        this.#add(place, { ...(value as Json), [each]: first }, each === 'example.com/a');
      const putEntry = (each: unknown): Json => put({ ...(value as Json), [key]: each });
      this.#value(type.items, first, { ...place, path: `${path}[${key}]`, put: putEntry });
    } else {
      const known = knownValues(field, schema);
      for (const each of boundaryValues(nameOf(field), type, known))
        if (each !== value) this.#add(place, each, isOrdinaryValue(each) || known?.includes(each as string) === true);
    }
  }
}

function isOrdinaryValue(value: unknown): boolean {
  return typeof value === 'boolean' || [0, 1, 101, 'a', '1024Mi', '192.0.2.1'].includes(value as string);
}

/** The probes of all fields whose paths `isWanted` accepts. It must accept their ancestors too. */
export function probesOf(model: string, object: Json, isWanted: (path: string) => boolean): Probe[] {
  const walk = new Walk(isWanted);
  walk.fields(model, object, { path: '', field: '', put: (value) => value as Json });
  return walk.probes;
}
