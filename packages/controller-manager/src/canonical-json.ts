import { isJsonObject } from '@naru/api';

/**
 * Serializes with sorted keys and without nulls or empty lists, so that equivalent templates or endpoints give the same hash or
 * map key. Empty objects are kept, because an empty selector differs from a missing one.
 */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(prune(value)) ?? 'null';
}

function prune(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(prune);
  if (!isJsonObject(value)) return value;
  const entries = Object.entries(value)
    .filter(([, each]) => each !== null && each !== undefined && !isEmptyList(each))
    .map(([key, each]) => [key, prune(each)] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries);
}

const isEmptyList = (value: unknown): boolean => Array.isArray(value) && value.length === 0;
