import {
  fieldInvalid,
  fieldRequired,
  formatIp,
  isValidPathSegmentName,
  parseIp,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { dnsSubdomain, immutable, invalidAll } from '../field-rules.ts';
import { ipAddress } from '../ip-rules.ts';
import { specOf } from '../spec-of.ts';

interface IpAddressSpec {
  parentRef: { group?: string; resource?: string; namespace?: string; name?: string };
}

/** The name of an IPAddress must be the address in canonical form. */
function validateIpAddress(object: UnstructuredObject): FieldError[] {
  const { name = '' } = object.metadata;
  const ip = parseIp(name);
  const errors = ipAddress('metadata.name', name);
  if (ip !== undefined && formatIp(ip) !== name)
    errors.push(fieldInvalid('metadata.name', name, `must be in canonical form (${JSON.stringify(formatIp(ip))})`));
  const { parentRef } = specOf<IpAddressSpec>(object);
  if (parentRef === undefined) return [...errors, fieldRequired('spec.parentRef')];
  for (const field of ['resource', 'name', 'namespace'] as const) {
    const value = parentRef[field] ?? '';
    const at = `spec.parentRef.${field}`;
    if (value !== '') errors.push(...invalidAll(at, value, isValidPathSegmentName(value)));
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
