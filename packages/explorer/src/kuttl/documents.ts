/** Reads kuttl's files. */
import type { TestObject } from '../steps/model.ts';
import { readMaps, whyInvalid } from '../test-files/documents.ts';
import type { Problems } from '../test-files/problems.ts';

export const KUTTL_API_VERSION = 'kuttl.dev/v1beta1';

export interface Document {
  readonly file: string;
  readonly object: TestObject;
}

function whyUnknownVersion({ apiVersion, kind }: TestObject): string | undefined {
  const isOwn = /^Test(?:Step|Assert|Suite|File)$/u.test(kind) && /^(?:kuttl|kudo)\.dev\//u.test(apiVersion);
  return isOwn && apiVersion !== KUTTL_API_VERSION
    ? `the apiVersion of a ${kind} must be ${KUTTL_API_VERSION}`
    : undefined;
}

export function readDocuments(file: string, problems: Problems): Document[] {
  return readMaps(file, problems).flatMap((value) => {
    const object = value as unknown as TestObject;
    const reason = whyInvalid(value) ?? whyUnknownVersion(object);
    if (reason === undefined) return { file, object };
    problems.error(file, reason);
    return [];
  });
}
