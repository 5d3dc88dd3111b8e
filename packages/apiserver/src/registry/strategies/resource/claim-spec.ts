/** Defaults and validates the spec of a ResourceClaim. */
import { fieldInvalid, fieldNotSupported, fieldRequired, pushAll, type FieldError, type Unvalidated } from '@naru/api';
import { dnsLabel, dnsSubdomain, eachOf, labelName, labelValue, oneOf, optionalOneOf } from '@naru/api/rules';
import {
  boundedList,
  taintEffects,
  uniqueNames,
  validateAttributeName,
  validateConfiguration,
  validateSelectors,
} from './device-rules.ts';

const ALTERNATIVES_MAX = 8;

export type DeviceToleration = Unvalidated<'V1DeviceToleration'>;

/** The value of `exactly`, or one entry of `firstAvailable`. */
type DeviceCriteria = Unvalidated<'V1ExactDeviceRequest'> & Unvalidated<'V1DeviceSubRequest'>;
type DeviceRequest = Unvalidated<'V1DeviceRequest'>;
export type ClaimSpec = Unvalidated<'V1ResourceClaimSpec'>;

export function setTolerationDefaults(tolerations: readonly DeviceToleration[] = []): void {
  for (const toleration of tolerations) toleration.operator ||= 'Equal';
}

export function setClaimDefaults(spec: ClaimSpec): void {
  spec.devices ??= {};
  for (const { exactly, firstAvailable = [] } of spec.devices.requests ?? [])
    for (const request of [...(exactly === undefined ? [] : [exactly]), ...firstAvailable]) {
      request.allocationMode ||= 'ExactCount';
      if (request.allocationMode === 'ExactCount') request.count ||= 1;
      setTolerationDefaults(request.tolerations);
    }
}

/** Validates references to the requests of one claim. */
export class RequestNames {
  readonly #names: ReadonlySet<string>;

  constructor({ devices }: ClaimSpec) {
    this.#names = new Set(
      devices?.requests?.flatMap(({ name = '', firstAvailable = [] }) => [
        name,
        ...firstAvailable.map((each) => `${name}/${each.name ?? ''}`),
      ]),
    );
  }

  validateOne(path: string, name = ''): FieldError[] {
    if (this.#names.has(name)) return [];
    const detail =
      "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'";
    return [fieldInvalid(path, name, detail)];
  }

  validateList(path: string, names: readonly string[] | undefined): FieldError[] {
    return boundedList(path, names, { keyOf: String }, (at, name) => this.validateOne(at, name));
  }
}

export function validateClaimSpec(spec: ClaimSpec, path: string): FieldError[] {
  const { requests, constraints, config } = spec.devices ?? {};
  const names = new RequestNames(spec);
  return [
    ...boundedList(`${path}.devices.requests`, requests, uniqueNames, validateRequest),
    ...boundedList(`${path}.devices.constraints`, constraints, {}, (at, constraint) => {
      const field =
        constraint.matchAttribute === undefined && constraint.distinctAttribute !== undefined
          ? 'distinctAttribute'
          : 'matchAttribute';
      return [
        ...names.validateList(`${at}.requests`, constraint.requests),
        ...validateQualifiedAttribute(`${at}.${field}`, constraint[field]),
      ];
    }),
    ...boundedList(`${path}.devices.config`, config, {}, (at, each) => [
      ...names.validateList(`${at}.requests`, each.requests),
      ...validateConfiguration(at, each),
    ]),
  ];
}

function validateQualifiedAttribute(path: string, name: string | undefined): FieldError[] {
  if (name === undefined) return [fieldRequired(path)];
  return name.includes('/') ? validateAttributeName(path, name) : [fieldInvalid(path, name, 'must include a domain')];
}

function validateRequest(path: string, { name = '', exactly, firstAvailable }: DeviceRequest): FieldError[] {
  const errors = dnsLabel(`${path}.name`, name);
  const choice = 'exactly one of `exactly` or `firstAvailable` is required';
  if (exactly === undefined && firstAvailable === undefined) return [...errors, fieldRequired(path, choice)];
  if (exactly !== undefined && firstAvailable !== undefined)
    return [...errors, fieldInvalid(path, null, `${choice}, but multiple fields are set`)];
  const limits = { ...uniqueNames, max: ALTERNATIVES_MAX };
  return [
    ...errors,
    ...(exactly === undefined ? [] : validateCriteria(`${path}.exactly`, exactly)),
    ...boundedList(`${path}.firstAvailable`, firstAvailable, limits, (at, each) => [
      ...dnsLabel(`${at}.name`, each.name ?? ''),
      ...validateCriteria(at, each),
    ]),
  ];
}

function validateCriteria(path: string, request: DeviceCriteria): FieldError[] {
  const { deviceClassName = '', selectors, allocationMode = '', count = 0 } = request;
  const errors =
    deviceClassName === ''
      ? [fieldRequired(`${path}.deviceClassName`)]
      : dnsSubdomain(`${path}.deviceClassName`, deviceClassName);
  pushAll(errors, validateSelectors(`${path}.selectors`, selectors));
  if (allocationMode === 'All') {
    if (count !== 0)
      errors.push(fieldInvalid(`${path}.count`, count, `must not be specified when allocationMode is 'All'`));
  } else if (allocationMode !== 'ExactCount')
    errors.push(fieldNotSupported(`${path}.allocationMode`, allocationMode, ['All', 'ExactCount']));
  else if (count <= 0) errors.push(fieldInvalid(`${path}.count`, count, 'must be greater than zero'));
  return [...errors, ...eachOf(`${path}.tolerations`, request.tolerations, validateToleration)];
}

function validateToleration(path: string, { key, operator, value, effect }: DeviceToleration): FieldError[] {
  return [
    ...(key === undefined ? [] : labelName(`${path}.key`, key)),
    ...oneOf(`${path}.operator`, operator, ['Equal', 'Exists']),
    ...(operator === 'Exists' && value !== undefined
      ? [fieldInvalid(`${path}.value`, value, 'must be empty for operator `Exists`')]
      : labelValue(`${path}.value`, value)),
    ...optionalOneOf(`${path}.effect`, effect, taintEffects),
  ];
}
