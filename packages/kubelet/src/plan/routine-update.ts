import { equalJson, type Pod } from '@naru/api';

function withoutWriteRecords({ metadata }: Pod): object {
  const { resourceVersion: _version, managedFields: _fields, ...rest } = metadata;
  return rest;
}

/**
 * Whether an update only reports the progress of a pod that starts or runs normally, and so gives a sync nothing to do. The watch
 * returns each of the kubelet's own status writes as such an update.
 */
export function isRoutineUpdate(pod: Pod, previous: Pod): boolean {
  const { phase, containerStatuses = [], ephemeralContainerStatuses = [] } = pod.status ?? {};
  return (
    (phase === 'Pending' || phase === 'Running') &&
    containerStatuses.length > 0 &&
    [...containerStatuses, ...ephemeralContainerStatuses].every(
      ({ state }) => state?.running !== undefined || state?.waiting?.reason === 'ContainerCreating',
    ) &&
    // The Ready condition then depends on conditions that other controllers write.
    pod.spec?.readinessGates === undefined &&
    // The next sync turns a sidecar's ErrImagePull into ImagePullBackOff.
    (pod.status?.initContainerStatuses ?? []).every(({ state }) => state?.waiting === undefined) &&
    pod.metadata.deletionTimestamp === undefined &&
    equalJson(pod.spec, previous.spec) &&
    equalJson(withoutWriteRecords(pod), withoutWriteRecords(previous))
  );
}
