/** kuttl's matching of an object against a pattern. Pure. */
import { equalJson, isJsonObject } from '@naru/api';

const VALUE_CHARACTERS_MAX = 200;

function show(value: unknown): string {
  const text = value === undefined ? 'absent' : JSON.stringify(value);
  return text.length > VALUE_CHARACTERS_MAX ? `${text.slice(0, VALUE_CHARACTERS_MAX)}…` : text;
}

/**
 * The fields in which `actual` fails to match. A map may have more keys than the pattern, but an array must have the same length
 * and order. A zero value or null does not match a field that is absent.
 */
export function mismatches(expected: unknown, actual: unknown, path = ''): string[] {
  if (isJsonObject(expected) && isJsonObject(actual))
    return Object.entries(expected).flatMap(([key, value]) =>
      mismatches(value, Object.hasOwn(actual, key) ? actual[key] : undefined, path === '' ? key : `${path}.${key}`),
    );
  if (Array.isArray(expected) && Array.isArray(actual))
    return expected.length === actual.length
      ? expected.flatMap((each, i) => mismatches(each, actual[i], `${path}[${i}]`))
      : [`${path} has length ${actual.length} instead of ${expected.length}: ${show(actual)}`];
  return actual !== undefined && equalJson(expected, actual)
    ? []
    : [`${path} is ${show(actual)} instead of ${show(expected)}`];
}
