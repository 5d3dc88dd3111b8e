import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isLocalVolume,
  pushAll,
  semanticDeepEqual,
  volumeAnnotations,
  wellKnownLabels,
  type FieldError,
  type PersistentVolume,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import {
  dnsSubdomain,
  eachOf,
  immutable,
  immutableMessage,
  optionalOneOf,
  positiveQuantity,
  validateAccessModes,
  validateNodeSelector,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setPersistentVolumeDefaults } from './defaults.ts';
import { copyFields } from '../copy-fields.ts';
import { sourcesOf, validateSource } from './persistent-volume-sources.ts';
import { annotationWarnings, nodeExpressionWarnings, storageClassAnnotation, volumeTypeWarnings } from '../warnings.ts';

type VolumeSpec = Unvalidated<'V1PersistentVolumeSpec'>;

/** The sources that may have the deprecated annotation for mount options. */
const sourcesWithMountOptions = [
  'awsElasticBlockStore',
  'azureDisk',
  'azureFile',
  'cephfs',
  'cinder',
  'gcePersistentDisk',
  'glusterfs',
  'iscsi',
  'nfs',
  'photonPersistentDisk',
  'quobyte',
  'rbd',
  'vsphereVolume',
] as const;

function validatePersistentVolume(object: UnstructuredObject): FieldError[] {
  const spec = (object['spec'] ?? {}) as VolumeSpec;
  const errors = validateAccessModes('spec.accessModes', spec.accessModes);
  const capacity = spec.capacity ?? {};
  const resources = Object.keys(capacity);
  if (resources.length === 0) errors.push(fieldRequired('spec.capacity'));
  if (resources.length !== 1 || resources[0] !== 'storage')
    errors.push(fieldNotSupported('spec.capacity', spec.capacity ?? null, ['storage']));
  for (const [name, amount] of Object.entries(capacity)) {
    const path = `spec.capacity[${name}]`;
    pushAll(errors, positiveQuantity(path, amount));
  }
  pushAll(errors, [
    ...optionalOneOf('spec.persistentVolumeReclaimPolicy', spec.persistentVolumeReclaimPolicy, [
      'Delete',
      'Recycle',
      'Retain',
    ]),
    ...optionalOneOf('spec.volumeMode', spec.volumeMode, ['Block', 'Filesystem']),
  ]);
  if (spec.nodeAffinity !== undefined) {
    const { required: nodes } = spec.nodeAffinity;
    const path = 'spec.nodeAffinity.required';
    if (nodes === undefined) errors.push(fieldRequired(path, 'must specify required node constraints'));
    else pushAll(errors, validateNodeSelector(path, nodes.nodeSelectorTerms));
  }
  pushAll(errors, validateSource('spec', spec));
  if (spec.local !== undefined && spec.nodeAffinity?.required === undefined)
    errors.push(fieldRequired('spec.nodeAffinity', 'Local volume requires node affinity'));
  if (spec.storageClassName !== undefined && spec.storageClassName !== '')
    pushAll(errors, dnsSubdomain('spec.storageClassName', spec.storageClassName));
  if (spec.hostPath?.path === '/' && spec.persistentVolumeReclaimPolicy === 'Recycle')
    errors.push(
      fieldForbidden('spec.persistentVolumeReclaimPolicy', "may not be 'recycle' for a hostPath mount of '/'"),
    );
  if (spec.volumeAttributesClassName !== undefined) {
    pushAll(errors, dnsSubdomain('spec.volumeAttributesClassName', spec.volumeAttributesClassName));
    if (spec.csi === undefined)
      errors.push(fieldRequired('spec.csi', 'has to be specified when using volumeAttributesClassName'));
  }
  const { mountOptions } = volumeAnnotations;
  if (
    object.metadata.annotations?.[mountOptions] !== undefined &&
    sourcesWithMountOptions.every((each) => spec[each] === undefined)
  )
    errors.push(
      fieldForbidden(`metadata.annotations.${mountOptions}`, 'may not specify mount options for this volume type'),
    );
  return errors;
}

/** Validates the volume that a VolumeAttachment describes in place of a PersistentVolume. */
export function validateInlineVolumeSpec(path: string, spec: VolumeSpec): FieldError[] {
  const inline = 'in the context of inline volumes';
  const errors = validateAccessModes(`${path}.accessModes`, spec.accessModes);
  const forbid = (field: string, detail: string): void => {
    errors.push(fieldForbidden(`${path}.${field}`, `${detail} ${inline}`));
  };
  for (const field of ['claimRef', 'capacity', 'nodeAffinity', 'storageClassName'] as const)
    if (spec[field] !== undefined) forbid(field, 'may not be specified');
  if (spec.csi === undefined) errors.push(fieldRequired(`${path}.csi`, `has to be specified ${inline}`));
  if ((spec.persistentVolumeReclaimPolicy ?? 'Retain') !== 'Retain')
    forbid('persistentVolumeReclaimPolicy', 'may only be Retain');
  if ((spec.volumeMode ?? 'Filesystem') !== 'Filesystem')
    forbid('volumeMode', 'may not specify volumeMode other than Filesystem');
  return [...errors, ...validateSource(path, spec)];
}

