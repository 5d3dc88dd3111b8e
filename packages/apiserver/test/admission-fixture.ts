/** Admission plugins over objects in memory. */
import { namespaces, serviceAccounts, type KubeObject, type Resource, type UnstructuredObject } from '@naru/api';
import { testEnvironment, VirtualClock } from '@naru/testkit';
import type { AdmissionAttributes, AdmissionPlugin } from '../src/registry/admission.ts';
import { createAdmissionPlugins } from '../src/admission/admission-plugins.ts';
import { WebhookClient } from '../src/webhook/webhook-client.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { MemoryObjects } from './object-fixture.ts';

export const alice: UserInfo = { name: 'alice', groups: ['system:authenticated'] };
export const clock = new VirtualClock();
const random = (): number => 0.5;
const webhooks = new WebhookClient({
  endpointRouting: true,
  random,
  uuid: testEnvironment().uuid,
  now: () => clock.now(),
});

export function plugins(extra: Partial<Parameters<typeof createAdmissionPlugins>[0]> = {}): readonly AdmissionPlugin[] {
  return createAdmissionPlugins({ clock, random, webhooks, ...extra });
}

export interface AdmissionRequest {
  readonly resource: Resource;
  readonly object?: KubeObject | Record<string, unknown>;
  readonly oldObject?: KubeObject | Record<string, unknown>;
  readonly operation?: AdmissionAttributes['operation'];
  readonly subresource?: string;
  readonly user?: UserInfo;
  readonly warn?: AdmissionAttributes['warn'];
  readonly annotate?: AdmissionAttributes['annotate'];
}

/** Lets a request through every plugin, or rejects with the first refusal. */
export async function admit(
  list: readonly AdmissionPlugin[],
  store: MemoryObjects,
  request: AdmissionRequest,
): Promise<UnstructuredObject> {
  const { resource, operation = 'CREATE', subresource = '', user = alice } = request;
  const object = request.object as UnstructuredObject | undefined;
  const oldObject = request.oldObject as UnstructuredObject | undefined;
  const { namespace = '', name = '' } = (object ?? oldObject)?.metadata ?? {};
  const attributes: AdmissionAttributes = {
    operation,
    resource,
    subresource,
    namespace,
    name,
    user,
    dryRun: false,
    object,
    oldObject,
    warn: request.warn ?? (() => undefined),
    annotate: request.annotate ?? (() => undefined),
  };
  const concerned = list.filter((plugin) => plugin.handles(operation, resource, subresource));
  for (const plugin of concerned) await plugin.admit?.(attributes, store);
  for (const plugin of concerned) await plugin.validate?.(attributes, store);
  return object ?? { apiVersion: '', kind: '', metadata: {} };
}

export const cluster = (): MemoryObjects =>
  new MemoryObjects()
    .set(namespaces, { metadata: { name: 'ns' }, status: { phase: 'Active' } })
    .set(namespaces, { metadata: { name: 'going', deletionTimestamp: '2026-01-01T00:00:00Z' } })
    .set(serviceAccounts, { metadata: { name: 'default', namespace: 'ns' }, imagePullSecrets: [{ name: 'pull' }] });

export const newPod = (spec: Record<string, unknown> = {}, metadata: Record<string, unknown> = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'p', namespace: 'ns', ...metadata },
  spec: { containers: [{ name: 'c', image: 'i' }], ...spec },
});
