/** The PersistentVolumeClaim strategy. */
import {
  equalJson,
  fieldForbidden,
  pushAll,
  volumeAnnotations,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import {
  immutable,
  labelName,
  optionalOneOf,
  quantityAt,
  storageOf,
  validateClaimSpec,
  validateResourceAmount,
  type ClaimSpec,
  type DataSource,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setPersistentVolumeClaimDefaults } from './defaults.ts';
import { statusOf } from '../spec-of.ts';
import { copyFields } from '../copy-fields.ts';
import { annotationWarnings, claimWarnings, storageClassAnnotation } from '../warnings.ts';

const claimOf = (object: UnstructuredObject): ClaimSpec => object['spec'] ?? {};

/** Whether the update may set `storageClassName`: the claim had no class, or had the same class in the beta annotation. */
function maySetStorageClass(object: UnstructuredObject, old: UnstructuredObject): boolean {
  const [now, before] = [object, old].map(({ metadata }) => metadata.annotations?.[volumeAnnotations.betaStorageClass]);
  const { storageClassName } = claimOf(object);
  if (storageClassName === undefined || claimOf(old).storageClassName !== undefined) return false;
  return before === undefined ? now === undefined : before === storageClassName && (now ?? before) === before;
}

function validateSizeUpdate(spec: ClaimSpec, oldObject: UnstructuredObject): FieldError[] {
  const { capacity }: { capacity?: Record<string, string> } = oldObject['status'] ?? {};
  const [size, oldSize, present] = [storageOf(spec), storageOf(claimOf(oldObject)), capacity?.['storage']].map((each) =>
    quantityAt('', each ?? '0', []),
  );
  if (size === undefined || oldSize === undefined || present === undefined) return [];
  // The request may be reduced to recover from a failed expansion, but must stay above the current capacity.
  if (size.compare(oldSize) >= 0 || size.compare(present) > 0) return [];
  return [fieldForbidden('spec.resources.requests.storage', 'field can not be less than status.capacity')];
}

function validateClaimUpdate(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const spec = { ...claimOf(object) };
  const old = { ...claimOf(oldObject) };
  const errors = validateClaimSpec('spec', spec);
  const { volumeMode, volumeAttributesClassName } = spec;
  // `volumeName` can be set once, when the claim is bound.
  if ((old.volumeName ?? '') === '') old.volumeName = spec.volumeName ?? '';
  if (maySetStorageClass(object, oldObject)) delete spec.storageClassName;
  else {
    const [now, before] = [object, oldObject].map(
      ({ metadata }) => metadata.annotations?.[volumeAnnotations.betaStorageClass],
    );
    pushAll(errors, immutable('metadata', now, before));
  }
  const { phase }: { phase?: string } = object['status'] ?? {};
  const requests = { ...spec.resources?.requests, storage: storageOf(old) ?? '0' };
  if (phase === 'Bound') {
    spec.resources = { ...spec.resources, requests };
    if (spec.volumeAttributesClassName !== undefined) {
      delete spec.volumeAttributesClassName;
      delete old.volumeAttributesClassName;
    }
  }
  if (!equalJson({ ...spec, volumeName: spec.volumeName ?? '' }, old))
    errors.push(
      fieldForbidden(
        'spec',
        'spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims',
      ),
    );
  pushAll(errors, [
    ...validateSizeUpdate(claimOf(object), oldObject),
    ...immutable('volumeMode', volumeMode, claimOf(oldObject).volumeMode),
  ]);
  if ((claimOf(oldObject).volumeAttributesClassName ?? '') !== '' && (volumeAttributesClassName ?? '') === '')
    errors.push(
      fieldForbidden(
        'spec.volumeAttributesClassName',
        `update from non-nil value to ${volumeAttributesClassName === undefined ? 'nil' : 'an empty string'} is forbidden`,
      ),
    );
  return errors;
}

const isClaimOrSnapshot = ({ apiGroup = '', kind }: DataSource): boolean =>
  (kind === 'PersistentVolumeClaim' && apiGroup === '') ||
  (kind === 'VolumeSnapshot' && apiGroup === 'snapshot.storage.k8s.io');

/** Keeps `dataSource` and `dataSourceRef` in sync. For compatibility, a new `dataSource` of an unsupported kind is dropped. */
function normalizeDataSources(spec: ClaimSpec, old: ClaimSpec): void {
  // Data sources in other namespaces are an alpha feature, which Kubernetes drops by default.
  if ((spec.dataSourceRef?.namespace ?? '') !== '' && old.dataSourceRef === undefined) delete spec.dataSourceRef;
  const { dataSource, dataSourceRef } = spec;
  if (dataSourceRef === undefined && dataSource !== undefined) {
    if (isClaimOrSnapshot(dataSource) || old.dataSource !== undefined) spec.dataSourceRef = { ...dataSource };
    else delete spec.dataSource;
  } else if (dataSource === undefined && dataSourceRef !== undefined && (dataSourceRef.namespace ?? '') === '') {
    const { namespace: _namespace, ...reference } = dataSourceRef;
    spec.dataSource = reference;
  }
}

type ClaimStatus = Record<'capacity' | 'allocatedResources' | 'allocatedResourceStatuses', Record<string, string>>;

const resizeStatuses = [
  'ControllerResizeInProgress',
  'ControllerResizeInfeasible',
  'NodeResizeInProgress',
  'NodeResizeInfeasible',
  'NodeResizePending',
];

/** Accepts `storage` and names in a vendor's domain. */
function validateClaimResourceName(path: string, name: string): FieldError[] {
  const errors = labelName(path, name);
  const isNative = !name.includes('/') || name.includes('kubernetes.io/');
  return errors.length === 0 && isNative ? optionalOneOf(path, name, ['storage']) : errors;
}

function validateClaimStatus(object: UnstructuredObject): FieldError[] {
  const { capacity = {}, allocatedResources = {}, allocatedResourceStatuses = {} } = statusOf<ClaimStatus>(object);
  return [
    ...Object.entries(capacity).flatMap(([name, amount]) =>
      validateResourceAmount(`status.capacity[${name}]`, 'storage', amount),
    ),
    ...Object.entries(allocatedResourceStatuses).flatMap(([name, status]) => [
      ...validateClaimResourceName('status.allocatedResourceStatuses', name),
      ...optionalOneOf('status.allocatedResourceStatuses', status, resizeStatuses),
    ]),
    ...Object.entries(allocatedResources).flatMap(([name, amount]) => [
      ...validateClaimResourceName(`status.allocatedResources[${name}]`, name),
      ...validateResourceAmount(`status.allocatedResources[${name}]`, 'storage', amount),
    ]),
  ];
}

export const persistentVolumeClaimStrategy: Strategy = {
  applyDefaults: setPersistentVolumeClaimDefaults,
  prepareForCreate(object) {
    object['status'] = { phase: 'Pending' };
    normalizeDataSources(claimOf(object), {});
  },
  prepareForUpdate(object, old) {
    copyFields(object, old, 'status');
    normalizeDataSources(claimOf(object), claimOf(old));
  },
  validateStatusUpdate: validateClaimStatus,
  validate: (object) => validateClaimSpec('spec', claimOf(object)),
  validateUpdate: validateClaimUpdate,
  warnings: (object) => [
    ...annotationWarnings('metadata.annotations', object.metadata.annotations, storageClassAnnotation),
    ...claimWarnings('spec', claimOf(object)),
  ],
};