const volumeOf = (object: UnstructuredObject): VolumeSpec => object['spec'] ?? {};

/** Maps beta topology labels to their GA names. An update may make this change in the otherwise immutable node affinity. */
const newerTopologyLabels: Readonly<Record<string, string>> = {
  [wellKnownLabels.betaZone]: wellKnownLabels.zone,
  [wellKnownLabels.betaRegion]: wellKnownLabels.region,
};

function withNewerLabels({ nodeAffinity }: VolumeSpec): unknown {
  return nodeAffinity?.required?.nodeSelectorTerms?.map(({ matchExpressions = [], ...term }) => ({
    ...term,
    matchExpressions: matchExpressions.map((each) => ({
      ...each,
      key: newerTopologyLabels[each.key ?? ''] ?? each.key,
    })),
  }));
}

function validatePersistentVolumeUpdate(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const [spec, old] = [volumeOf(object), volumeOf(oldObject)];
  const errors = validatePersistentVolume(object);
  const sourceOf = ({ csi, ...others }: VolumeSpec): Record<string, unknown> => {
    const sources = sourcesOf(others);
    const source = Object.fromEntries(Object.entries(others).filter(([field]) => sources.includes(field)));
    if (csi === undefined) return source;
    // `controllerExpandSecretRef` may be set after creation if it was unset.
    const { controllerExpandSecretRef: _secret, ...rest } = csi;
    return { ...source, csi: old.csi?.controllerExpandSecretRef === undefined ? rest : csi };
  };
  if (!semanticDeepEqual(sourceOf(spec), sourceOf(old)))
    errors.push(
      fieldForbidden('spec.persistentvolumesource', 'spec.persistentvolumesource is immutable after creation'),
    );
  pushAll(errors, immutable('volumeMode', spec.volumeMode, old.volumeMode));
  if (old.volumeAttributesClassName !== undefined && spec.volumeAttributesClassName === undefined)
    errors.push(fieldForbidden('spec.volumeAttributesClassName', 'update from non-nil value to nil is forbidden'));
  // naru moves the volumes of its own provisioner between nodes. Replacing the object would leave their claims Lost for a while.
  const isPinned = old.nodeAffinity !== undefined && !isLocalVolume(oldObject);
  if (isPinned && !semanticDeepEqual(withNewerLabels(spec), withNewerLabels(old)))
    errors.push(fieldInvalid('nodeAffinity', spec.nodeAffinity ?? null, immutableMessage));
  return errors;
}

type VolumeStatus = Unvalidated<'V1PersistentVolumeStatus'>;

const deprecatedAnnotations = {
  ...storageClassAnnotation,
  [volumeAnnotations.mountOptions]: 'deprecated since v1.31; use "mountOptions" attribute instead',
};

function warnings({ metadata, spec = {} }: PersistentVolume): string[] {
  const terms = spec.nodeAffinity?.required?.nodeSelectorTerms;
  return [
    ...annotationWarnings('metadata.annotations', metadata.annotations, deprecatedAnnotations),
    ...(spec.persistentVolumeReclaimPolicy === 'Recycle'
      ? [
          'spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.',
        ]
      : []),
    ...eachOf('spec.nodeAffinity.required.nodeSelectorTerms', terms, nodeExpressionWarnings),
    // Upstream warns about these two only in pods.
    ...volumeTypeWarnings(
      'spec',
      Object.keys(spec).filter((type) => type !== 'flocker' && type !== 'quobyte'),
    ),
  ];
}

export const persistentVolumeStrategy: Strategy<PersistentVolume> = {
  applyDefaults: setPersistentVolumeDefaults,
  prepareForCreate(object, { now }) {
    object['status'] = { phase: 'Pending', lastPhaseTransitionTime: now };
  },
  validate: validatePersistentVolume,
  validateUpdate: validatePersistentVolumeUpdate,
  prepareForStatusUpdate(object, old, { now }) {
    copyFields(object, old, 'spec');
    const status: VolumeStatus = object['status'] ?? {};
    const { phase, lastPhaseTransitionTime: lastTime }: VolumeStatus = old['status'] ?? {};
    const { lastPhaseTransitionTime: time = lastTime } = status;
    const next = status.phase !== phase && time === lastTime ? now : time;
    object['status'] = { ...status, ...(next === undefined ? {} : { lastPhaseTransitionTime: next }) };
  },
  warnings,
};
