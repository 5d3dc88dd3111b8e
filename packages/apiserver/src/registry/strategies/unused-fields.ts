/**
 * Fields that have no effect. Those of features that are off by default in Kubernetes are dropped, as upstream. The others are
 * stored and served, but no component implements them. Both cause a warning, and so does a field that naru keeps although Kubernetes drops it.
 */
import { isJsonObject, schemaOf, type FieldSchema, type FieldType, type JsonObject } from '@naru/api';

/** Why a stored field has no effect, by model and field. */
const unimplemented: Readonly<Record<string, string>> = {
  'V1CSIDriverSpec.nodeAllocatableUpdatePeriodSeconds':
    "the kubelet reads a driver's volume limit only when it registers",
  'V1PodSecurityContext.seLinuxChangePolicy': 'SELinux volume relabeling is not supported',
};

/** An unused field that an object sets. */
interface Place {
  readonly path: string;
  readonly parent: JsonObject;
  readonly name: string;
  /** The feature gate that is off. Otherwise the field is unimplemented, and `why` is set. */
  readonly gate: string | undefined;
  readonly why: string | undefined;
  /** Drops the object that held the field, if upstream does so once that is empty. */
  readonly dropParent: (() => void) | undefined;
}

const referenceOf = (type: FieldType): string | undefined =>
  'items' in type ? referenceOf(type.items) : type.type === 'ref' ? type.ref : undefined;

/** Lazily filled cache. Its contents depend only on the generated schemas. */
const fieldsByModel = new Map<string, readonly (readonly [string, FieldSchema])[]>();

/** A model's fields that are unused, or that lead to an unused one. No recursive model has any. */
function fieldsToVisit(model: string): readonly (readonly [string, FieldSchema])[] {
  const known = fieldsByModel.get(model);
  if (known !== undefined) return known;
  fieldsByModel.set(model, []);
  const fields = Object.entries(schemaOf(model)?.fields ?? {}).filter(([name, field]) => {
    const reference = referenceOf(field);
    if (field.disabledGate !== undefined || `${model}.${name}` in unimplemented) return true;
    return reference !== undefined && fieldsToVisit(reference).length > 0;
  });
  fieldsByModel.set(model, fields);
  return fields;
}

/** `part` selects the status, or everything else. */
function placesIn(model: string, object: unknown, part: 'status' | 'rest'): Place[] {
  const places: Place[] = [];
  const visit = (type: FieldType, value: unknown, at: string, drop?: () => void): void => {
    if ('items' in type) {
      for (const [key, each] of Object.entries(value ?? {})) visit(type.items, each, `${at}[${key}]`);
      return;
    }
    if (type.type !== 'ref' || !isJsonObject(value)) return;
    for (const [name, field] of fieldsToVisit(type.ref)) {
      if (value[name] === undefined || (at === '' && (name === 'status') !== (part === 'status'))) continue;
      const path = at === '' ? name : `${at}.${name}`;
      const [gate, why] = [field.disabledGate, unimplemented[`${type.ref}.${name}`]];
      const dropParent = type.ref === 'V1Lifecycle' ? drop : undefined;
      if (gate !== undefined || why !== undefined) places.push({ path, parent: value, name, gate, why, dropParent });
      else visit(field, value[name], path, () => delete value[name]);
    }
  };
  visit({ type: 'ref', ref: model }, object, '');
  return places;
}

/**
 * Deletes the fields of disabled features from an object that is being written, and returns a warning for each unused field. A feature
 * that the stored object uses is kept, so that an update does not change it.
 */
export function dropUnusedFields(
  model: string,
  write: { readonly object: object; readonly old?: object; readonly part?: 'status' },
  enabledGates: readonly string[] = [],
): string[] {
  if (schemaOf(model) === undefined) return [];
  const { object, old, part = 'rest' } = write;
  const places = placesIn(model, object, part);
  const inUse = new Set(places.length === 0 ? [] : placesIn(model, old, part).map(({ gate }) => gate));
  return places.flatMap(({ path, parent, name, gate, why, dropParent }) => {
    if (gate === undefined) return `${path}: has no effect: ${why ?? ''}`;
    if (inUse.has(gate)) return [];
    if (enabledGates.includes(gate))
      return `${path}: not portable: Kubernetes drops this field unless ${gate} is enabled`;
    delete parent[name];
    if (Object.keys(parent).length === 0) dropParent?.();
    return `${path}: has no effect: the ${gate} feature is disabled`;
  });
}
