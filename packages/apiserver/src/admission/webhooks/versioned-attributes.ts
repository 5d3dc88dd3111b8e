/** Converts requests for webhooks and policies that match another version of the resource (`matchPolicy: Equivalent`). */
import { apiVersionOf, type Resource, type UnstructuredObject } from '@naru/api';
import type { AdmissionAttributes } from '../../registry/admission.ts';
import { applyMutatedObject, hasOwnKind } from './mutated-object.ts';

/** Converts the request's objects to the version of `resource`, which is the requested resource or an equivalent one. */
export async function inVersion(attributes: AdmissionAttributes, resource: Resource): Promise<AdmissionAttributes> {
  const { equivalents, object, oldObject } = attributes;
  if (apiVersionOf(resource) === apiVersionOf(attributes.resource) || equivalents === undefined) return attributes;
  const convert = async (each: UnstructuredObject | undefined): Promise<UnstructuredObject | undefined> =>
    each === undefined || hasOwnKind(attributes) ? each : await equivalents.convert(each, resource);
  return {
    ...attributes,
    resource,
    requestResource: attributes.requestResource ?? attributes.resource,
    object: await convert(object),
    oldObject: await convert(oldObject),
  };
}

/** Converts the mutated object in `versioned` back to the request's version, and replaces the request's object with it. */
export async function applyVersionedMutation(
  attributes: AdmissionAttributes,
  versioned: AdmissionAttributes,
): Promise<void> {
  const { equivalents, resource } = attributes;
  if (versioned.object === attributes.object || versioned.object === undefined || equivalents === undefined) return;
  applyMutatedObject(attributes, await equivalents.convert(versioned.object, resource));
}
