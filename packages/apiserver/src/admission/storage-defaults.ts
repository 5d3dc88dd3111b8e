/** DefaultStorageClass, StorageObjectInUseProtection and PersistentVolumeClaimResize. */
import {
  defaultStorageClassOf,
  storageClasses,
  storageClassNameOf,
  storageOf,
  wellKnownFinalizers,
  type PersistentVolumeClaim,
} from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

/** Assigns the default StorageClass to PVCs that do not specify a class. */
export const defaultStorageClass: AdmissionPlugin = {
  name: 'DefaultStorageClass',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, '', 'persistentvolumeclaims'),
  admit({ object }, store) {
    const claim = object as PersistentVolumeClaim | undefined;
    if (claim?.spec === undefined || storageClassNameOf(claim) !== undefined) return;
    const found = defaultStorageClassOf(store.list(storageClasses));
    if (found !== undefined) claim.spec.storageClassName = found.metadata.name;
  },
};

const protectionFinalizers: Readonly<Record<string, string>> = {
  persistentvolumeclaims: wellKnownFinalizers.pvcProtection,
  persistentvolumes: wellKnownFinalizers.pvProtection,
  volumeattributesclasses: wellKnownFinalizers.vacProtection,
};

/** Adds the protection finalizer to new PVCs, PVs and VolumeAttributesClasses. A controller removes it once the object is unused. */
export const storageObjectInUseProtection: AdmissionPlugin = {
  name: 'StorageObjectInUseProtection',
  handles: (operation, { group, resource }, subresource) =>
    operation === 'CREATE' &&
    subresource === '' &&
    (group === '' || group === 'storage.k8s.io') &&
    Object.hasOwn(protectionFinalizers, resource),
  admit({ object, resource: { resource } }) {
    const finalizer = protectionFinalizers[resource];
    if (object === undefined || finalizer === undefined) return;
    const { metadata } = object;
    const { finalizers = [] } = metadata;
    if (!finalizers.includes(finalizer)) metadata.finalizers = [...finalizers, finalizer];
  },
};

/** Allows a PVC to be expanded only if it is bound and its StorageClass sets `allowVolumeExpansion`. */
export const persistentVolumeClaimResize: AdmissionPlugin = {
  name: 'PersistentVolumeClaimResize',
  handles: (operation, resource, subresource) =>
    operation === 'UPDATE' && subresource === '' && isResource(resource, '', 'persistentvolumeclaims'),
  validate(attributes, store) {
    const claim = attributes.object as PersistentVolumeClaim | undefined;
    const old = attributes.oldObject as PersistentVolumeClaim | undefined;
    const [wanted, present] = [claim, old].map((each) => each?.spec?.resources?.requests);
    if (wanted?.['storage'] === undefined || present?.['storage'] === undefined) return;
    if (storageOf(wanted).compare(storageOf(present)) <= 0) return;
    if (old?.status?.phase !== 'Bound') throw refuse(attributes, 'Only bound persistent volume claims can be expanded');
    const name = (claim === undefined ? undefined : storageClassNameOf(claim)) ?? '';
    const storageClass = name === '' ? undefined : store.get(storageClasses, '', name);
    if (storageClass?.allowVolumeExpansion !== true)
      throw refuse(
        attributes,
        'only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize',
      );
  },
};
