/** Reads the objects of an operation, which are inline or in files. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { isJsonObject, type JsonObject } from '@naru/api';
import { readMaps } from '../test-files/documents.ts';
import { pathFrom } from '../test-files/paths.ts';
import { valueBeforeRun } from './bindings.ts';
import type { Reader } from './reader.ts';
import type { Scope } from './scope.ts';

export interface Resource {
  readonly object: JsonObject;
  readonly reader: Reader;
  readonly source: string;
  /** Chainsaw reads a file only when the operation runs, so a test can rely on an edit by a script. @throws Error */
  readonly checkUnchanged?: () => void;
}

function itemsOf(object: JsonObject): JsonObject[] {
  const { apiVersion, kind, items } = object;
  if (!Array.isArray(items) || !items.every(isJsonObject)) return [object];
  const type = typeof kind === 'string' && kind !== 'List' ? { apiVersion, kind: kind.replace(/List$/u, '') } : {};
  return items.map((each) => ({ ...type, ...each }));
}

function readFile(reader: Reader): Resource[] {
  const { file, problems } = reader;
  const objects = readMaps(file, problems).flatMap(itemsOf);
  if (objects.length === 0) return [];
  const contents = readFileSync(file);
  const checkUnchanged = (): void => {
    if (!readFileSync(file).equals(contents))
      throw new Error(`${file} has changed during the run, which is not supported`);
  };
  return objects.map((object) => ({ object, reader, source: basename(file), checkUnchanged }));
}

function readFiles(text: string, reader: Reader, { dir, constants }: Scope): Resource[] {
  const refuse = (message: string): [] => {
    reader.refuse(message);
    return [];
  };
  const pattern = valueBeforeRun(reader.string(text), constants);
  if (pattern === undefined) return refuse(`the name of the file ${text} must be known before the test runs`);
  if (pattern.includes('://')) return refuse(`URLs are not supported; download ${pattern}`);
  const matches = existsSync(pathFrom(dir, pattern)) ? [pattern] : globSync(pattern, { cwd: dir }).toSorted();
  if (matches.length === 0) return refuse(`no file matches ${pathFrom(dir, pattern)}`);
  const { errorCount } = reader.problems;
  const resources = matches.flatMap((each) => readFile(reader.forFile(pathFrom(dir, each))));
  return resources.length > 0 || reader.problems.errorCount > errorCount
    ? resources
    : refuse(`${pattern} has no object`);
}

export function readResources(
  operation: string,
  { file, resource }: { readonly file?: string | undefined; readonly resource?: JsonObject | undefined },
  reader: Reader,
  scope: Scope,
): Resource[] {
  if (file !== undefined && resource === undefined) return readFiles(file, reader, scope);
  if (file === undefined && resource !== undefined)
    return [{ object: resource, reader, source: basename(reader.file) }];
  reader.refuse(`${operation} needs either file or ${operation === 'delete' ? 'ref' : 'resource'}`);
  return [];
}
