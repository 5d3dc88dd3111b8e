/** The status of a ResourceClaim: its allocation, its consumers, and what drivers report about its devices. */
import {
  equalJson,
  fieldForbidden,
  fieldInvalid,
  formatCidr,
  parseCidr,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import {
  dnsLabel,
  driverName,
  immutableMessage,
  maxBytes,
  maxItems,
  oneOf,
  required,
  validateNodeSelector,
} from '@naru/api/rules';
import { validateConditions } from '../conditions.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { RequestNames, type ClaimSpec } from './claim-spec.ts';
import {
  boundedList,
  ITEMS_MAX,
  validateBindingConditions,
  validateConfiguration,
  validateOpaqueData,
  validatePoolName,
} from './device-rules.ts';

const CONSUMERS_MAX = 256;
const CONDITIONS_MAX = 8;
const ADDRESSES_MAX = 16;
const INTERFACE_NAME_BYTES_MAX = 256;
const HARDWARE_ADDRESS_BYTES_MAX = 128;
const uuidPattern = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/u;

interface DeviceId {
  driver?: string;
  pool?: string;
  device?: string;
  shareID?: string;
}

type DeviceStatus = Unvalidated<'V1AllocatedDeviceStatus'>;
export type ClaimStatus = Unvalidated<'V1ResourceClaimStatus'>;

const keyOf = ({ driver, pool, device, shareID = '' }: DeviceId): string => [driver, pool, device, shareID].join('/');
const allocatedDevices = ({ allocation }: ClaimStatus): Set<string> =>
  new Set(allocation?.devices?.results?.map(keyOf));

/** Drops the status of the devices that an update deallocates, so that the writer need not know the field. */
export function dropDeallocatedDevices(object: UnstructuredObject, old: UnstructuredObject): void {
  const status = statusOf<ClaimStatus>(object);
  const gone = allocatedDevices(statusOf<ClaimStatus>(old)).difference(allocatedDevices(status));
  const kept = status.devices?.filter((each) => !gone.has(keyOf(each))) ?? [];
  if (kept.length > 0) status.devices = kept;
  else delete status.devices;
}

export function validateClaimStatus(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const [status, old] = [statusOf<ClaimStatus>(object), statusOf<ClaimStatus>(oldObject)];
  const { allocation, reservedFor = [] } = status;
  const allocated = allocatedDevices(status);
  const errors = [
    ...boundedList('status.reservedFor', reservedFor, { max: CONSUMERS_MAX, keyOf: ({ uid }) => uid }, (path, each) =>
      (['resource', 'name', 'uid'] as const).flatMap((field) => required(`${path}.${field}`, each[field])),
    ),
    ...boundedList('status.devices', status.devices, { max: Infinity, keyOf }, (path, each) => [
      ...validateDeviceStatus(path, each),
      ...(allocated.has(keyOf(each))
        ? []
        : [fieldInvalid(path, keyOf(each), 'must be an allocated device in the claim')]),
    ]),
  ];
  const consumers = new Set(old.reservedFor?.map(({ uid }) => uid));
  if (reservedFor.length > 0 && allocation === undefined)
    errors.push(fieldForbidden('status.reservedFor', 'may not be specified when `allocated` is not set'));
  else if (object.metadata.deletionTimestamp !== undefined && reservedFor.some(({ uid }) => !consumers.has(uid)))
    errors.push(
      fieldForbidden(
        'status.reservedFor',
        'new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set',
      ),
    );
  if (allocation === undefined || equalJson(allocation, old.allocation)) return errors;
  if (old.allocation !== undefined) return [...errors, fieldInvalid('status.allocation', allocation, immutableMessage)];
  return [...errors, ...validateAllocation(allocation, new RequestNames(specOf<ClaimSpec>(object)))];
}

function validateAllocation(
  { devices = {}, nodeSelector }: NonNullable<ClaimStatus['allocation']>,
  names: RequestNames,
): FieldError[] {
  const path = 'status.allocation';
  return [
    ...boundedList(`${path}.devices.results`, devices.results, {}, (at, result) => [
      ...names.validateOne(`${at}.request`, result.request),
      ...validateDeviceId(at, result),
      ...validateBindingConditions(at, result),
    ]),
    // The configuration of both the class and the claim.
    ...boundedList(`${path}.devices.config`, devices.config, { max: 2 * ITEMS_MAX }, (at, each) => [
      ...oneOf(`${at}.source`, each.source, ['FromClaim', 'FromClass']),
      ...names.validateList(`${at}.requests`, each.requests),
      ...validateConfiguration(at, each),
    ]),
    ...(nodeSelector === undefined ? [] : validateNodeSelector(`${path}.nodeSelector`, nodeSelector.nodeSelectorTerms)),
  ];
}

function validateDeviceId(path: string, { driver, pool, device = '', shareID }: DeviceId): FieldError[] {
  return [
    ...driverName(`${path}.driver`, driver),
    ...validatePoolName(`${path}.pool`, pool),
    ...dnsLabel(`${path}.device`, device),
    ...(shareID === undefined || uuidPattern.test(shareID)
      ? []
      : [fieldInvalid(`${path}.shareID`, shareID, 'must be a UUID in lower case')]),
  ];
}

function validateDeviceStatus(path: string, status: DeviceStatus): FieldError[] {
  const { conditions, data, networkData = {} } = status;
  const network = `${path}.networkData`;
  return [
    ...validateDeviceId(path, status),
    ...maxItems(`${path}.conditions`, conditions, CONDITIONS_MAX),
    ...validateConditions(`${path}.conditions`, conditions),
    ...(data === undefined ? [] : validateOpaqueData(`${path}.data`, data)),
    ...maxBytes(`${network}.interfaceName`, networkData.interfaceName, INTERFACE_NAME_BYTES_MAX),
    ...maxBytes(`${network}.hardwareAddress`, networkData.hardwareAddress, HARDWARE_ADDRESS_BYTES_MAX),
    ...boundedList(`${network}.ips`, networkData.ips, { max: ADDRESSES_MAX, keyOf: String }, (at, text) => {
      const address = parseCidr(text);
      return address !== undefined && formatCidr(address) === text
        ? []
        : [fieldInvalid(at, text, 'must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)')];
    }),
  ];
}
