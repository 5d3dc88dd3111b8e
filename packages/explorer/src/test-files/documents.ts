/** Reads the YAML or JSON documents of a test's files. */
import { readFileSync } from 'node:fs';
import { isJsonObject, type JsonObject } from '@naru/api';
import { decodeText } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import { decodeDocuments } from '@naru/testing-core/worker';
import { string } from './fields.ts';
import type { Problems } from './problems.ts';

/** Why the value is not a `TestObject`; undefined if it is one. */
export function whyInvalid({ apiVersion, kind, metadata }: JsonObject): string | undefined {
  if (typeof apiVersion !== 'string' || typeof kind !== 'string' || apiVersion === '' || kind === '')
    return 'an object has no apiVersion or no kind';
  const fields = metadata ?? {};
  if (!isJsonObject(fields)) return `the metadata of a ${kind} must be a map`;
  const name = ['name', 'generateName', 'namespace'].find((each) => !string.accepts(fields[each] ?? ''));
  return name === undefined ? undefined : `metadata.${name} of a ${kind} must be a string`;
}

/** Leaves out empty documents. */
export function readMaps(file: string, problems: Problems): JsonObject[] {
  try {
    const values = decodeDocuments(decodeText(readFileSync(file))).filter(
      (each) => each !== null && each !== undefined,
    );
    if (!values.every(isJsonObject)) problems.error(file, 'a document is not an object');
    return values.filter(isJsonObject);
  } catch (error) {
    problems.error(file, messageOf(error));
    return [];
  }
}
