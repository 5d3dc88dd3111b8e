import type { ContainerStatus } from '@naru/api';

/** Selects the container instance whose log `kubectl logs` shows (upstream's validateContainerLogStatus). */
export function logContainerId(
  { name, state, lastState, containerID }: ContainerStatus,
  options: { readonly pod: string; readonly previous: boolean },
): { readonly id: string } | { readonly message: string } {
  const last = lastState?.terminated?.containerID ?? '';
  const of = `container "${name}" in pod "${options.pod}"`;
  if (options.previous) return last === '' ? { message: `previous terminated ${of} not found` } : idOf(last);
  if (state?.running !== undefined) return idOf(containerID ?? '');
  const ended = state?.terminated?.containerID ?? '';
  if (ended !== '') return idOf(ended);
  if (last !== '') return idOf(last);
  if (state?.terminated !== undefined) return { message: `${of} is terminated` };
  const reason = state?.waiting?.reason;
  if (reason === undefined) return { message: `${of} is waiting to start - no logs yet` };
  if (reason === 'ErrImagePull') return { message: `${of} is waiting to start: image can't be pulled` };
  if (reason === 'ImagePullBackOff') return { message: `${of} is waiting to start: trying and failing to pull image` };
  return { message: `${of} is waiting to start: ${reason}` };
}

const idOf = (containerID: string): { readonly id: string } => ({
  id: containerID.slice(containerID.indexOf('://') + 3),
});
