import { newForbidden, type Resource, type StatusError } from '@naru/api';
import type { AdmissionAttributes } from '../registry/admission.ts';

/** Builds a plugin's 403 Forbidden error. An object without a name is identified by its `generateName`. */
export function refuse(attributes: AdmissionAttributes, why: string): StatusError {
  const { name, object, resource } = attributes;
  const shown = name === '' ? (object?.metadata.name ?? object?.metadata.generateName ?? 'Unknown') : name;
  return newForbidden(resource, shown, why);
}

export function isResource({ group, resource }: Resource, wantedGroup: string, wantedResource: string): boolean {
  return group === wantedGroup && resource === wantedResource;
}
