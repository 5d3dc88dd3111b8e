/** Webhooks and policies from a directory of manifests (KEP-5793). They apply from the first request, and the API cannot change them. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  apiVersionOf,
  formatFieldErrors,
  integerOf,
  isJsonObject,
  validateSchema,
  type KubeObject,
  type MutatingWebhookConfiguration,
  type Resource,
  type Stored,
  type UnstructuredObject,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicyBinding,
} from '@naru/api';
import { validateObjectMeta } from '@naru/api/rules';
import { messageOf } from '@naru/component/message-of';
import { decodeYaml, readText, splitYamlDocuments, type ConfigurationFile } from '@naru/component/configuration';
import type { StoredObjects } from '../cache/stored-objects.ts';
import { STATIC_SUFFIX } from '../registry/strategies/admissionregistration/reserved-names.ts';
import { strategyFor } from '../registry/strategies/strategies.ts';
import { isExempt } from './webhooks/match-resources.ts';

/** The part of the store from which webhooks and policies are compiled. */
export type ConfigurationObjects = Pick<StoredObjects, 'list' | 'changedRevision'>;

/** The manifests of a directory as one text, so that comparing it shows any change. */
export async function readManifests(dir: string): Promise<string> {
  const files: [string, string][] = [];
  for (const name of (await readdir(dir)).toSorted()) {
    const path = join(dir, name);
    if (/\.(?:ya?ml|json)$/u.test(name) && (await stat(path)).isFile()) files.push([path, await readText(path)]);
  }
  return JSON.stringify(files);
}

function itemsOf(value: unknown): unknown[] {
  if (value === undefined || value === null) return [];
  return isJsonObject(value) && Array.isArray(value['items']) ? value['items'].flatMap(itemsOf) : [value];
}

function decode(value: unknown, resources: readonly Resource[]): UnstructuredObject {
  const object = (isJsonObject(value) ? value : {}) as UnstructuredObject;
  const resource = resources.find((each) => each.kind === object.kind && apiVersionOf(each) === object.apiVersion);
  if (resource === undefined)
    throw new Error(
      `only ${resources.map(({ kind }) => kind).join(' and ')} of admissionregistration.k8s.io/v1 may be here`,
    );
  const { error, unknownFields } = validateSchema(resource.model, object);
  if (error !== undefined) throw new Error(error);
  if (unknownFields.length > 0) throw new Error(`unknown field "${unknownFields[0]}"`);
  const strategy = strategyFor(resource);
  strategy.applyDefaults?.(object);
  const errors = [...validateObjectMeta(object.metadata, resource), ...(strategy.validate?.(object) ?? [])];
  const problem = errors.length > 0 ? formatFieldErrors(errors) : dependencyProblem(object);
  if (problem !== undefined) throw new Error(`${object.kind} "${object.metadata.name ?? ''}": ${problem}`);
  return object;
}

/** A static object must work before the API does, so it cannot refer to other objects. */
function dependencyProblem(object: UnstructuredObject): string | undefined {
  const { metadata, webhooks = [] } = object as MutatingWebhookConfiguration;
  const { spec } = object as ValidatingAdmissionPolicy & ValidatingAdmissionPolicyBinding;
  if (metadata.name?.endsWith(STATIC_SUFFIX) !== true) return `must have a name ending with "${STATIC_SUFFIX}"`;
  if (webhooks.some(({ clientConfig }) => clientConfig.service !== undefined))
    return 'clientConfig.service is not supported for static manifests; use clientConfig.url instead';
  const field = (['paramKind', 'paramRef'] as const).find((each) => spec?.[each] !== undefined);
  return field && `spec.${field} is not supported for static manifests`;
}

/** @throws Error that names the file or object. */
function parseManifests(text: string, resources: readonly Resource[]): UnstructuredObject[] {
  const objects = (JSON.parse(text) as [string, string][]).flatMap(([path, content]) => {
    try {
      const values = splitYamlDocuments(content).flatMap((each) => itemsOf(decodeYaml(each, { integerOf }).value));
      return values.map((each) => decode(each, resources));
    } catch (error) {
      throw new Error(`${path}: ${messageOf(error)}`, { cause: error });
    }
  });
  const byName = Map.groupBy(objects, ({ kind, metadata }) => `${kind} "${metadata.name ?? ''}"`);
  for (const [name, [object, ...others]] of byName) {
    const policyName = (object as ValidatingAdmissionPolicyBinding).spec?.policyName;
    if (others.length > 0) throw new Error(`duplicate ${name}`);
    if (policyName !== undefined && !byName.has(`${resources[0]?.kind} "${policyName}"`))
      throw new Error(`${name} references policy "${policyName}" which does not exist in the manifest directory`);
  }
  return objects;
}

export class StaticManifests implements ConfigurationObjects {
  /** The directory, and the result of `readManifests` at startup. */
  readonly source: ConfigurationFile;
  readonly #resources: readonly Resource[];
  #objects: readonly UnstructuredObject[] = [];
  #revision = 0;

  /** `resources` are one kind of webhook configuration, or a kind of policy and its binding. @throws as `load` */
  constructor(source: ConfigurationFile, resources: readonly Resource[]) {
    this.source = source;
    this.#resources = resources;
    this.load(source.text);
  }

  /** @throws Error if any manifest is invalid, and then keeps the previous ones. */
  load(text: string): void {
    this.#objects = parseManifests(text, this.#resources);
    this.#revision++;
  }

  list<T extends KubeObject>({ kind }: Resource<T>): readonly Stored<T>[] {
    return this.#objects.filter((each) => each.kind === kind) as KubeObject[] as Stored<T>[];
  }

  changedRevision(): number {
    return this.#revision;
  }
}

/**
 * Lists the webhooks or policies for a request: the static ones, and then those of the API. Only static ones see writes to the admission
 * configuration itself, because no write could remove a broken one of the others.
 */
export function withStatic<T>(
  manifests: StaticManifests | undefined,
  newSource: () => { list(objects: ConfigurationObjects): readonly T[] },
): (store: StoredObjects, resource: Resource) => readonly T[] {
  const [ofFiles, ofApi] = [newSource(), newSource()];
  return (store, resource) => {
    const stored = isExempt(resource) ? [] : ofApi.list(store);
    return manifests === undefined ? stored : [...ofFiles.list(manifests), ...stored];
  };
}
