import type { Pod } from '@naru/api';
import type { EventNote, EventRecorder } from '@naru/client';
import { messageOf } from '@naru/component';
import { StartError } from '../errors.ts';
import { isEphemeral, isInitContainer } from '../plan/pod-spec.ts';

export type PodRecorder = Pick<EventRecorder, 'event'>;

/** Records an event about one pod or container. */
export type EmitEvent = (event: EventNote) => void;

/** Returns a function that records events with the container's field path, such as `spec.containers{name}`. */
export function containerEvents(recorder: PodRecorder, pod: Pod, name: string): EmitEvent {
  const list = isInitContainer(pod, name)
    ? 'initContainers'
    : isEphemeral(pod, name)
      ? 'ephemeralContainers'
      : 'containers';
  return (event) => recorder.event(pod, event, { fieldPath: `spec.${list}{${name}}` });
}

/** Records a Failed event, and returns the error as a StartError. A StartError keeps its own reason. */
export function startFailure(emit: EmitEvent, reason: StartError['reason'], error: unknown): StartError {
  const failure = error instanceof StartError ? error : new StartError(reason, messageOf(error), { cause: error });
  emit({ type: 'Warning', reason: 'Failed', message: `Error: ${failure.message}` });
  return failure;
}
