import {
  fieldRequired,
  isValidPathSegmentName,
  pushAll,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import { canonicalIpAddress, dnsSubdomain, immutable, invalidAll } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { specOf } from '../spec-of.ts';

type IpAddressSpec = Unvalidated<'V1IPAddressSpec'>;

/** The name of an IPAddress must be the address in canonical form. */
function validateIpAddress(object: UnstructuredObject): FieldError[] {
  const { name = '' } = object.metadata;
  const errors = canonicalIpAddress('metadata.name', name);
  const { parentRef } = specOf<IpAddressSpec>(object);
  if (parentRef === undefined) return [...errors, fieldRequired('spec.parentRef')];
  for (const field of ['resource', 'name', 'namespace'] as const) {
    const value = parentRef[field] ?? '';
    const at = `spec.parentRef.${field}`;
    if (value !== '') pushAll(errors, invalidAll(at, value, isValidPathSegmentName(value)));
    else if (field !== 'namespace') errors.push(fieldRequired(at));
  }
  const { group = '' } = parentRef;
  return group === '' ? errors : [...errors, ...dnsSubdomain('spec.parentRef.group', group)];
}

export const ipAddressStrategy: Strategy = {
  validate: validateIpAddress,
  validateUpdate: (object, old) =>
    immutable('spec.parentRef', specOf<IpAddressSpec>(object).parentRef, specOf<IpAddressSpec>(old).parentRef),
};
