/** Converts requests for webhooks and policies that match another version of the resource (`matchPolicy: Equivalent`). */
import type { Resource, UnstructuredObject } from '@naru/api';
import type { AdmissionAttributes } from '../../registry/admission.ts';
import { applyMutatedObject } from './mutated-object.ts';

/** Converts the request's objects to the version of `resource`, which is the requested resource or an equivalent one. */
export async function inVersion(attributes: AdmissionAttributes, resource: Resource): Promise<AdmissionAttributes> {
  const { equivalents, object, oldObject } = attributes;
  if (resource === attributes.resource || equivalents === undefined) return attributes;
  const convert = async (each: UnstructuredObject | undefined): Promise<UnstructuredObject | undefined> =>
    each === undefined ? undefined : await equivalents.convert(each, resource);
  return {
    ...attributes,
    resource,
    requestResource: attributes.resource,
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
  if (versioned === attributes || versioned.object === undefined || equivalents === undefined) return;
  applyMutatedObject(attributes, await equivalents.convert(versioned.object, resource));
}
