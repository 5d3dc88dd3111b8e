import {
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  fieldNotFound,
  fieldRequired,
  fieldTypeInvalid,
  type FieldError,
} from '../field-error.ts';
import type { Container } from '../object.ts';
import { isHugePages, isExtendedResource } from '../pod-resources.ts';
import { pushAll } from '../push-all.ts';
import { parseQuantity, QuantityError, type Quantity } from '../quantity.ts';
import { isQualifiedName, isNegativeErrorMessage } from '../validation.ts';
import { dnsLabel, eachOf, labelName } from './field-rules.ts';

const standardContainerResources = ['cpu', 'memory', 'ephemeral-storage'];
/** All standard resource names without a domain prefix, including those that are not valid for containers. */
const standardResources = [
  ...standardContainerResources,
  'requests.cpu',
  'requests.memory',
  'requests.ephemeral-storage',
  'limits.cpu',
  'limits.memory',
  'limits.ephemeral-storage',
  'pods',
  'resourcequotas',
  'services',
  'replicationcontrollers',
  'secrets',
  'configmaps',
  'persistentvolumeclaims',
  'storage',
  'requests.storage',
  'services.nodeports',
  'services.loadbalancers',
];
const notQualified = 'must be a standard resource type or fully qualified';

/** Accepts cpu, memory, ephemeral-storage, hugepages-*, and extended resources such as `example.com/name`. */
export function validateContainerResourceName(path: string, name: string): FieldError[] {
  const errors = labelName(path, name);
  if (errors.length > 0) return errors;
  if (!name.includes('/') && !standardContainerResources.includes(name) && !isHugePages(name))
    return [
      ...(standardResources.includes(name) ? [] : [fieldInvalid(path, name, notQualified)]),
      fieldInvalid(path, name, 'must be a standard resource for containers'),
    ];
  const isNative = !name.includes('/') || name.includes('kubernetes.io/');
  if (!isNative && (name.startsWith('requests.') || isQualifiedName(`requests.${name}`).length > 0))
    return [fieldInvalid(path, name, "doesn't follow extended resource name standard")];
  return [];
}

/** Parses a quantity. If it is invalid, appends to `errors` and returns undefined. */
export function quantityAt(path: string, text: string, errors: FieldError[]): Quantity | undefined {
  try {
    return parseQuantity(text);
  } catch (error) {
    if (!(error instanceof QuantityError)) throw error;
    errors.push(fieldTypeInvalid(path, text, error.message));
    return undefined;
  }
}

/** Requires a non-negative quantity, which must be an integer for extended resources and those in `counted`. */
export function validateResourceAmount(
  path: string,
  name: string,
  text: string,
  counted: readonly string[] = [],
): FieldError[] {
  const errors: FieldError[] = [];
  const quantity = quantityAt(path, text, errors);
  if (quantity === undefined) return errors;
  if (quantity.sign < 0) errors.push(fieldInvalid(path, quantity.toString(), isNegativeErrorMessage));
  if ((isExtendedResource(name) || counted.includes(name)) && !Number.isInteger(quantity.toNumber()))
    errors.push(fieldInvalid(path, quantity.toString(), 'must be an integer'));
  return errors;
}

/** Validates the requests and limits of a container or, with its own `validateName`, of a pod. */
export function validateResourceRequirements(
  path: string,
  requirements: Container['resources'],
  validateName = validateContainerResourceName,
): FieldError[] {
  if (requirements === undefined) return [];
  const errors: FieldError[] = [];
  const { limits = {}, requests = {} } = requirements;
  for (const [part, amounts] of [
    ['limits', limits],
    ['requests', requests],
  ] as const)
    for (const [name, text] of Object.entries(amounts)) {
      const at = `${path}.${part}[${name}]`;
      pushAll(errors, [...validateName(at, name), ...validateResourceAmount(at, name, text)]);
      if (part === 'requests')
        pushAll(errors, validateRequestAgainstLimit(`${path}.requests`, name, text, limits[name]));
      if (isHugePages(name)) pushAll(errors, validateWholePages(at, name, text));
    }
  const names = [...Object.keys(limits), ...Object.keys(requests)];
  if (names.some(isHugePages) && !names.includes('cpu') && !names.includes('memory'))
    errors.push(fieldForbidden(path, 'HugePages require cpu or memory'));
  return errors;
}

function validateWholePages(path: string, name: string, text: string): FieldError[] {
  const pageBytes = quantityAt(path, name.slice('hugepages-'.length), [])?.toNumber() ?? 0;
  const bytes = quantityAt(path, text, [])?.value() ?? 0;
  return pageBytes > 0 && Number.isInteger(pageBytes) && bytes % pageBytes === 0
    ? []
    : [fieldInvalid(path, text, `${text} is not positive integer multiple of ${name}`)];
}

/** Validates a container's `resources.claims`. Each is one of the pod's claims, or one request of it, and is listed once. */
export function validateClaimReferences(
  path: string,
  requirements: Container['resources'],
  podClaims: ReadonlySet<string>,
): FieldError[] {
  const requestsByClaim = new Map<string, Set<string>>();
  return eachOf(path, requirements?.claims, (at, { name, request = '' }) => {
    if (name === '') return [fieldRequired(at)];
    const errors = request === '' ? [] : dnsLabel(`${at}.request`, request);
    const seen = requestsByClaim.get(name) ?? new Set();
    if (seen.has('') || (request === '' && seen.size > 0)) errors.push(fieldDuplicate(at, name));
    else if (seen.has(request)) errors.push(fieldDuplicate(at, `${name}/${request}`));
    requestsByClaim.set(name, seen.add(request));
    if (podClaims.has(name)) return errors;
    const hint = podClaims.size === 0 ? ' which is empty' : '';
    return [
      ...errors,
      { ...fieldNotFound(at, name), detail: `must be one of the names in pod.spec.resourceClaims${hint}` },
    ];
  });
}

function validateRequestAgainstLimit(
  path: string,
  name: string,
  text: string,
  limitText: string | undefined,
): FieldError[] {
  const canOvercommit = !isExtendedResource(name) && !isHugePages(name);
  if (limitText === undefined)
    return canOvercommit
      ? []
      : [fieldRequired(path.replace(/requests$/u, 'limits'), 'Limit must be set for non overcommitable resources')];
  const problems: FieldError[] = [];
  const request = quantityAt(path, text, problems);
  const limit = quantityAt(path, limitText, problems);
  if (request === undefined || limit === undefined) return [];
  const order = request.compare(limit);
  if (!canOvercommit && order !== 0)
    return [fieldInvalid(path, text, `must be equal to ${name} limit of ${limit.toString()}`)];
  if (order > 0)
    return [fieldInvalid(path, text, `must be less than or equal to ${name} limit of ${limit.toString()}`)];
  return [];
}
