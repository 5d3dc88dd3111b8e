/** Validators that claims, classes and slices of dynamic resource allocation share. */
import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  fieldTooLong,
  isCIdentifier,
  isJsonObject,
  type FieldError,
  type Unvalidated,
} from '@naru/api';
import {
  dnsSubdomain,
  driverName,
  labelValue,
  oneOf,
  duplicates,
  eachOf,
  invalidAll,
  labelName,
  maxBytes,
  maxItems,
} from '@naru/api/rules';
import { CelError, compileDeviceSelector, isAffordableSelector } from '@naru/cel';

/** The limit of most lists: requests, constraints, selectors, configurations and results. */
export const ITEMS_MAX = 32;
const BINDING_CONDITIONS_MAX = 4;
const POOL_NAME_BYTES_MAX = 253;
const DOMAIN_BYTES_MAX = 63;
const IDENTIFIER_BYTES_MAX = 32;
/** The limit of expressions and of opaque data. */
const TEXT_BYTES_MAX = 10 * 1024;

export const taintEffects = ['NoExecute', 'NoSchedule', 'None'];

export type DeviceSelector = Unvalidated<'V1DeviceSelector'>;
export type DeviceConfiguration = Unvalidated<'V1DeviceClassConfiguration'>;

interface ListRules<T> {
  readonly max?: number;
  readonly keyOf?: (item: T) => string | undefined;
  /** The path of the key within an item. */
  readonly suffix?: string;
}

export const uniqueNames: ListRules<{ readonly name?: string }> = { keyOf: ({ name }) => name };

/** Validates a list of at most `max` items. With `keyOf`, the items must be distinct. */
export function boundedList<T>(
  path: string,
  items: readonly T[] | undefined,
  { max = ITEMS_MAX, keyOf, suffix }: ListRules<NoInfer<T>>,
  validate: (path: string, item: T) => FieldError[],
): FieldError[] {
  const tooMany = maxItems(path, items, max);
  if (tooMany.length > 0) return tooMany;
  const keys = keyOf === undefined ? [] : items?.map((item) => keyOf(item) ?? '');
  return [...eachOf(path, items, validate), ...duplicates(path, keys, suffix)];
}

export function validatePoolName(path: string, name = ''): FieldError[] {
  if (name === '') return [fieldRequired(path)];
  return [...maxBytes(path, name, POOL_NAME_BYTES_MAX), ...name.split('/').flatMap((part) => dnsSubdomain(path, part))];
}

/** Validates the name of an attribute or a capacity: an identifier with an optional `domain/` before it. */
export function validateAttributeName(path: string, name: string): FieldError[] {
  const slash = name.indexOf('/');
  // Upstream does not check a name with several slashes.
  if (slash !== name.lastIndexOf('/')) return [];
  const [domain, identifier] = [name.slice(0, Math.max(slash, 0)), name.slice(slash + 1)];
  return [
    ...(slash < 0 ? [] : [...maxBytes(path, domain, DOMAIN_BYTES_MAX), ...dnsSubdomain(path, domain.toLowerCase())]),
    ...(identifier === ''
      ? [fieldRequired(path, 'name required')]
      : invalidAll(path, identifier, isCIdentifier(identifier))),
    ...maxBytes(path, identifier, IDENTIFIER_BYTES_MAX),
  ];
}

/** Validates data that only a driver interprets. */
export function validateOpaqueData(path: string, data: unknown): FieldError[] {
  if (data === undefined || data === null) return [fieldRequired(path)];
  if (!isJsonObject(data)) return [fieldInvalid(path, '<value omitted>', 'must be a valid JSON object')];
  return maxBytes(path, JSON.stringify(data), TEXT_BYTES_MAX);
}

export function validateConfiguration(path: string, { opaque }: DeviceConfiguration): FieldError[] {
  const at = `${path}.opaque`;
  if (opaque === undefined) return [fieldRequired(at)];
  return [...driverName(`${at}.driver`, opaque.driver), ...validateOpaqueData(`${at}.parameters`, opaque.parameters)];
}

export function validateSelectors(path: string, selectors: readonly DeviceSelector[] | undefined): FieldError[] {
  return boundedList(path, selectors, {}, (at, { cel }) => {
    if (cel === undefined) return [fieldRequired(`${at}.cel`)];
    const { expression = '' } = cel;
    if (Buffer.byteLength(expression) > TEXT_BYTES_MAX) return [fieldTooLong(`${at}.cel.expression`, TEXT_BYTES_MAX)];
    try {
      if (isAffordableSelector(compileDeviceSelector(expression))) return [];
      return [fieldForbidden(`${at}.cel.expression`, 'too complex, exceeds cost limit')];
    } catch (error) {
      if (!(error instanceof CelError)) throw error;
      return [fieldInvalid(`${at}.cel.expression`, expression, `compilation failed: ${error.message}`)];
    }
  });
}

export interface BindingConditions {
  bindingConditions?: string[];
  bindingFailureConditions?: string[];
}

/** The two lists must be set together, and no condition may be in both. */
export function validateBindingConditions(path: string, device: BindingConditions): FieldError[] {
  const fields = ['bindingConditions', 'bindingFailureConditions'] as const;
  const errors = fields.flatMap((field) =>
    boundedList(`${path}.${field}`, device[field], { max: BINDING_CONDITIONS_MAX, keyOf: String }, labelName),
  );
  if (errors.length > 0) return errors;
  for (const [field, other] of [fields, [fields[1], fields[0]]] as const)
    if (device[field] === undefined && device[other] !== undefined)
      errors.push(fieldInvalid(`${path}.${field}`, null, `${field} are required to use ${other}`));
  return [
    ...errors,
    ...eachOf(`${path}.bindingFailureConditions`, device.bindingFailureConditions, (at, condition) =>
      device.bindingConditions?.includes(condition) === true
        ? [fieldInvalid(at, condition, 'bindingFailureConditions must not overlap with bindingConditions')]
        : [],
    ),
  ];
}

export function validateTaint(path: string, { key, value, effect }: Unvalidated<'V1DeviceTaint'>): FieldError[] {
  return [
    ...labelName(`${path}.key`, key),
    ...labelValue(`${path}.value`, value),
    ...oneOf(`${path}.effect`, effect, taintEffects),
  ];
}
