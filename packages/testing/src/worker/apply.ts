import { setTimeout as delay } from 'node:timers/promises';
import {
  customResourceDefinitions,
  findCondition,
  isConditionTrue,
  isStatusError,
  pathOf,
  type CustomResourceDefinition,
  type KubeObject,
  type Resource,
  type Stored,
} from '@naru/api';
import { timeoutSignal } from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import { retrying, type ExplorerContext } from '@naru/explorer/worker';
import { ClusterError, type ApplyOptions } from '@naru/testing-core';
import { checkOptions, text } from '@naru/testing-core/calls';
import { isBlank, readManifests, type Manifest, type ManifestSource } from '@naru/testing-core/worker';
import { chooseNamespace, plainJson } from './objects.ts';

const FIELD_MANAGER = 'naru-test';
/** As in controller-runtime's envtest. */
const DEFINITION_TIMEOUT_MS = 10_000;
const DEFINITION_POLL_MS = 5;

const isDefinition = ({ apiVersion, kind }: KubeObject): boolean =>
  kind === customResourceDefinitions.kind && apiVersion.startsWith(`${customResourceDefinitions.group}/`);
const isNamespace = ({ apiVersion, kind }: KubeObject): boolean => kind === 'Namespace' && apiVersion === 'v1';

/** Adds the file and the object to an error. */
async function wrapApplyErrors<T>({ file, object }: Manifest, action: () => Promise<T>): Promise<T> {
  try {
    return await action();
  } catch (error) {
    const { name, generateName } = object.metadata;
    const subject = `${object.kind}/${isBlank(name) ? generateName : name}${file === undefined ? '' : ` from ${file}`}`;
    const status = isStatusError(error) ? error.status : undefined;
    throw new ClusterError(`failed to apply ${subject}: ${messageOf(error)}`, { status });
  }
}

async function write(
  { client }: ExplorerContext,
  resource: Resource,
  object: KubeObject,
  options: ApplyOptions,
): Promise<Stored> {
  // Server-side apply rejects managedFields, which an object has if it was read from the cluster.
  const { managedFields: _, namespace: own, ...metadata } = object.metadata;
  const namespace = chooseNamespace(
    resource,
    isBlank(own) ? (options.namespace ?? options.defaultNamespace) : own,
    options,
  );
  const body = { ...object, metadata: { ...metadata, namespace } };
  if (isBlank(metadata.name)) {
    const path = `${pathOf(resource, { namespace })}?fieldManager=${FIELD_MANAGER}&fieldValidation=Strict`;
    return (await client.raw('POST', path, { body })) as Stored;
  }
  const parameters = { namespace, fieldManager: FIELD_MANAGER, force: true, fieldValidation: 'Strict' } as const;
  return await client.patch(resource, metadata.name, 'apply', body, parameters);
}

/** Waits until a CRD is established, and discovery lists its served versions. No watch reports the latter. */
async function waitUntilServed(context: ExplorerContext, name: string): Promise<Stored<CustomResourceDefinition>> {
  const { client, discovery, signal } = context;
  using timeout = timeoutSignal(DEFINITION_TIMEOUT_MS);
  for (let waitMs = DEFINITION_POLL_MS; ; waitMs *= 1.5) {
    const definition = await client.get(customResourceDefinitions, name);
    const { spec, status } = definition;
    const names = findCondition(status?.conditions, 'NamesAccepted');
    if (names?.status === 'False') throw new Error(`its names are not accepted: ${names.message}`);
    if (isConditionTrue(status?.conditions, 'Established')) {
      const found = spec.versions
        .filter(({ served }) => served)
        .map(async (version) => await discovery.findKind(`${spec.group}/${version.name}`, spec.names.kind));
      if (!(await Promise.all(found)).includes(undefined)) return definition;
    }
    if (timeout.aborted)
      throw new Error(`it is not served after ${DEFINITION_TIMEOUT_MS} ms: ${JSON.stringify(status?.conditions)}`);
    await delay(waitMs, undefined, { signal });
  }
}

/** Applies the objects one by one, and stops at the first error. Nothing is applied unless all sources can be decoded. */
export async function apply(
  context: ExplorerContext,
  sources: readonly ManifestSource[],
  options: ApplyOptions,
): Promise<object[]> {
  checkOptions(options, { namespace: text, defaultNamespace: text });
  const manifests = await readManifests(sources);
  const results = new Map<Manifest, object>();
  const resources = new Map<string, Resource>();
  const applyOne = async ({ object }: Manifest): Promise<object> => {
    const type = `${object.apiVersion} ${object.kind}`;
    const resource = resources.get(type) ?? (await context.discovery.byKind(object.apiVersion, object.kind));
    resources.set(type, resource);
    return await retrying(write)(context, resource, object, options);
  };
  const run = async (selected: readonly Manifest[], action: (manifest: Manifest) => Promise<object>): Promise<void> => {
    for (const each of selected) results.set(each, await wrapApplyErrors(each, async () => await action(each)));
  };

  const provided = await context.certManager.missingDefinitions(manifests.map(({ object }) => object));
  const definitions = [...provided.map((object) => ({ object, file: undefined })), ...manifests].filter(({ object }) =>
    isDefinition(object),
  );
  await run([...manifests.filter(({ object }) => isNamespace(object)), ...definitions], applyOne);
  await run(definitions, async ({ object }) => await waitUntilServed(context, object.metadata.name ?? ''));
  await run(
    manifests.filter((each) => !results.has(each)),
    applyOne,
  );
  await context.certManager.applied();
  return plainJson(manifests.flatMap((each) => results.get(each) ?? []));
}
