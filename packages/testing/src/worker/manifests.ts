/** Reads the arguments of `apply` into objects, by the rules of `kubectl apply -f`. */
import { glob, readdir, readFile, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { integerOf, isJsonObject, parseJson, type KubeObject } from '@naru/api';
import { decodeText, decodeYaml } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import { ClusterError } from '../cluster-error.ts';

/** A path, glob, URL or manifest text; or an object that the caller's thread has serialized. */
export type ManifestSource = string | { readonly json: string };

export interface Manifest {
  readonly object: KubeObject;
  /** The path, if the object comes from a file. */
  readonly file: string | undefined;
}

const MANIFEST_FILE = /\.(?:json|ya?ml)$/u;
const GLOB_CHARACTER = /[*?[{(]/u;
/** A line break or a key with its value, as opposed to a path or a glob such as `{a,b}.yaml`. */
const MANIFEST_TEXT = /\n|: |":/u;

/** Removes the indentation that all lines share, so that `---` separates the documents of an indented template literal. */
function dedent(text: string): string {
  let width = Infinity;
  for (const [indentation] of text.matchAll(/^[ \t]*(?=\S)/gmu)) width = Math.min(width, indentation.length);
  return width === Infinity ? text : text.replaceAll(new RegExp(`^[ \\t]{0,${width}}`, 'gmu'), '');
}

function decodeDocuments(text: string): unknown[] {
  if (/^\s*[{[]/u.test(text)) {
    try {
      return [parseJson(text)];
    } catch {
      // It may be YAML in flow style.
    }
  }
  const documents = text.split(/(?<=^|\n)(?=---(?:\s|$))/u);
  return documents.map((document, index) => {
    try {
      return decodeYaml(document, { integerOf }).value;
    } catch {
      // Fail again with the earlier documents as blank lines, so that the error names the line in the whole text.
      return decodeYaml(documents.slice(0, index).join('').replaceAll(/[^\n]/gu, '') + document).value;
    }
  });
}

/** The objects of a document: none if it is empty, and the items if it is a List or an array. */
function objectsOf(value: unknown): KubeObject[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.flatMap(objectsOf);
  if (!isJsonObject(value)) throw new Error(`expected an object, but found ${JSON.stringify(value).slice(0, 80)}`);
  const { apiVersion, kind, metadata, items } = value;
  if (typeof kind === 'string' && kind.endsWith('List') && items !== undefined) {
    // The items of a typed list, such as a PodList, need not repeat their type.
    const type = kind === 'List' ? {} : { apiVersion, kind: kind.slice(0, -'List'.length) };
    return [items].flat().flatMap((item) => objectsOf(isJsonObject(item) ? Object.assign({}, type, item) : item));
  }
  const { name, generateName } = isJsonObject(metadata) ? metadata : {};
  const required = { apiVersion, kind, 'metadata.name': name ?? generateName };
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
    if (typeof source !== 'string') manifests.push(await decodeManifests(undefined, () => source.json));
    else if (MANIFEST_TEXT.test(source)) manifests.push(await decodeManifests(undefined, () => dedent(source)));
    else
      for (const file of await findFiles(source))
        manifests.push(await decodeManifests(file, async () => decodeText(await readFile(file))));
  }
  const all = manifests.flat();
  if (all.length === 0 && sources.length > 0) throw new ClusterError('no objects passed to apply');
  return all;
}
