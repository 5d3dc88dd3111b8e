/** Strategies for dynamic resource allocation: DeviceClass, ResourceClaim, ResourceClaimTemplate and ResourceSlice. */
import {
  fieldDuplicate,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isJsonObject,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import { celEnvironment, CelError, compileCel } from '@naru/cel';
import { keepAllButStatusAndManagedFields } from '../../reset-fields.ts';
import type { Strategy } from '../../strategy.ts';
import { dnsLabel, dnsSubdomain, immutable, required } from '../field-rules.ts';
import { specOf } from '../spec-of.ts';

interface Selector {
  cel?: { expression?: string };
}

/** A device request: the value of `exactly`, or one entry of `firstAvailable`. */
interface DeviceRequest {
  name?: string;
  deviceClassName?: string;
  selectors?: Selector[];
  allocationMode?: string;
  count?: number;
}

/** Opaque configuration parameters for a driver. */
interface DeviceConfiguration {
  opaque?: { driver?: string; parameters?: unknown };
}

interface ClaimSpec {
  devices?: {
    config?: DeviceConfiguration[];
    requests?: { name?: string; exactly?: DeviceRequest; firstAvailable?: DeviceRequest[] }[];
    constraints?: { requests?: string[]; matchAttribute?: string; distinctAttribute?: string }[];
  };
}

function setClaimDefaults(spec: ClaimSpec): void {
  spec.devices ??= {};
  for (const { exactly, firstAvailable = [] } of spec.devices.requests ?? [])
    for (const request of [...(exactly === undefined ? [] : [exactly]), ...firstAvailable]) {
      request.allocationMode ||= 'ExactCount';
      if (request.allocationMode === 'ExactCount') request.count ||= 1;
    }
}

function validateClaimSpec({ devices = {} }: ClaimSpec, path: string): FieldError[] {
  const { requests = [], constraints = [], config = [] } = devices;
  const names = new Set<string>();
  const errors: FieldError[] = [];
  for (const [i, { name = '', exactly, firstAvailable = [] }] of requests.entries()) {
    const at = `${path}.devices.requests[${i}]`;
    errors.push(...uniqueName(at, name, names));
    if ((exactly === undefined) === (firstAvailable.length === 0))
      errors.push(fieldRequired(at, 'exactly one of `exactly` or `firstAvailable` is required'));
    if (exactly !== undefined) errors.push(...validateRequest(`${at}.exactly`, exactly));
    const alternatives = new Set<string>();
    for (const [j, each] of firstAvailable.entries()) {
      const place = `${at}.firstAvailable[${j}]`;
      errors.push(...uniqueName(place, each.name ?? '', alternatives), ...validateRequest(place, each));
      names.add(`${name}/${each.name ?? ''}`);
    }
  }
  errors.push(...validateConfiguration(`${path}.devices.config`, config));
  for (const [i, constraint] of constraints.entries()) {
    if ((constraint.matchAttribute ?? constraint.distinctAttribute ?? '') === '')
      errors.push(fieldRequired(`${path}.devices.constraints[${i}].matchAttribute`));
    for (const [j, name] of (constraint.requests ?? []).entries())
      if (!names.has(name))
        errors.push(
          fieldInvalid(
            `${path}.devices.constraints[${i}].requests[${j}]`,
            name,
            "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'",
          ),
        );
  }
  return errors;
}

function validateConfiguration(path: string, config: readonly DeviceConfiguration[]): FieldError[] {
  return config.flatMap(({ opaque }, i) => {
    const at = `${path}[${i}].opaque`;
    if (opaque === undefined) return [fieldRequired(at)];
    const { driver = '', parameters } = opaque;
    const errors = [...required(`${at}.driver`, driver), ...dnsSubdomain(`${at}.driver`, driver.toLowerCase())];
    if (parameters === undefined) errors.push(fieldRequired(`${at}.parameters`));
    else if (!isJsonObject(parameters))
      errors.push(fieldInvalid(`${at}.parameters`, parameters, 'must be a valid JSON object'));
    return errors;
  });
}

function uniqueName(path: string, name: string, names: Set<string>): FieldError[] {
  const errors = dnsLabel(`${path}.name`, name);
  if (errors.length === 0 && names.has(name)) errors.push(fieldDuplicate(`${path}.name`, name));
  names.add(name);
  return errors;
}

function validateRequest(path: string, request: DeviceRequest): FieldError[] {
  const { deviceClassName = '', selectors = [], allocationMode = '', count = 0 } = request;
  const errors =
    deviceClassName === ''
      ? [fieldRequired(`${path}.deviceClassName`)]
      : dnsSubdomain(`${path}.deviceClassName`, deviceClassName);
  errors.push(...validateSelectors(`${path}.selectors`, selectors));
  if (allocationMode === 'All') {
    if (count !== 0)
      errors.push(fieldInvalid(`${path}.count`, count, `must not be specified when allocationMode is 'All'`));
  } else if (allocationMode !== 'ExactCount')
    errors.push(fieldNotSupported(`${path}.allocationMode`, allocationMode, ['All', 'ExactCount']));
  else if (count <= 0) errors.push(fieldInvalid(`${path}.count`, count, 'must be greater than zero'));
  return errors;
}

function validateSelectors(path: string, selectors: readonly Selector[]): FieldError[] {
  return selectors.flatMap(({ cel }, i) => {
    const at = `${path}[${i}].cel`;
    if (cel === undefined) return [fieldRequired(at)];
    const { expression = '' } = cel;
    try {
      compileCel(celEnvironment(['device']), expression, 'bool');
      return [];
    } catch (error) {
      if (!(error instanceof CelError)) throw error;
      return [fieldInvalid(`${at}.expression`, expression, `compilation failed: ${error.message}`)];
    }
  });
}

export const deviceClassStrategy: Strategy = {
  applyDefaults(object) {
    object['spec'] ??= {};
  },
  validate(object) {
    const { selectors = [], config = [] } = specOf<{ selectors: Selector[]; config: DeviceConfiguration[] }>(object);
    return [...validateSelectors('spec.selectors', selectors), ...validateConfiguration('spec.config', config)];
  },
};

export const resourceClaimStrategy: Strategy = {
  emptyStatus: {},
  prepareForStatusUpdate: keepAllButStatusAndManagedFields,
  applyDefaults: (object) => setClaimDefaults((object['spec'] ??= {})),
  validate: (object) => validateClaimSpec(specOf<ClaimSpec>(object), 'spec'),
  validateUpdate: (object, old) => [
    ...immutable('spec', object['spec'], old['spec']),
    ...validateClaimSpec(specOf<ClaimSpec>(object), 'spec'),
  ],
};

interface TemplateSpec {
  metadata?: object;
  spec?: ClaimSpec;
}

export const resourceClaimTemplateStrategy: Strategy = {
  applyDefaults(object) {
    const spec = (object['spec'] ??= {}) as TemplateSpec;
    spec.metadata ??= {};
    setClaimDefaults((spec.spec ??= {}));
  },
  validate: (object) => validateClaimSpec(specOf<TemplateSpec>(object).spec ?? {}, 'spec.spec'),
  validateUpdate: (object, old) => immutable('spec', object['spec'], old['spec']),
};

interface SliceSpec {
  driver?: string;
  pool?: { name?: string; resourceSliceCount?: number };
  nodeName?: string;
  nodeSelector?: unknown;
  allNodes?: boolean;
  perDeviceNodeSelection?: boolean;
  devices?: { name?: string }[];
}

const sliceOf = (object: UnstructuredObject): SliceSpec => specOf<SliceSpec>(object);

function validateSlice(object: UnstructuredObject): FieldError[] {
  const { driver = '', pool = {}, devices = [], ...rest } = sliceOf(object);
  const { name = '', resourceSliceCount = 0 } = pool;
  const errors = [...required('spec.driver', driver), ...dnsSubdomain('spec.driver', driver)];
  if (name === '') errors.push(fieldRequired('spec.pool.name'));
  else errors.push(...name.split('/').flatMap((part) => dnsSubdomain('spec.pool.name', part)));
  if (resourceSliceCount <= 0)
    errors.push(fieldInvalid('spec.pool.resourceSliceCount', resourceSliceCount, 'must be greater than zero'));
  const places = [rest.nodeName || undefined, rest.nodeSelector, rest.allNodes, rest.perDeviceNodeSelection];
  const count = places.filter((each) => each !== undefined).length;
  const choice = 'exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required';
  if (count === 0) errors.push(fieldRequired('spec', choice));
  else if (count > 1) errors.push(fieldInvalid('spec', null, choice));
  const names = new Set<string>();
  for (const [i, device] of devices.entries())
    errors.push(...uniqueName(`spec.devices[${i}]`, device.name ?? '', names));
  return errors;
}

export const resourceSliceStrategy: Strategy = {
  applyDefaults(object) {
    object['spec'] ??= {};
  },
  validate: validateSlice,
  validateUpdate(object, old) {
    const [now, before] = [sliceOf(object), sliceOf(old)];
    return [
      ...validateSlice(object),
      ...immutable('spec.driver', now.driver, before.driver),
      ...immutable('spec.pool.name', now.pool?.name, before.pool?.name),
      ...immutable('spec.nodeName', now.nodeName, before.nodeName),
    ];
  },
  selectableFields: {
    'spec.driver': (object) => sliceOf(object).driver ?? '',
    'spec.nodeName': (object) => sliceOf(object).nodeName ?? '',
  },
};
