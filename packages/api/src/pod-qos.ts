import type { Pod, PodSpec } from './object.ts';
import { initAndRegularContainers } from './pod-containers.ts';
import { parseQuantity } from './quantity.ts';

export type QosClass = 'Guaranteed' | 'Burstable' | 'BestEffort';

const computeResources = ['cpu', 'memory'] as const;

/** The QoS class of a pod, from its pod-level cpu and memory, or else its containers'. Ephemeral containers do not count. */
export function podQosClass(spec: PodSpec): QosClass {
  const isPodLevel = Object.keys({ ...spec.resources?.requests, ...spec.resources?.limits }).length > 0;
  const requirements = isPodLevel ? [spec.resources] : initAndRegularContainers(spec).map((each) => each.resources);
  let isBestEffort = true;
  let isGuaranteed = true;
  for (const { requests = {}, limits = {} } of requirements.map((each) => each ?? {})) {
    for (const name of computeResources) {
      const request = amount(requests[name]);
      const limit = amount(limits[name]);
      if (request > 0n || limit > 0n) isBestEffort = false;
      if (limit === 0n || request !== limit) isGuaranteed = false;
    }
  }
  if (isBestEffort) return 'BestEffort';
  return isGuaranteed ? 'Guaranteed' : 'Burstable';
}

function amount(text: string | undefined): bigint {
  return text === undefined ? 0n : parseQuantity(text).nanos;
}

/** The class that the pod was given at its creation. It never changes, even if a later version would compute another. */
export function qosClassOf({ spec = { containers: [] }, status }: Pod): QosClass {
  return (status?.qosClass as QosClass | undefined) ?? podQosClass(spec);
}
