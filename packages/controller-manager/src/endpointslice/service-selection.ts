import { equalJson, keyOf, podIPsOf, selectorFromSet, type Pod, type Selector, type Service } from '@naru/api';
import { SelectorCache, type Informer } from '@naru/client';
import { isPodReady } from '../pod/plan/pod-state.ts';

/** Undefined for a Service whose endpoints are managed externally. */
export function podSelectorOf({ spec }: Service): Selector | undefined {
  const selector = selectorFromSet(spec?.selector);
  return selector.empty || spec?.type === 'ExternalName' ? undefined : selector;
}

/**
 * Calls `enqueue` with the key of each Service whose endpoints may have changed, because it or one of its pods did.
 * @returns a function that enqueues a pod's Services, for changes that are not pod events.
 */
export function enqueueAffectedServices(
  services: Informer<Service>,
  pods: Informer<Pod>,
  enqueue: (key: string) => void,
): (pod: Pod) => void {
  const serviceChanged = (service: Service): void => enqueue(keyOf(service));
  services.addHandlers({ added: serviceChanged, updated: serviceChanged, deleted: serviceChanged });
  const selectors = new SelectorCache(services, podSelectorOf);
  const podChanged = (pod: Pod): void => {
    if (hasIp(pod)) for (const { key } of selectors.matching(pod)) enqueue(key);
  };
  pods.addHandlers({
    added: podChanged,
    updated: (pod, old) => {
      if (!endpointChanged(pod, old)) return;
      podChanged(pod);
      if (!hasIp(pod) || !equalJson(pod.metadata.labels, old.metadata.labels)) podChanged(old);
    },
    deleted: podChanged,
  });
  return podChanged;
}

/** A pod without an IP is in no Service's endpoints. */
const hasIp = (pod: Pod): boolean => podIPsOf(pod).length > 0;

/** Whether a pod update touches a field that its endpoint depends on. */
export function endpointChanged(pod: Pod, old: Pod): boolean {
  return !equalJson(endpointFacts(pod), endpointFacts(old));
}

function endpointFacts(pod: Pod): readonly unknown[] {
  const { metadata, spec, status } = pod;
  return [
    metadata.labels,
    metadata.deletionTimestamp !== undefined,
    spec?.nodeName,
    spec?.hostname,
    spec?.subdomain,
    status?.phase,
    status?.podIP,
    status?.podIPs,
    isPodReady(pod),
  ];
}
