/** Parses query parameters as upstream does (apimachinery's runtime/conversion.go). If one is repeated, the first value wins. */
import { integerOf } from './int64.ts';
import { newBadRequest } from './status.ts';

/** Only `0` and case-insensitive `false` are false; even an empty value is true. Returns undefined if the parameter is absent. */
export function booleanParameter(query: URLSearchParams, name: string): boolean | undefined {
  const text = query.get(name);
  return text === null ? undefined : text !== '0' && text.toLowerCase() !== 'false';
}

/** Returns undefined if the parameter is absent. @throws StatusError BadRequest if it is empty or not an int64. */
export function integerParameter(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (!/^[+-]?\d+$/u.test(text))
    throw newBadRequest(`strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax`);
  const value = integerOf(BigInt(text));
  if (typeof value === 'number' && !Number.isSafeInteger(value))
    throw newBadRequest(`strconv.ParseInt: parsing ${JSON.stringify(text)}: value out of range`);
  return value as number;
}
