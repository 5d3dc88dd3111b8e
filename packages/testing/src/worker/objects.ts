/** Resolves references to objects, and reads, patches and deletes objects. */
import { isNotFound, type Resource } from '@naru/api';
import { listAll } from '@naru/client';
import {
  ClusterError,
  type DeleteOptions,
  type ListOptions,
  type NamespaceOptions,
  type ObjectReference,
  type PatchOptions,
} from '@naru/testing-core';
import { boolean, checkOptions, checkValue, integer, oneOf, text, type Rule } from '@naru/testing-core/calls';
import { isBlank, type CallContext } from '@naru/testing-core/worker';

export interface Target {
  readonly resource: Resource;
  readonly name: string;
  /** Undefined for a cluster-scoped resource. */
  readonly namespace: string | undefined;
  /** Set if the reference is a stored object. */
  readonly uid?: string | undefined;
}

const selector: Rule = { expected: 'a string', accepts: (value) => typeof value === 'string' };

const referenceRule: Rule = {
  expected: 'KIND/NAME, or an object with a kind and a name',
  accepts: (value) => {
    if (typeof value === 'string') return /^[^/]+\/[^/]+$/u.test(value);
    const object = value as Exclude<ObjectReference, string> | null | undefined;
    return text.accepts(object?.kind) && text.accepts(object?.metadata?.name);
  },
};

/** The namespace of an object that may name its own. As in kubectl, the option must not contradict it. @throws ClusterError */
export function chooseNamespace(
  { namespaced }: Resource,
  own: string | undefined,
  { namespace }: NamespaceOptions,
): string | undefined {
  if (!namespaced) return undefined;
  if (isBlank(own)) return namespace ?? 'default';
  if (namespace === undefined || namespace === own) return own;
  throw new ClusterError(`the object's namespace "${own}" does not match the option's namespace "${namespace}"`);
}

/** @throws ClusterError */
export async function resolveReference(
  { discovery }: CallContext,
  reference: ObjectReference,
  options: NamespaceOptions,
): Promise<Target> {
  checkValue('the reference', reference, referenceRule);
  if (typeof reference === 'string') {
    const [kind = '', name = ''] = reference.split('/');
    const resource = await discovery.byName(kind);
    return { resource, name, namespace: chooseNamespace(resource, undefined, options) };
  }
  const { apiVersion, kind = '', metadata: { name = '', namespace, uid } = {} } = reference;
  const resource = await (isBlank(apiVersion) ? discovery.byName(kind) : discovery.byKind(apiVersion, kind));
  return {
    resource,
    name,
    uid: isBlank(uid) ? undefined : uid,
    namespace: chooseNamespace(resource, namespace, options),
  };
}

/** Replaces each LargeInteger, which structured clone would turn into a Number object, with the nearest number. */
export function plainJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}

export async function getObject(
  context: CallContext,
  reference: ObjectReference,
  options: NamespaceOptions,
): Promise<object> {
  checkOptions(options, { namespace: text });
  const { resource, name, namespace } = await resolveReference(context, reference, options);
  return plainJson(await context.client.get(resource, name, { namespace }));
}

export async function listObjects(context: CallContext, kind: string, options: ListOptions): Promise<object[]> {
  checkValue('the kind', kind, text);
  checkOptions(options, { namespace: text, allNamespaces: boolean, labelSelector: selector, fieldSelector: selector });
  const { allNamespaces = false, labelSelector = '', fieldSelector = '' } = options;
  if (allNamespaces && options.namespace !== undefined)
    throw new ClusterError('the options "namespace" and "allNamespaces" cannot be used together');
  const resource = await context.discovery.byName(kind);
  const namespace = allNamespaces ? undefined : chooseNamespace(resource, undefined, options);
  return plainJson((await listAll(context.client, resource, { namespace, labelSelector, fieldSelector })).items);
}

export async function patchObject(
  context: CallContext,
  reference: ObjectReference,
  json: string,
  options: PatchOptions,
): Promise<object> {
  checkOptions(options, { namespace: text, type: oneOf(['merge', 'strategic', 'json']), subresource: text });
  const { client } = context;
  const { resource, name, namespace } = await resolveReference(context, reference, options);
  const patch: unknown = JSON.parse(json);
  const { type = Array.isArray(patch) ? 'json' : 'merge', subresource = '' } = options;
  try {
    return plainJson(await client.patch(resource, name, type, patch, { namespace, subresource }));
  } catch (error) {
    if (subresource === '' || !isNotFound(error)) throw error;
    // The API server gives the same answer for a missing object and a missing subresource.
    await client.get(resource, name, { namespace });
    throw new ClusterError(`the kind ${resource.kind} has no subresource "${subresource}"`);
  }
}

export async function patchStatus(
  context: CallContext,
  reference: ObjectReference,
  json: string,
  options: NamespaceOptions,
): Promise<object> {
  checkOptions(options, { namespace: text });
  return await patchObject(context, reference, json, { ...options, subresource: 'status' });
}

export async function deleteObject(
  context: CallContext,
  reference: ObjectReference,
  options: DeleteOptions,
): Promise<void> {
  checkOptions(options, {
    namespace: text,
    propagationPolicy: oneOf(['Background', 'Foreground', 'Orphan']),
    gracePeriodSeconds: integer(0, Number.MAX_SAFE_INTEGER),
  });
  const { resource, name, namespace } = await resolveReference(context, reference, options);
  const { propagationPolicy = 'Background', gracePeriodSeconds } = options;
  const body = { propagationPolicy, ...(gracePeriodSeconds === undefined ? {} : { gracePeriodSeconds }) };
  await context.client.delete(resource, name, { namespace, body });
}
