/** The methods of a cluster that read and write objects. They turn their arguments into values that can be sent to the worker. */
import type { Cluster, Manifests, ObjectReference, WaitOptions } from '@naru/testing-core';
import { callable, checkValue, record } from '@naru/testing-core/calls';
import type { ManifestSource } from '@naru/testing-core/worker';
import { isAssertion } from './assertion.ts';
import type { ClusterConnection } from './worker/calls.ts';

function sourcesOf(manifests: Manifests): ManifestSource[] {
  if (Array.isArray(manifests)) return manifests.flatMap(sourcesOf);
  checkValue('a manifest', manifests, {
    expected: 'a path, a file URL, YAML or JSON text, or an object',
    accepts: (value) => (typeof value === 'string' && value !== '') || (typeof value === 'object' && value !== null),
  });
  if (typeof manifests === 'string') return [manifests];
  if (ArrayBuffer.isView(manifests))
    return [new Uint8Array(manifests.buffer, manifests.byteOffset, manifests.byteLength)];
  // Not instanceof, since a test environment such as jsdom has its own URL class.
  if ('href' in manifests && typeof manifests.href === 'string') return [manifests.href];
  return [{ json: JSON.stringify(manifests) }];
}

/** Keeps only the fields that identify the object. */
export function cloneableReference(reference: ObjectReference): ObjectReference {
  if (typeof reference !== 'object' || reference === null) return reference;
  const { apiVersion, kind, metadata } = reference;
  return { apiVersion, kind, metadata: { name: metadata?.name, namespace: metadata?.namespace, uid: metadata?.uid } };
}

export function objectMethods(
  connection: ClusterConnection,
): Pick<Cluster, 'apply' | 'get' | 'list' | 'patch' | 'patchStatus' | 'delete' | 'waitFor' | 'waitForDeletion'> {
  return {
    apply: async (manifests, options = {}) => (await connection.call('apply', sourcesOf(manifests), options)) as never,
    get: async (reference, options = {}) =>
      (await connection.call('get', cloneableReference(reference), options)) as never,
    list: async (kind, options = {}) => (await connection.call('list', kind, options)) as never,
    async patch(reference, patch, options = {}) {
      checkValue('the patch', patch, {
        expected: 'an object, or an array of JSON Patch operations',
        accepts: (value) => typeof value === 'object' && value !== null,
      });
      return (await connection.call('patch', cloneableReference(reference), JSON.stringify(patch), options)) as never;
    },
    async patchStatus(reference, status, options = {}) {
      checkValue('the status', status, record);
      const json = JSON.stringify({ status });
      return (await connection.call('patchStatus', cloneableReference(reference), json, options)) as never;
    },
    delete: async (reference, options = {}) => await connection.call('delete', cloneableReference(reference), options),
    async waitFor<T>(
      reference: ObjectReference,
      predicate: (object: T) => unknown = () => true,
      options: WaitOptions = {},
    ) {
      checkValue('the predicate', predicate, callable);
      const onlyAsserts = isAssertion(predicate);
      const callback = connection.register(async (object: unknown) => {
        const result = await predicate(object as T);
        return result === undefined ? onlyAsserts || undefined : Boolean(result);
      });
      try {
        return (await connection.call('waitFor', cloneableReference(reference), callback, options)) as T;
      } finally {
        connection.release(callback);
      }
    },
    waitForDeletion: async (reference, options = {}) =>
      await connection.call('waitForDeletion', cloneableReference(reference), options),
  };
}
