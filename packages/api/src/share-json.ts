import { isJsonObject } from './json.ts';

/**
 * Saves memory by replacing each part of `value` that equals the same part of `model` with the model's. Returns `model` if both are
 * equal, and otherwise `value`, changed in place. Neither may be mutated afterwards.
 */
export function shareJson<T>(value: T, model: unknown): T {
  // Equal strings are not yet the same string in memory.
  if (value === model) return model as T;
  if (typeof value !== 'object' || typeof model !== 'object') return value;
  if (Array.isArray(value)) {
    if (!Array.isArray(model)) return value;
    let isEqual = value.length === model.length;
    for (let i = 0; i < value.length && i < model.length; i++) {
      const modelItem: unknown = model[i];
      const item: unknown = shareJson(value[i], modelItem);
      value[i] = item;
      if (item !== modelItem) isEqual = false;
    }
    return isEqual ? (model as T) : value;
  }
  if (!isJsonObject(value) || !isJsonObject(model)) return value;
  const object: Record<string, unknown> = value;
  let keys = 0;
  let equalKeys = 0;
  for (const key in object) {
    keys++;
    if (!Object.hasOwn(model, key)) continue;
    const modelField = model[key];
    const field = shareJson(object[key], modelField);
    if (field !== modelField) continue;
    object[key] = field;
    equalKeys++;
  }
  return equalKeys === keys && keys === Object.keys(model).length ? (model as T) : value;
}
