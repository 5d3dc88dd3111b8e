import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  pushAll,
  type FieldError,
  type NodeSelectorTerm,
  type UnstructuredObject,
} from '@naru/api';
import {
  dnsLabel,
  dnsSubdomain,
  driverName,
  immutable,
  maxBytes,
  maxItems,
  requiredDnsLabel,
  validateNodeSelector,
} from '@naru/api/rules';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { specOf } from '../spec-of.ts';
import { validateRequestPolicy, type DeviceCapacity } from './device-capacity.ts';
import {
  boundedList,
  ITEMS_MAX,
  uniqueNames,
  validateAttributeName,
  validateBindingConditions,
  validatePoolName,
  validateTaint,
  type BindingConditions,
} from './device-rules.ts';

const DEVICES_MAX = 128;
/** The limit if any device has taints or consumes counters. */
const LARGE_DEVICES_MAX = 64;
const TAINTS_MAX = 16;
const COUNTER_SETS_MAX = 8;
const CONSUMED_COUNTER_SETS_MAX = 2;
const ATTRIBUTE_BYTES_MAX = 64;

const number = String.raw`(0|[1-9]\d*)`;
const preRelease = String.raw`(${number}|\d*[A-Za-z-][\dA-Za-z-]*)`;
const semanticVersion = new RegExp(
  String.raw`^${number}\.${number}\.${number}(-${preRelease}(\.${preRelease})*)?(\+[\dA-Za-z-]+(\.[\dA-Za-z-]+)*)?$`,
  'u',
);

/** The nodes that can reach a slice or a device. */
interface NodeSelection {
  nodeName?: string;
  nodeSelector?: { nodeSelectorTerms?: NodeSelectorTerm[] };
  allNodes?: boolean;
  perDeviceNodeSelection?: boolean;
}

type Counters = Record<string, object>;

interface Device extends NodeSelection, BindingConditions {
  name?: string;
  attributes?: Record<string, { string?: string; version?: string }>;
  capacity?: Record<string, DeviceCapacity>;
  allowMultipleAllocations?: boolean;
  taints?: { key?: string; value?: string; effect?: string; timeAdded?: string }[];
  consumesCounters?: { counterSet?: string; counters?: Counters }[];
}

interface SliceSpec extends NodeSelection {
  driver?: string;
  pool?: { name?: string; generation?: number; resourceSliceCount?: number };
  devices?: Device[];
  sharedCounters?: { name?: string; counters?: Counters }[];
}

const sliceOf = (object: UnstructuredObject): SliceSpec => specOf<SliceSpec>(object);
const deviceSelections = ['nodeName', 'nodeSelector', 'allNodes'] as const;

function validateSlice(object: UnstructuredObject): FieldError[] {
  const spec = sliceOf(object);
  const { pool = {}, devices, sharedCounters } = spec;
  const { generation = 0, resourceSliceCount = 0 } = pool;
  const errors = [...driverName('spec.driver', spec.driver), ...validatePoolName('spec.pool.name', pool.name)];
  if (resourceSliceCount <= 0)
    errors.push(fieldInvalid('spec.pool.resourceSliceCount', resourceSliceCount, 'must be greater than zero'));
  if (generation < 0)
    errors.push(fieldInvalid('spec.pool.generation', generation, 'must be greater than or equal to zero'));
  pushAll(errors, validateNodeSelection('spec', spec, [...deviceSelections, 'perDeviceNodeSelection']));
  if (devices !== undefined && sharedCounters !== undefined)
    errors.push(fieldInvalid('spec', '', 'only one of `sharedCounters` or `devices` is allowed'));
  const hasLarge = devices?.some((each) => each.taints !== undefined || each.consumesCounters !== undefined) === true;
  return [
    ...errors,
    ...boundedList(
      'spec.devices',
      devices,
      { max: hasLarge ? LARGE_DEVICES_MAX : DEVICES_MAX, ...uniqueNames },
      (path, each) => validateDevice(path, each, spec),
    ),
    ...boundedList('spec.sharedCounters', sharedCounters, { max: COUNTER_SETS_MAX, ...uniqueNames }, (path, each) => [
      ...requiredDnsLabel(`${path}.name`, each.name),
      ...validateCounters(`${path}.counters`, each.counters),
    ]),
  ];
}

