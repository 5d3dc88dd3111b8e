/** The PersistentVolumeClaim strategy, and validation of claim templates in other kinds. */
import {
  equalJson,
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  semanticDeepEqual,
  volumeAnnotations,
  type FieldError,
  type LabelSelector,
  type ObjectMeta,
  type UnstructuredObject,
} from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { setPersistentVolumeClaimDefaults } from './defaults.ts';
import { dnsLabel, dnsSubdomain, immutable, labelName, labelsOf, optionalOneOf, required } from '../field-rules.ts';
import { validateLabelSelector } from '../label-selectors.ts';
import { quantityAt, validateResourceAmount } from './resource-requirements.ts';
import { validateAnnotations } from '../../object-meta.ts';
import { statusOf } from '../spec-of.ts';
import { keepFields } from '../keep-fields.ts';

const accessModes = ['ReadOnlyMany', 'ReadWriteMany', 'ReadWriteOnce', 'ReadWriteOncePod'];

export function validateAccessModes(path: string, modes: readonly string[] = [], whyRequired = ''): FieldError[] {
  if (modes.length === 0) return [fieldRequired(path, whyRequired)];
  const errors = modes.flatMap((mode) => optionalOneOf(path, mode, accessModes));
  const known = modes.filter((mode) => accessModes.includes(mode));
  if (known.includes('ReadWriteOncePod') && known.some((mode) => mode !== 'ReadWriteOncePod'))
    errors.push(fieldForbidden(path, 'may not use ReadWriteOncePod with other access modes'));
  return errors;
}

export function positiveQuantity(path: string, amount: string): FieldError[] {
  const errors: FieldError[] = [];
  const quantity = quantityAt(path, amount, errors);
  if (quantity !== undefined && quantity.sign <= 0)
    errors.push(fieldInvalid(path, quantity.toString(), 'must be greater than zero'));
  return errors;
}

interface DataSource {
  apiGroup?: string;
  kind?: string;
  name?: string;
  namespace?: string;
}

interface ClaimSpec {
  accessModes?: string[];
  resources?: { requests?: Record<string, string> };
  selector?: LabelSelector;
  volumeName?: string;
  storageClassName?: string;
  volumeMode?: string;
  volumeAttributesClassName?: string;
  dataSource?: DataSource;
  dataSourceRef?: DataSource;
}

const claimOf = (object: UnstructuredObject): ClaimSpec => object['spec'] ?? {};
const storageOf = ({ resources }: ClaimSpec): string | undefined => resources?.requests?.['storage'];

function validateDataSource(path: string, source: DataSource | undefined): FieldError[] {
  if (source === undefined) return [];
  const { apiGroup = '', kind, name, namespace = '' } = source;
  const errors = [...required(`${path}.name`, name), ...required(`${path}.kind`, kind)];
  if (apiGroup !== '') errors.push(...dnsSubdomain(`${path}.apiGroup`, apiGroup));
  else if (kind !== 'PersistentVolumeClaim')
    errors.push(
      fieldInvalid(path, kind ?? '', "must be 'PersistentVolumeClaim' when referencing the default apiGroup"),
    );
  return namespace === '' ? errors : [...errors, ...dnsLabel(`${path}.namespace`, namespace)];
}

function validateDataSources(path: string, { dataSource, dataSourceRef }: ClaimSpec): FieldError[] {
  const errors = [
    ...validateDataSource(`${path}.dataSource`, dataSource),
    ...validateDataSource(`${path}.dataSourceRef`, dataSourceRef),
  ];
  if (dataSource === undefined || dataSourceRef === undefined) return errors;
  const { namespace = '', ...reference } = dataSourceRef;
  const field = `${path}.dataSource`;
  if (namespace !== '')
    errors.push(fieldInvalid(path, field, 'may not be specified when dataSourceRef.namespace is specified'));
  else if (!semanticDeepEqual(dataSource, reference))
    errors.push(fieldInvalid(path, field, 'must match dataSourceRef'));
  return errors;
}

/** Validates the spec of a claim or claim template. */
export function validateClaimSpec(path: string, spec: ClaimSpec = {}): FieldError[] {
  const storage = storageOf(spec);
  const className = (field: 'storageClassName' | 'volumeAttributesClassName'): FieldError[] => {
    const name = spec[field] ?? '';
    return name === '' ? [] : dnsSubdomain(`${path}.${field}`, name);
  };
  return [
    ...validateLabelSelector(`${path}.selector`, spec.selector),
    ...validateAccessModes(`${path}.accessModes`, spec.accessModes, 'at least 1 access mode is required'),
    ...(storage === undefined
      ? [fieldRequired(`${path}.resources[storage]`)]
      : [
          ...validateResourceAmount(`${path}.resources[storage]`, 'storage', storage).filter(
            ({ type }) => type === 'FieldValueInvalid',
          ),
          ...positiveQuantity(`${path}.resources[storage]`, storage),
        ]),
    ...className('storageClassName'),
    ...optionalOneOf(`${path}.volumeMode`, spec.volumeMode, ['Block', 'Filesystem']),
    ...validateDataSources(path, spec),
    ...className('volumeAttributesClassName'),
  ];
}

/** The claim template of an ephemeral volume. The claim's name and owner are derived from the pod. */
export interface ClaimTemplate {
  readonly metadata?: ObjectMeta;
  readonly spec?: ClaimSpec;
}

/** Validates the metadata of a template that may have only labels and annotations. */
export function validateTemplateMetadata(path: string, metadata: ObjectMeta = {}): FieldError[] {
  const { labels, annotations, ...others } = metadata;
  const fields = Object.entries(others).filter(
    ([, value]) => !semanticDeepEqual(value, '') && !semanticDeepEqual(value, undefined),
  );
  return [
    ...validateAnnotations(annotations, `${path}.annotations`),
    ...labelsOf(`${path}.labels`, labels),
    ...fields.map(([name]) =>
      fieldForbidden(`${path}.${name.slice(0, 1).toUpperCase()}${name.slice(1)}`, 'cannot be set'),
    ),
  ];
}

export function validateClaimTemplate(path: string, { metadata, spec }: ClaimTemplate): FieldError[] {
  return [...validateTemplateMetadata(`${path}.metadata`, metadata), ...validateClaimSpec(`${path}.spec`, spec)];
}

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
    errors.push(...immutable('metadata', now, before));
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
  errors.push(
    ...validateSizeUpdate(claimOf(object), oldObject),
    ...immutable('volumeMode', volumeMode, claimOf(oldObject).volumeMode),
  );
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
    keepFields(object, old, 'status');
    normalizeDataSources(claimOf(object), claimOf(old));
  },
  validateStatusUpdate: validateClaimStatus,
  validate: (object) => validateClaimSpec('spec', claimOf(object)),
  validateUpdate: validateClaimUpdate,
};
