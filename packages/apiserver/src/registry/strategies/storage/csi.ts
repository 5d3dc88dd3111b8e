/** VolumeAttachment, CSIDriver, CSINode, CSIStorageCapacity. */
import {
  fieldInvalid,
  fieldRequired,
  semanticDeepEqual,
  type CSIDriver,
  type CSIStorageCapacity,
  type FieldError,
  type LabelSelector,
  type UnstructuredObject,
  type Unvalidated,
  type VolumeAttachment,
} from '@naru/api';
import {
  dnsSubdomain,
  driverName,
  duplicates,
  eachOf,
  immutable,
  labelName,
  maxBytes,
  nonNegative,
  optionalOneOf,
  required,
  validateLabelSelector,
  validateResourceAmount,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { validateInlineVolumeSpec } from '../core/persistent-volume.ts';
import { nodeExpressionWarnings, nodeLabelWarnings } from '../warnings.ts';

type AttachmentSpec = Unvalidated<'V1VolumeAttachmentSpec'>;

function validateAttachment(object: UnstructuredObject): FieldError[] {
  const { attacher = '', nodeName = '', source = {} } = (object['spec'] ?? {}) as AttachmentSpec;
  const errors = driverName('spec.attacher', attacher);
  const hasInline = source.inlineVolumeSpec !== undefined;
  const hasName = (source.persistentVolumeName ?? '') !== '';
  if (!hasInline && !hasName)
    errors.push(fieldRequired('spec.source', 'must specify exactly one of inlineVolumeSpec and persistentVolumeName'));
  if (hasInline && hasName)
    errors.push({
      type: 'FieldValueForbidden',
      field: 'spec.source',
      detail: 'must specify exactly one of inlineVolumeSpec and persistentVolumeName',
    });
  return [
    ...errors,
    ...dnsSubdomain('spec.nodeName', nodeName),
    ...(hasName ? dnsSubdomain('spec.source.persistentVolumeName', source.persistentVolumeName ?? '') : []),
    ...(source.inlineVolumeSpec === undefined
      ? []
      : validateInlineVolumeSpec('spec.source.inlineVolumeSpec', source.inlineVolumeSpec)),
  ];
}

const ERROR_MESSAGE_BYTES_MAX = 1024;
const ATTACHMENT_METADATA_BYTES_MAX = 256 * 1024;

function validateAttachmentStatus(object: UnstructuredObject): FieldError[] {
  const status = statusOf<NonNullable<VolumeAttachment['status']>>(object);
  const metadata = Object.entries(status.attachmentMetadata ?? {})
    .flat()
    .join('');
  return [
    ...maxBytes('status.attachmentMetadata', metadata, ATTACHMENT_METADATA_BYTES_MAX),
    ...(['attachError', 'detachError'] as const).flatMap((field) => [
      ...maxBytes(`status.${field}.message`, status[field]?.message, ERROR_MESSAGE_BYTES_MAX),
      ...nonNegative(`status.${field}.errorCode`, status[field]?.errorCode),
    ]),
  ];
}

export const volumeAttachmentStrategy: Strategy = {
  resetFields: { status: ['spec', 'metadata'] },
  allowUnconditionalUpdate: false,
  emptyStatus: { attached: false },
  validate: validateAttachment,
  validateStatusUpdate: validateAttachmentStatus,
  validateUpdate: (object, old) => [...validateAttachment(object), ...immutable('spec', object['spec'], old['spec'])],
};

type DriverSpec = Unvalidated<'V1CSIDriverSpec'>;

const lifecycleModes = ['Persistent', 'Ephemeral'];
const fsGroupPolicies = ['ReadWriteOnceWithFSType', 'File', 'None'];

const TOKEN_SECONDS_MIN = 600;
const TOKEN_SECONDS_MAX = 2 ** 32;
const UPDATE_PERIOD_SECONDS_MIN = 10;

function validateDriver(object: UnstructuredObject): FieldError[] {
  const spec = specOf<DriverSpec>(object);
  const { tokenRequests = [], nodeAllocatableUpdatePeriodSeconds: period, serviceAccountTokenInSecrets } = spec;
  const errors = [
    ...(spec.volumeLifecycleModes ?? []).flatMap((mode) =>
      optionalOneOf('spec.volumeLifecycleModes', mode, lifecycleModes),
    ),
    ...optionalOneOf('spec.fsGroupPolicy', spec.fsGroupPolicy, fsGroupPolicies),
    ...duplicates(
      'spec.tokenRequests',
      tokenRequests.map(({ audience = '' }) => audience),
      '.audience',
    ),
  ];
  for (const [i, { expirationSeconds: seconds = TOKEN_SECONDS_MIN }] of tokenRequests.entries()) {
    const path = `spec.tokenRequests[${i}].expirationSeconds`;
    if (seconds < TOKEN_SECONDS_MIN)
      errors.push(fieldInvalid(path, seconds, 'may not specify a duration less than 10 minutes'));
    if (seconds > TOKEN_SECONDS_MAX)
      errors.push(fieldInvalid(path, seconds, 'may not specify a duration larger than 2^32 seconds'));
  }
  if (period !== undefined && period < UPDATE_PERIOD_SECONDS_MIN)
    errors.push(
      fieldInvalid('spec.nodeAllocatableUpdatePeriodSeconds', period, 'must be greater than or equal to 10 seconds'),
    );
  if (serviceAccountTokenInSecrets !== undefined && tokenRequests.length === 0)
    errors.push(
      fieldInvalid('spec.serviceAccountTokenInSecrets', serviceAccountTokenInSecrets, 'requires tokenRequests'),
    );
  return errors;
}

export const csiDriverStrategy: Strategy<CSIDriver> = {
  allowUnconditionalUpdate: false,
  applyDefaults(object) {
    const spec = (object.spec ??= {});
    spec.attachRequired ??= true;
    spec.podInfoOnMount ??= false;
    spec.storageCapacity ??= false;
    spec.fsGroupPolicy ??= 'ReadWriteOnceWithFSType';
    if ((spec.volumeLifecycleModes ?? []).length === 0) spec.volumeLifecycleModes = ['Persistent'];
    spec.requiresRepublish ??= false;
    spec.seLinuxMount ??= false;
    spec.preventPodSchedulingIfMissing ??= false;
  },
  validate: validateDriver,
  prepareForUpdate(object, old) {
    // A CSIDriver has no generation until its spec first changes.
    if (!semanticDeepEqual(object['spec'], old['spec']))
      object.metadata.generation = (old.metadata.generation ?? 0) + 1;
  },
  validateUpdate: (object, old) => [
    ...validateDriver(object),
    ...(['attachRequired', 'volumeLifecycleModes'] as const).flatMap((field) =>
      immutable(`spec.${field}`, specOf<DriverSpec>(object)[field], specOf<DriverSpec>(old)[field]),
    ),
  ],
  warnings: ({ spec }, old) =>
    spec.serviceAccountTokenInSecrets === undefined &&
    spec.tokenRequests !== undefined &&
    !semanticDeepEqual(spec.tokenRequests, old?.spec.tokenRequests)
      ? [
          'spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes',
        ]
      : [],
};

type NodeDriver = Unvalidated<'V1CSINodeDriver'>;

const NODE_ID_LENGTH_MAX = 256;

const driversOf = (object: UnstructuredObject): NodeDriver[] => specOf<{ drivers: NodeDriver[] }>(object).drivers ?? [];

function validateCsiNode(object: UnstructuredObject): FieldError[] {
  const drivers = driversOf(object);
  return [
    ...eachOf('spec.drivers', drivers, (path, { name, nodeID = '', topologyKeys = [], allocatable }) => [
      ...driverName(`${path}.name`, name),
      ...required(`${path}.nodeID`, nodeID),
      ...(nodeID.length > NODE_ID_LENGTH_MAX
        ? [fieldInvalid(`${path}.nodeID`, nodeID, `must be ${NODE_ID_LENGTH_MAX} characters or less`)]
        : []),
      ...nonNegative(`${path}.allocatable.count`, allocatable?.count),
      ...topologyKeys.flatMap((key) => labelName(path, key)),
      ...duplicates(`${path}.topologyKeys`, topologyKeys),
    ]),
    ...duplicates(
      'spec.drivers',
      drivers.map(({ name = '' }) => name),
      '.name',
    ),
  ];
}

export const csiNodeStrategy: Strategy = {
  allowUnconditionalUpdate: false,
  validate: validateCsiNode,
  validateUpdate(object, old) {
    // Of a registered driver, only `allocatable` can change.
    const before = new Map(driversOf(old).map(({ allocatable: _allocatable, ...driver }) => [driver.name, driver]));
    return [
      ...validateCsiNode(object),
      ...eachOf('spec.drivers', driversOf(object), (path, { allocatable: _allocatable, ...driver }) =>
        immutable(path, driver, before.get(driver.name) ?? driver),
      ),
    ];
  },
};

function validateStorageCapacity(object: UnstructuredObject): FieldError[] {
  const {
    nodeTopology,
    storageClassName = '',
    capacity,
  } = object as {
    nodeTopology?: LabelSelector;
    storageClassName?: string;
    capacity?: string;
  };
  return [
    ...validateLabelSelector('nodeTopology', nodeTopology),
    ...dnsSubdomain('storageClassName', storageClassName),
    ...(capacity === undefined ? [] : validateResourceAmount('capacity', 'storage', capacity)),
  ];
}

export const csiStorageCapacityStrategy: Strategy<CSIStorageCapacity> = {
  allowUnconditionalUpdate: false,
  validate: validateStorageCapacity,
  validateUpdate: (object, old) => [
    ...validateStorageCapacity(object),
    ...immutable('nodeTopology', object['nodeTopology'], old['nodeTopology']),
    ...immutable('storageClassName', object['storageClassName'], old['storageClassName']),
  ],
  warnings: ({ nodeTopology }) => [
    ...nodeExpressionWarnings('nodeTopology', nodeTopology),
    ...Object.keys(nodeTopology?.matchLabels ?? {}).flatMap((key) =>
      nodeLabelWarnings(`nodeTopology.matchLabels.${key}:`, key),
    ),
  ],
};