/** Requires exactly one of `fields`. */
function validateNodeSelection(
  path: string,
  selection: NodeSelection,
  fields: readonly (keyof NodeSelection)[],
): FieldError[] {
  const { nodeName, nodeSelector } = selection;
  const errors = [
    ...(nodeName === undefined ? [] : dnsSubdomain(`${path}.nodeName`, nodeName)),
    ...(nodeSelector === undefined ? [] : validateNodeSelector(`${path}.nodeSelector`, nodeSelector.nodeSelectorTerms)),
    ...fields
      .filter((field) => selection[field] === false)
      .map((field) => fieldInvalid(`${path}.${field}`, false, 'must be either unset or set to true')),
  ];
  const terms = nodeSelector?.nodeSelectorTerms ?? [];
  if (terms.length > 1)
    errors.push(
      fieldInvalid(`${path}.nodeSelector.nodeSelectorTerms`, terms, 'must have exactly one node selector term'),
    );
  const count = fields.filter((field) => selection[field]).length;
  const choice = `exactly one of ${fields.map((field) => `\`${field}\``).join(', ')} is required`;
  if (count === 0) errors.push(fieldRequired(path, choice));
  if (count > 1) errors.push(fieldInvalid(path, null, `${choice}, but multiple fields are set`));
  return errors;
}

function validateCounters(path: string, counters: Counters | undefined): FieldError[] {
  if (counters === undefined) return [fieldRequired(path)];
  const names = Object.keys(counters);
  return [...maxItems(path, names, ITEMS_MAX), ...names.flatMap((name) => dnsLabel(`${path}[${name}]`, name))];
}

function validateDevice(path: string, device: Device, { perDeviceNodeSelection }: SliceSpec): FieldError[] {
  const consumed = { max: CONSUMED_COUNTER_SETS_MAX, keyOf: (each: { counterSet?: string }) => each.counterSet };
  const errors = [
    ...dnsLabel(`${path}.name`, device.name ?? ''),
    ...validateProperties(path, device),
    ...boundedList(`${path}.taints`, device.taints, { max: TAINTS_MAX }, validateTaint),
    ...boundedList(`${path}.consumesCounters`, device.consumesCounters, consumed, (at, { counterSet, counters }) => [
      ...requiredDnsLabel(`${at}.counterSet`, counterSet),
      ...validateCounters(`${at}.counters`, counters),
    ]),
    ...validateBindingConditions(path, device),
  ];
  if (perDeviceNodeSelection === true) return [...errors, ...validateNodeSelection(path, device, deviceSelections)];
  if (deviceSelections.some((field) => device[field] !== undefined))
    errors.push(
      fieldInvalid(
        path,
        null,
        '`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec',
      ),
    );
  return errors;
}

/** Validates a device's attributes and capacities. */
function validateProperties(path: string, { attributes = {}, capacity = {}, ...device }: Device): FieldError[] {
  const count = Object.keys(attributes).length + Object.keys(capacity).length;
  if (count > ITEMS_MAX)
    return [fieldInvalid(path, count, `the total number of attributes and capacities must not exceed ${ITEMS_MAX}`)];
  const errors: FieldError[] = [];
  for (const [name, attribute] of Object.entries(attributes)) {
    const [at, { string, version }] = [`${path}.attributes[${name}]`, attribute];
    pushAll(errors, [...validateAttributeName(at, name), ...maxBytes(at, string ?? version, ATTRIBUTE_BYTES_MAX)]);
    if (Object.keys(attribute).length !== 1)
      errors.push(fieldInvalid(at, attribute, 'exactly one value must be specified'));
    if (version !== undefined && version.length <= ATTRIBUTE_BYTES_MAX && !semanticVersion.test(version))
      errors.push(fieldInvalid(`${at}.version`, version, 'must be a string compatible with semver.org spec 2.0.0'));
  }
  for (const [name, each] of Object.entries(capacity)) {
    const at = `${path}.capacity[${name}]`;
    pushAll(errors, validateAttributeName(at, name));
    if (device.allowMultipleAllocations === true) pushAll(errors, validateRequestPolicy(`${at}.requestPolicy`, each));
    else if (each.requestPolicy !== undefined)
      errors.push(fieldForbidden(`${at}.requestPolicy`, 'allowMultipleAllocations must be true'));
  }
  return errors;
}

function setTaintTimes(object: UnstructuredObject, { now }: StrategyContext): void {
  for (const { taints = [] } of sliceOf(object).devices ?? []) for (const taint of taints) taint.timeAdded ??= now;
}

export const resourceSliceStrategy: Strategy = {
  prepareForCreate: setTaintTimes,
  prepareForUpdate: (object, _old, context) => setTaintTimes(object, context),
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
    'spec.pool.name': (object) => sliceOf(object).pool?.name ?? '',
  },
  warnings(object) {
    const { driver = '' } = sliceOf(object);
    return driver === driver.toLowerCase()
      ? []
      : [`spec.driver: driver names should be lowercase; "${driver}" contains uppercase characters`];
  },
};
