/** Errors of strategic merge patch, with upstream's wording and codes. */
import { newBadRequest, newUnknownError, type StatusError } from '../status.ts';
import { formatGoValue, type JsonObject } from '../json.ts';

export const newNoMergeKey = (element: JsonObject, mergeKey: string): StatusError =>
  newUnknownError(`map: ${formatGoValue(element)} does not contain declared merge key: ${mergeKey}`);

export const newBadPatchType = (directive: unknown, element: JsonObject): StatusError =>
  newUnknownError(`unknown patch type: ${formatGoValue(directive)} in map: ${formatGoValue(element)}`);

export const newBadFormat = (what: 'primitive list' | 'retainKeys' | 'setElementOrder list'): StatusError =>
  newBadRequest(`invalid patch format of ${what}`);
