/** kuttl's matching of an object against a pattern. Pure. */
import { equalJson, isJsonObject } from '@naru/api';
import type { Mismatch } from '../steps/model.ts';

/**
 * The fields in which `actual` fails to match. A map may have more keys than the pattern, but an array must have the same length
 * and order. A zero value or null does not match a field that is absent.
 */
export function mismatches(expected: unknown, actual: unknown, path = ''): Mismatch[] {
  if (isJsonObject(expected) && isJsonObject(actual))
    return Object.entries(expected).flatMap(([key, value]) =>
      mismatches(value, Object.hasOwn(actual, key) ? actual[key] : undefined, path === '' ? key : `${path}.${key}`),
    );
  if (Array.isArray(expected) && Array.isArray(actual) && expected.length === actual.length)
    return expected.flatMap((each, i) => mismatches(each, actual[i], `${path}[${i}]`));
  return actual !== undefined && equalJson(expected, actual) ? [] : [{ path, expected, actual }];
}
