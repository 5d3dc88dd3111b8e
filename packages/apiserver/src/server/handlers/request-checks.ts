/** Errors and checks that the resource and subresource handlers share. */
import { isBuiltIn, newBadRequest, newStatusError, type Resource, type UnstructuredObject } from '@naru/api';
import type { BodyKind } from '../../registry/object-decoder.ts';
import type { RequestInfo } from '../../request/request-info.ts';

/** The 404 for a path that matches no resource. */
export function noSuchResource(): Error {
  return newStatusError('NotFound', 'the server could not find the requested resource', {});
}

/** The 405 for a verb that a resource does not support. */
export function verbNotAllowed(): Error {
  return newStatusError('MethodNotAllowed', 'the server does not allow this method on the requested resource', {});
}

/**
 * Checks that upstream has a route of this form for the resource. A cluster-scoped one has none below a namespace, where that
 * namespace's RoleBindings would authorize the request.
 * @throws StatusError NotFound, MethodNotAllowed or BadRequest.
 */
export function checkPath(info: RequestInfo, resource: Resource): void {
  const { namespace, name, subresource, verb } = info;
  // For custom resources, `namespaces//` is the same as no namespace.
  const isInNamespace = isBuiltIn(resource) ? info.isInNamespace : namespace !== '';
  if ((isInNamespace && !resource.namespaced) || (info.rest !== '' && subresource !== 'proxy')) throw noSuchResource();
  if (isBuiltIn(resource) && subresource !== '') {
    if (verb === 'watch' || !resource.subresources.some((each) => each.name === subresource)) throw noSuchResource();
    if (name === '') throw newBadRequest('name must be provided');
  }
  if (!resource.namespaced || namespace !== '' || verb === 'list' || verb === 'watch') return;
  if (isInNamespace) throw newBadRequest('Namespace parameter required.');
  throw name === '' ? verbNotAllowed() : noSuchResource();
}

/** Clears the namespace for cluster-scoped resources. The path of a Namespace object yields its own name as the namespace. */
export function inScope<T extends { readonly namespace: string }>(context: T, resource: Resource): T {
  return resource.namespaced ? context : { ...context, namespace: '' };
}

/** The 400 for a body without a name. `name` is the one in the URL. */
export function newMissingName(name: string): Error {
  return newStatusError(
    'BadRequest',
    `the name of the object (${name} based on URL) was undeterminable: name must be provided`,
  );
}

/** Checks that the body has a name and that it matches the URL. @throws StatusError BadRequest. */
export function checkName(object: UnstructuredObject, name: string): UnstructuredObject {
  const given = object.metadata.name ?? '';
  if (given === '') throw newMissingName(name);
  if (given !== name)
    throw newStatusError(
      'BadRequest',
      `the name of the object (${given}) does not match the name on the URL (${name})`,
    );
  return object;
}

/** The kind of object that is sent to a resource, or to one of its subresources. */
export function bodyKindOf(resource: Resource, subresource: string): BodyKind {
  const definition = resource.subresources.find(({ name }) => name === subresource);
  if (definition?.kind === undefined || definition.kind === resource.kind) return resource;
  const { group = resource.group, version = resource.version, kind } = definition;
  return { group, version, kind, model: kind === 'TokenRequest' ? 'AuthenticationV1TokenRequest' : `V1${kind}` };
}
