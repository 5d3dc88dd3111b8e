/** Builds the AdmissionRequest that is sent to webhooks and exposed to CEL expressions. */
import { apiVersionOf, type GroupVersionKind, type Resource, type UnstructuredObject } from '@naru/api';
import { isNamespace, objectNameOf, type AdmissionAttributes } from '../../registry/admission.ts';

interface AdmissionRequest {
  readonly uid: string;
  readonly [field: string]: unknown;
}

export function admissionRequestOf(attributes: AdmissionAttributes, uid: string): AdmissionRequest {
  const { operation, resource, subresource, name, user, dryRun, object, oldObject } = attributes;
  const { requestResource = resource } = attributes;
  const { group } = resource;
  const kind = kindOf(resource, subresource);
  const sub = subresource === '' ? {} : { subResource: subresource };
  const requestSub = subresource === '' ? {} : { requestSubResource: subresource };
  const shownName = objectNameOf({ name, object });
  // As upstream, a Namespace is its own namespace.
  const namespace = isNamespace(resource) ? shownName : attributes.namespace;
  return {
    uid,
    kind,
    resource: { group, version: resource.version, resource: resource.resource },
    ...sub,
    requestKind: kindOf(requestResource, subresource),
    requestResource: {
      group: requestResource.group,
      version: requestResource.version,
      resource: requestResource.resource,
    },
    ...requestSub,
    ...(shownName === '' ? {} : { name: shownName }),
    ...(namespace === '' ? {} : { namespace }),
    operation,
    userInfo: {
      username: user.name,
      ...(user.uid === undefined || user.uid === '' ? {} : { uid: user.uid }),
      groups: user.groups,
      ...(user.extra === undefined ? {} : { extra: user.extra }),
    },
    object: ofKind(object, kind),
    // Built-in plugins get the pod of a Binding as the old object.
    oldObject: operation === 'CREATE' ? null : ofKind(oldObject, kind),
    dryRun,
    options: optionsOf(attributes),
  };
}

function kindOf(resource: Resource, subresource: string): GroupVersionKind {
  const definition = resource.subresources.find((each) => each.name === subresource);
  return {
    group: definition?.group ?? resource.group,
    version: definition?.version ?? resource.version,
    kind: definition?.kind ?? resource.kind,
  };
}

function ofKind(object: UnstructuredObject | undefined, kind: GroupVersionKind): UnstructuredObject | null {
  if (object === undefined) return null;
  return { ...object, apiVersion: apiVersionOf(kind), kind: kind.kind };
}

const optionKinds = {
  CREATE: 'CreateOptions',
  UPDATE: 'UpdateOptions',
  DELETE: 'DeleteOptions',
  CONNECT: undefined,
} as const;

function optionsOf({ operation, options, dryRun }: AdmissionAttributes): unknown {
  const kind = optionKinds[operation];
  if (kind === undefined) return null;
  return {
    kind,
    apiVersion: 'meta.k8s.io/v1',
    ...(options as object | undefined),
    ...(dryRun ? { dryRun: ['All'] } : {}),
  };
}
