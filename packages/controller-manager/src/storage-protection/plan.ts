/** Protects PVs and PVCs from deletion while they are in use (pkg/controller/volume/{pvc,pv}protection). */
import type { KubeObject, PersistentVolume, PersistentVolumeClaim, Pod } from '@naru/api';

/** Add the finalizer to an object that lacks it, or remove it from a terminating object once that is unused. */
type FinalizerStep = 'add' | 'remove-if-unused';

export function planFinalizer({ metadata }: KubeObject, finalizer: string): FinalizerStep | undefined {
  const has = metadata.finalizers?.includes(finalizer) === true;
  if (metadata.deletionTimestamp === undefined) return has ? undefined : 'add';
  return has ? 'remove-if-unused' : undefined;
}

export function withFinalizer<T extends KubeObject>(object: T, finalizer: string): T {
  const finalizers = [...(object.metadata.finalizers ?? []), finalizer];
  return { ...object, metadata: { ...object.metadata, finalizers } };
}

export function withoutFinalizer<T extends KubeObject>(object: T, finalizer: string): T {
  const finalizers = (object.metadata.finalizers ?? []).filter((each) => each !== finalizer);
  return { ...object, metadata: { ...object.metadata, finalizers } };
}

/** Whether the pod uses the PVC. Unscheduled pods do not count, because no kubelet starts a pod with a terminating PVC. */
export function podUsesClaim(pod: Pod, claim: PersistentVolumeClaim): boolean {
  const { metadata, spec } = pod;
  if ((spec?.nodeName ?? '') === '') return false;
  const { name, ownerReferences = [] } = claim.metadata;
  const isOwn = ownerReferences.some(({ uid, controller }) => controller === true && uid === metadata.uid);
  return (spec?.volumes ?? []).some((volume) =>
    volume.ephemeral === undefined
      ? volume.persistentVolumeClaim?.claimName === name
      : isOwn && !isShutDown(pod) && `${metadata.name}-${volume.name}` === name,
  );
}

/** Whether the pod was deleted with a zero grace period, either by the kubelet after shutdown or by force. */
export function isShutDown({ metadata }: Pod): boolean {
  return metadata.deletionTimestamp !== undefined && metadata.deletionGracePeriodSeconds === 0;
}

export function isVolumeBound({ status }: PersistentVolume): boolean {
  return status?.phase === 'Bound';
}

/** The VolumeAttributesClasses that a PV or PVC has, or that a PVC is changing to. */
export function attributesClassesOf({ spec, status }: PersistentVolume | PersistentVolumeClaim): string[] {
  const { currentVolumeAttributesClassName, modifyVolumeStatus } = (status ?? {}) as NonNullable<
    PersistentVolumeClaim['status']
  >;
  return [
    spec?.volumeAttributesClassName,
    currentVolumeAttributesClassName,
    modifyVolumeStatus?.targetVolumeAttributesClassName,
  ].filter((name) => name !== undefined);
}
