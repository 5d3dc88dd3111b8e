/** Protects PVs and PVCs from deletion while they are in use (pkg/controller/volume/{pvc,pv}protection). */
import {
  claimReferencesOf,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import { isPodTerminated } from '../pod/plan/pod-state.ts';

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
  if ((pod.spec?.nodeName ?? '') === '') return false;
  return volumesOf(pod, claim).some(({ ephemeral }) => ephemeral === undefined || !isShutDown(pod));
}

/** The pod's volumes that refer to the PVC. An ephemeral volume refers only to a PVC that the pod owns. */
function volumesOf(pod: Pod, { metadata }: PersistentVolumeClaim) {
  const isOwn = metadata.ownerReferences?.some(
    ({ uid, controller }) => controller === true && uid === pod.metadata.uid,
  );
  return claimReferencesOf(pod)
    .filter(
      ({ claimName, volume }) => claimName === metadata.name && (volume.ephemeral === undefined || isOwn === true),
    )
    .map(({ volume }) => volume);
}

/** The PVC's `Unused` condition. Only a bound PVC has one. A pod uses the PVC from its creation until it ends. */
export function unusedCondition(claim: PersistentVolumeClaim, pods: readonly Pod[]) {
  if (claim.status?.phase !== 'Bound' || claim.metadata.deletionTimestamp !== undefined) return undefined;
  return pods.some((pod) => !isPodTerminated(pod) && volumesOf(pod, claim).length > 0)
    ? { type: 'Unused', status: 'False', reason: 'PodUsingPVC', message: 'A pod is currently referencing this PVC' }
    : {
        type: 'Unused',
        status: 'True',
        reason: 'NoPodsUsingPVC',
        message: 'No pods are currently referencing this PVC',
      };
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
