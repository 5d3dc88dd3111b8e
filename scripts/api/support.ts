/** packages/api/data/support.yaml, which records what naru does with each field and feature gate. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { dataDir, isKind, jsonFieldsOf, type Facts } from './facts.ts';
import { fieldTypeOf } from './field-types.ts';
import { referenceOf } from './schemas.ts';

type Sections<Name extends string, T> = Readonly<Record<Name, T>>;

export interface Support {
  readonly gates: Sections<'implemented' | 'internal' | 'missing' | 'dropped', readonly string[]>;
  /** Qualified names, such as `core.v1.PodSpec.nodeName`. */
  readonly fields: Sections<'implemented' | 'missing', readonly string[]>;
}

const words = (text: string): string[] => text.match(/\S+/gu) ?? [];

function mapValues<Name extends string, From, To>(
  from: Sections<Name, From>,
  map: (value: From) => To,
): Sections<Name, To> {
  return Object.fromEntries(Object.entries<From>(from).map(([key, value]) => [key, map(value)])) as Sections<Name, To>;
}

export function readSupport(): Support {
  const { gates, fields } = parse(readFileSync(join(dataDir, 'support.yaml'), 'utf8')) as {
    readonly gates: Sections<keyof Support['gates'], string>;
    readonly fields: Sections<keyof Support['fields'], Readonly<Record<string, string>>>;
  };
  return {
    gates: mapValues(gates, words),
    fields: mapValues(fields, (types) =>
      Object.entries(types).flatMap(([type, names]) => words(names).map((name) => `${type}.${name}`)),
    ),
  };
}

/** The gates that are on by default in Kubernetes. */
export const enabledGatesOf = ({ gates }: Support): ReadonlySet<string> =>
  new Set([...gates.implemented, ...gates.internal, ...gates.missing]);

/** What `support` has yet to decide, and what it names that no longer exists. Nothing inside a dropped or missing field counts. */
export function checkSupport(facts: Facts, support: Support): { undecided: string[]; obsolete: string[] } {
  const [implemented, missing] = [new Set(support.fields.implemented), new Set(support.fields.missing)];
  const [enabled, dropped] = [enabledGatesOf(support), new Set(support.gates.dropped)];
  const [undecided, seen] = [new Set<string>(), new Set<string>()];
  const isList = (name: string): boolean => name.endsWith('List') && name.slice(0, -'List'.length) in facts;
  const types = new Set(Object.keys(facts).filter((name) => isKind(facts[name] ?? {}) && !isList(name)));
  for (const name of types)
    for (const [key, { type, featureGates = [] }] of jsonFieldsOf(facts, name)) {
      if (isKind(facts[name] ?? {}) && (key === 'apiVersion' || key === 'kind')) continue;
      for (const gate of featureGates) {
        seen.add(gate);
        if (!enabled.has(gate) && !dropped.has(gate)) undecided.add(`gate ${gate}`);
      }
      if (featureGates.some((gate) => dropped.has(gate))) continue;
      const field = `${name}.${key}`;
      seen.add(field);
      const reference = referenceOf(fieldTypeOf(facts, type));
      if (!implemented.has(field) && !missing.has(field)) undecided.add(`field ${field}`);
      else if (implemented.has(field) && reference !== undefined) types.add(reference);
    }
  const obsolete = [...implemented, ...missing, ...dropped].filter((each) => !seen.has(each));
  return { undecided: [...undecided].toSorted(), obsolete: obsolete.toSorted() };
}
