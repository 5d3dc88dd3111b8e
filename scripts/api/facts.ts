/** The facts about Kubernetes' API types in packages/api/data, and the overlays that add to them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ModelSchema } from '../../packages/api/src/schema.ts';

/** A field of a Go struct. */
export interface FieldFacts {
  /** In Go's syntax, with qualified names: `*int64`, `[]core.v1.Volume`. */
  readonly type: string;
  /** The protobuf field number. */
  readonly id?: number;
  /** An embedded struct, whose fields JSON puts into the parent. */
  readonly inline?: true;
  readonly omitempty?: true;
  readonly omitzero?: true;
  readonly required?: true;
  readonly default?: unknown;
  readonly listType?: 'atomic' | 'set' | 'map';
  readonly listMapKeys?: readonly string[];
  readonly mapType?: 'atomic' | 'granular';
  readonly patchStrategy?: string;
  readonly patchMergeKey?: string;
  readonly featureGates?: readonly string[];
}

/** A struct with `fields`, or another named `type`. */
export interface TypeFacts {
  /** By JSON name. An embedded struct has the name of its type. */
  readonly fields?: Readonly<Record<string, FieldFacts>>;
  readonly mapType?: 'atomic' | 'granular';
  readonly unions?: ModelSchema['unions'];
  readonly type?: string;
  readonly enum?: readonly string[];
  /** The constants of a string type that also accepts other values. */
  readonly values?: readonly string[];
  /** A list that protobuf wraps in a message. */
  readonly isMessage?: true;
}

/** By qualified name, such as `core.v1.Pod`. */
export type Facts = Readonly<Record<string, TypeFacts>>;

/** Replaces attributes of types and fields, or adds them. Null removes a field or an attribute. */
export type Overlay = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

export const dataDir = join(import.meta.dirname, '..', '..', 'packages', 'api', 'data');
export const factsFile = join(dataDir, 'facts.json');

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function merged(base: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch;
  const result = { ...(isRecord(base) ? base : {}) };
  for (const [key, value] of Object.entries(patch))
    if (value === null) delete result[key];
    else result[key] = merged(result[key], value);
  return result;
}

/** An entry that only amends a field has no effect if the modules lack that field. */
export function withOverlay(facts: Facts, overlay: Overlay): Facts {
  const result = { ...(merged(facts, overlay) as Facts) };
  for (const name of Object.keys(overlay)) {
    const fields = Object.entries(result[name]?.fields ?? {});
    const typed = fields.filter(([, field]) => 'type' in field);
    if (typed.length === fields.length) continue;
    if (typed.length === 0 && !(name in facts)) delete result[name];
    else result[name] = { ...result[name], fields: Object.fromEntries(typed) };
  }
  return result;
}

/** By file name, in the order in which they apply. */
export function readOverlays(): ReadonlyMap<string, Overlay> {
  const dir = join(dataDir, 'overlays');
  const read = (file: string): Overlay => JSON.parse(readFileSync(join(dir, file), 'utf8')) as Overlay;
  return new Map(
    readdirSync(dir)
      .toSorted()
      .map((file) => [file, read(file)]),
  );
}

export const readDerivedFacts = (): Facts => JSON.parse(readFileSync(factsFile, 'utf8')) as Facts;

/** The facts of the API that naru serves. */
export const readFacts = (): Facts => readOverlays().values().reduce(withOverlay, readDerivedFacts());

/** JSON with one line for each field, so that a diff shows what a version has changed. */
export function formatFacts(facts: Facts): string {
  const line = ([name, value]: readonly [string, unknown]): string => `"${name}":${JSON.stringify(value)}`;
  const types = Object.keys(facts)
    .toSorted()
    .map((name) => {
      const { fields, ...rest } = facts[name] ?? {};
      if (fields === undefined) return line([name, rest]);
      const body = Object.entries(fields).map((each) => `\n  ${line(each)}`);
      return `"${name}":{${[...Object.entries(rest).map(line), `"fields":{${body.join(',')}}`].join(',')}}`;
    });
  return `{\n${types.join(',\n')}\n}\n`;
}

/** The qualified names in a type expression. */
export const namesIn = (type: string): string[] => type.match(/(?<![\w.])\w+(?:\.\w+)+/gu) ?? [];

export const isKind = ({ fields }: TypeFacts): boolean => fields?.['TypeMeta']?.inline === true;

/** A struct's fields as JSON has them, sorted by name. */
export function jsonFieldsOf(facts: Facts, name: string): [string, FieldFacts][] {
  return Object.entries(facts[name]?.fields ?? {})
    .flatMap(([key, field]): [string, FieldFacts][] =>
      field.inline === true ? jsonFieldsOf(facts, namesIn(field.type)[0] ?? '') : [[key, field]],
    )
    .toSorted(([a], [b]) => (a < b ? -1 : 1));
}

/** The OpenAPI definition name of a type. Protobuf's name follows from it. */
export function definitionNameOf(name: string): string {
  const prefixes: Readonly<Record<string, string>> = {
    meta: 'apimachinery.pkg.apis',
    runtime: 'apimachinery.pkg',
    intstr: 'apimachinery.pkg.util',
    apiextensions: 'apiextensions-apiserver.pkg.apis',
    apiregistration: 'kube-aggregator.pkg.apis',
  };
  if (name === 'resource.Quantity') return `io.k8s.apimachinery.pkg.api.${name}`;
  return `io.k8s.${prefixes[name.split('.')[0] ?? ''] ?? 'api'}.${name}`;
}
