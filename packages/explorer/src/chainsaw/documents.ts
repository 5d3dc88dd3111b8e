/** Reads the files of Chainsaw's own kinds. */
import { isJsonObject, type JsonObject } from '@naru/api';
import { oneOf, record } from '@naru/testing-core/calls';
import { readMaps } from '../test-files/documents.ts';
import type { Reader } from './reader.ts';

export const V1ALPHA1 = 'chainsaw.kyverno.io/v1alpha1';
export const V1ALPHA2 = 'chainsaw.kyverno.io/v1alpha2';

export interface Document {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: JsonObject;
  readonly spec: JsonObject;
}

/** Only a file of tests may have several documents. */
export function readDocuments(kind: 'Test' | 'StepTemplate' | 'Configuration', reader: Reader): Partial<Document>[] {
  const { errorCount } = reader.problems;
  const values = readMaps(reader.file, reader.problems);
  if (reader.problems.errorCount > errorCount) return [];
  if (values.length === 0 || values.some((each) => each['kind'] !== kind) || (kind !== 'Test' && values.length > 1)) {
    reader.refuse(`it must have ${kind === 'Test' ? 'at least ' : ''}one ${kind}, and nothing else`);
    return [];
  }
  const apiVersion = oneOf(kind === 'Configuration' ? [V1ALPHA1, V1ALPHA2] : [V1ALPHA1]);
  return values.map((value) => {
    reader.require(kind, value, ['apiVersion', 'spec']);
    return reader.fields<Document>(kind, value, { apiVersion, kind: oneOf([kind]), metadata: record, spec: record });
  });
}

/** Merges maps at any depth. Unlike in a merge patch, null is a value. */
export function merge(base: JsonObject, other: JsonObject): JsonObject {
  const merged = Object.entries(other).map(([key, value]): [string, unknown] => {
    const old = base[key];
    return [key, isJsonObject(old) && isJsonObject(value) ? merge(old, value) : value];
  });
  return { ...base, ...Object.fromEntries(merged) };
}
