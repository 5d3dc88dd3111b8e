/** Random fields of a kind, to be laid over its minimal object. */
import fc from 'fast-check';
import { cloneJson, isJsonObject, schemaOf, type JsonObject, type Resource } from '@naru/api';
import { SchemaArbitrary } from '../schema-arbitrary.ts';
import { likelyValues } from './likely-values.ts';

const DEPTH_MAX = 5;
/** Percentage of fields that get an invalid value. */
const ODD_CHANCE = 6;

/** Metadata that the server sets, or that identifies the object. */
export const serverFields: ReadonlySet<string> = new Set([
  'creationTimestamp',
  'deletionGracePeriodSeconds',
  'deletionTimestamp',
  'finalizers',
  'generateName',
  'generation',
  'managedFields',
  'name',
  'namespace',
  'ownerReferences',
  'resourceVersion',
  'selfLink',
  'uid',
]);

const objects = new SchemaArbitrary({ depthMax: DEPTH_MAX, optionalMax: 2, field: likelyValues(ODD_CHANCE) });

export interface Overlay {
  readonly fields: JsonObject;
  /** Whether they also replace the fields of the minimal object. */
  readonly replaces: boolean;
}

/** A few random fields of a kind, to be laid over a valid object. */
export function overlayOf({ kind, model }: Resource): fc.Arbitrary<Overlay> {
  const schema = schemaOf(model);
  const arbitrary = schema === undefined ? undefined : objects.objectOf(schema);
  if (arbitrary === undefined) throw new Error(`no schema of ${model}`);
  const fields = arbitrary.map(({ apiVersion: _a, kind: _k, status: _s, metadata, ...rest }) => {
    const own = isJsonObject(metadata) ? Object.entries(metadata).filter(([name]) => !serverFields.has(name)) : [];
    // A namespace's finalizers are changed by its subresource only.
    if (kind === 'Namespace') delete rest['spec'];
    return { ...rest, metadata: Object.fromEntries(own) };
  });
  const replaces = fc.integer({ min: 0, max: 9 }).map((each) => each === 9);
  return fc.record({ fields, replaces });
}

/** The overlay laid over `base`: objects field by field, lists element by element. */
export function layOver(
  base: unknown,
  { fields: over, replaces }: { readonly fields: unknown; readonly replaces: boolean },
): unknown {
  if (Array.isArray(base) && Array.isArray(over))
    return Array.from({ length: Math.max(base.length, over.length) }, (_, i) =>
      i in base && i in over ? layOver(base[i], { fields: over[i], replaces }) : (over[i] ?? base[i]),
    );
  if (!isJsonObject(base) || !isJsonObject(over)) return cloneJson(replaces ? over : base);
  const laid = Object.entries(over).map(([key, value]) => [
    key,
    Object.hasOwn(base, key) ? layOver(base[key], { fields: value, replaces }) : cloneJson(value),
  ]);
  return Object.fromEntries([...Object.entries(base), ...laid]) as JsonObject;
}
