/** Reads the arguments of `apply` into objects, by the rules of `kubectl apply -f`. */
import { glob, readdir, readFile, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { integerOf, isJsonObject, parseJson, type KubeObject } from '@naru/api';
import { decodeText, decodeYaml, splitYamlDocuments } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import { ClusterError } from '../cluster-error.ts';

/** A path, glob, URL or manifest text; the contents of a file; or an object that the caller's thread has serialized. */
export type ManifestSource = string | Uint8Array | { readonly json: string };

export interface Manifest {
  readonly object: KubeObject;
  /** The path, if the object comes from a file. */
  readonly file: string | undefined;
}

export const MANIFEST_FILE = /\.(?:json|ya?ml)$/u;
const GLOB_CHARACTER = /[*?[{(]/u;
/** A line break or a key with its value, as opposed to a path or a glob such as `{a,b}.yaml`. */
const MANIFEST_TEXT = /\n|: |":/u;
/** The tokens that show where a JSON object, array or null ends. A string may contain any of the others, and need not end. */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\]]|null/gu;

/** Keeps only the line breaks, so that an error in the text that follows names the right line. */
const blankOut = (text: string): string => text.replaceAll(/[^\n]/gu, '');

/** Removes the indentation that all lines share, so that `---` separates the documents of an indented template literal. */
function dedent(text: string): string {
  let width = Infinity;
  for (const [indentation] of text.matchAll(/^[ \t]*(?=\S)/gmu)) width = Math.min(width, indentation.length);
  return width === Infinity ? text : text.replaceAll(/^[ \t]+/gmu, (indentation) => indentation.slice(width));
}

/** The JSON values in a row at the start of a text, and the offset at which they end. */
function leadingJson(text: string): { readonly values: unknown[]; readonly end: number } {
  const values: unknown[] = [];
  let [end, depth] = [0, 0];
  for (const { 0: token, index } of /^\s*[{[]/u.test(text) ? text.matchAll(JSON_TOKEN) : []) {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (depth > 0 || token.startsWith('"')) continue;
    try {
      values.push(parseJson(text.slice(end, index + token.length)));
    } catch {
      break;
    }
    end = index + token.length;
  }
  return { values, end };
}

function decodeYamlDocuments(text: string): unknown[] {
  const documents = splitYamlDocuments(text);
  return documents.map((document, index) => {
    try {
      return decodeYaml(document, { integerOf }).value;
    } catch {
      return decodeYaml(blankOut(documents.slice(0, index).join('')) + document).value;
    }
  });
}

/** As in kubectl, YAML may follow one JSON value, but several of them make the whole text JSON. */
export function decodeDocuments(text: string): unknown[] {
  const { values, end } = leadingJson(text);
  if (text.slice(end).trim() === '') return values;
  const rest = blankOut(text.slice(0, end)) + text.slice(end);
  return [...values, ...(values.length > 1 ? [parseJson(rest)] : decodeYamlDocuments(rest))];
}

/** Whether a string field is unset for kubectl. A template renders a missing value as null or ''. */
export const isBlank = (value: unknown): value is undefined | null | '' => (value ?? '') === '';

/** The objects of a document: none if it is empty, and the items if it is a List or an array. */
export function objectsOf(value: unknown): KubeObject[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.flatMap(objectsOf);
  if (!isJsonObject(value)) throw new Error(`expected an object, but found ${JSON.stringify(value).slice(0, 80)}`);
  const { apiVersion, kind, metadata, items } = value;
  if (typeof kind === 'string' && kind.endsWith('List') && items !== undefined) {
    // The items of a typed list, such as a PodList, need not repeat their type.
    const type = kind === 'List' ? {} : { apiVersion, kind: kind.slice(0, -'List'.length) };
    const typed = (item: Readonly<Record<string, unknown>>): object =>
      isBlank(item['apiVersion']) && isBlank(item['kind']) ? { ...item, ...type } : { ...type, ...item };
    return [items].flat().flatMap((item) => objectsOf(isJsonObject(item) ? typed(item) : item));
  }
  const { name, generateName } = isJsonObject(metadata) ? metadata : {};
  const required = { apiVersion, kind, 'metadata.name': isBlank(name) ? generateName : name };
  for (const [field, each] of Object.entries(required))
    if (typeof each !== 'string' || each === '')
      throw new Error(
        `${field} must be a non-empty string in the object ${JSON.stringify({ apiVersion, kind, name })}`,
      );
  return [value as unknown as KubeObject];
}

async function decodeManifests(file: string | undefined, read: () => Promise<string> | string): Promise<Manifest[]> {
  try {
    return objectsOf(decodeDocuments(await read())).map((object) => ({ object, file }));
  } catch (error) {
    throw new ClusterError(`${file ?? 'invalid manifest'}: ${messageOf(error)}`);
  }
}

/** The file itself, or a directory's manifest files without those of its subdirectories. Undefined if the path does not exist. */
async function filesAt(path: string): Promise<string[] | undefined> {
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EACCES') throw new ClusterError(error.message);
  });
  if (found === undefined) return undefined;
  if (!found.isDirectory()) return [path];
  return (await readdir(path, { withFileTypes: true }))
    .filter((entry) => !entry.isDirectory() && MANIFEST_FILE.test(entry.name))
    .map(({ name }) => join(path, name))
    .toSorted();
}

async function findFiles(source: string): Promise<string[]> {
  if (/^https?:\/\//u.test(source)) throw new ClusterError(`${source}: only file URLs are supported`);
  const path = source.startsWith('file:') ? fileURLToPath(source) : source;
  const files = await filesAt(path);
  if (files?.length === 0) throw new ClusterError(`the directory ${resolve(path)} has no .yaml, .yml or .json file`);
  if (files !== undefined) return files;
  if (!GLOB_CHARACTER.test(path)) throw new ClusterError(`the path ${resolve(path)} does not exist`);
  const matches = new Set<string>();
  for await (const match of glob(path)) for (const file of (await filesAt(match)) ?? []) matches.add(file);
  if (matches.size === 0) throw new ClusterError(`no file matches ${resolve(path)}`);
  return [...matches].toSorted();
}

/** @throws ClusterError that names the file */
export async function readManifests(sources: readonly ManifestSource[]): Promise<Manifest[]> {
  const manifests: Manifest[][] = [];
  for (const source of sources) {
    if (typeof source === 'object' && 'json' in source)
      manifests.push(await decodeManifests(undefined, () => source.json));
    else if (typeof source === 'object' || MANIFEST_TEXT.test(source))
      manifests.push(await decodeManifests(undefined, () => dedent(decodeText(Buffer.from(source)))));
    else
      for (const file of await findFiles(source))
        manifests.push(await decodeManifests(file, async () => decodeText(await readFile(file))));
  }
  const all = manifests.flat();
  if (all.length === 0 && sources.length > 0) throw new ClusterError('no objects passed to apply');
  return all;
}
