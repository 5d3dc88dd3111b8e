/** The actions on the built-in example. The page chooses an action, and supplies no manifest or image of its own. */
import { readFile } from 'node:fs/promises';
import {
  deployments,
  ingresses,
  isControlledBy,
  isStatusError,
  newBadRequest,
  pods,
  replicaSets,
  services,
  type KubeObject,
  type Named,
  type Resource,
} from '@naru/api';
import type { Client } from '@naru/client';
import type { Clock } from '@naru/component';
import { decodeYaml } from '@naru/component/configuration';
import { example } from './example-names.ts';
import { revisionOf } from './model/summaries.ts';
import type { ExampleAction } from './protocol.ts';

export const FIELD_MANAGER = 'naru-dashboard';
/** A new RoleBinding takes a moment to reach every API server. */
const GRANT_TRIES = 20;
const GRANT_PAUSE_MS = 100;

export interface ExampleOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly manifest: string;
  /** Creates the namespace, and lets the dashboard's identity write in it. */
  readonly grant: (namespace: Named<KubeObject>) => Promise<void>;
}

async function readManifest(path: string): Promise<Named<KubeObject>[]> {
  const documents = (await readFile(path, 'utf8')).split(/^---$/mu);
  return documents.map((each) => decodeYaml(each).value as Named<KubeObject>);
}

const { namespace, deployment: name } = example;

async function deploy({ client, manifest }: ExampleOptions): Promise<void> {
  const objects = await readManifest(manifest);
  const kinds: readonly Resource[] = [services, ingresses, deployments];
  for (const resource of kinds)
    for (const object of objects.filter(({ kind }) => kind === resource.kind))
      await client.patch(resource, object.metadata.name, 'apply', object, {
        namespace,
        fieldManager: FIELD_MANAGER,
        force: true,
      });
}

async function rollOut(client: Client, image: string): Promise<void> {
  const patch = { spec: { template: { spec: { containers: [{ name: example.container, image }] } } } };
  await client.patch(deployments, name, 'strategic', patch, { namespace });
}

/** Restores a revision's template, as `kubectl rollout undo` does. */
async function rollBack(client: Client, revision: number): Promise<void> {
  const deployment = await client.get(deployments, name, { namespace });
  const { items } = await client.list(replicaSets, { namespace });
  const template = items.find((each) => isControlledBy(each, deployment) && revisionOf(each) === revision)?.spec
    ?.template;
  if (template === undefined) throw newBadRequest(`unable to find specified revision ${revision} in history`);
  const { 'pod-template-hash': _hash, ...labels } = template.metadata?.labels ?? {};
  const value = { ...template, metadata: { ...template.metadata, labels } };
  await client.patch(deployments, name, 'json', [{ op: 'replace', path: '/spec/template', value }], { namespace });
}

async function perform(request: ExampleAction, options: ExampleOptions): Promise<unknown> {
  const { client } = options;
  switch (request.action) {
    case 'deploy':
      return await deploy(options);
    case 'scale':
      return await client.patch(deployments, name, 'merge', { spec: { replicas: request.replicas } }, { namespace });
    case 'rollOut':
      return await rollOut(client, request.image);
    case 'rollBack':
      return await rollBack(client, request.revision);
    case 'deletePod':
      return await client.delete(pods, request.pod, { namespace });
    default:
      return request satisfies never;
  }
}

/** @throws StatusError if the API server refuses the action */
export async function runExampleAction(request: ExampleAction, options: ExampleOptions): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await perform(request, options);
      return;
    } catch (error) {
      // A forbidden request has changed nothing, so it is safe to retry.
      if (!isStatusError(error) || error.code !== 403 || tries === GRANT_TRIES) throw error;
    }
    if (tries === 1)
      for (const object of await readManifest(options.manifest))
        if (object.kind === 'Namespace') await options.grant(object);
    await options.clock.sleep(GRANT_PAUSE_MS);
  }
}
