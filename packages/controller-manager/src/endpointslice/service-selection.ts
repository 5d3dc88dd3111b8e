import {
  equalJson,
  keyOf,
  namespaceOf,
  selectorFromSet,
  splitKey,
  type Pod,
  type Selector,
  type Service,
} from '@naru/api';
import type { Informer } from '@naru/client';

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
  const selection = new ServiceSelection(services);
  const podChanged = (pod: Pod): void => {
    for (const key of selection.servicesOf(namespaceOf(pod), pod.metadata.labels)) enqueue(key);
  };
  pods.addHandlers({
    added: podChanged,
    updated: (pod, old) => {
      if (endpointChanged(pod, old)) for (const key of selection.affectedBy(pod, old)) enqueue(key);
    },
    deleted: podChanged,
  });
  return podChanged;
}

/** Finds the Services that select a pod. Caches the parsed selectors by namespace and Service. */
class ServiceSelection {
  readonly #byNamespace = new Map<string, Map<string, Selector>>();

  constructor(informer: Informer<Service>) {
    informer.addHandlers({
      added: (service) => this.#set(service),
      updated: (service) => this.#set(service),
      deleted: (service) => this.#delete(keyOf(service)),
    });
  }

  /** Keys of the Services whose selector matches these labels. */
  servicesOf(namespace: string, labels: Readonly<Record<string, string>> | undefined): string[] {
    const found: string[] = [];
    for (const [key, selector] of this.#byNamespace.get(namespace) ?? []) if (selector.matches(labels)) found.push(key);
    return found;
  }

  /** Keys of the Services that select the pod before or after an update. */
  affectedBy(pod: Pod, old: Pod): string[] {
    const namespace = namespaceOf(pod);
    const now = this.servicesOf(namespace, pod.metadata.labels);
    if (equalJson(pod.metadata.labels, old.metadata.labels)) return now;
    return [...new Set([...now, ...this.servicesOf(namespace, old.metadata.labels)])];
  }

  #set(service: Service): void {
    const key = keyOf(service);
    const selector = service.spec?.selector;
    // The endpoints of Services without a selector are managed externally.
    if (selector === undefined || Object.keys(selector).length === 0 || service.spec?.type === 'ExternalName') {
      this.#delete(key);
      return;
    }
    const namespace = namespaceOf(service);
    const selectors = this.#byNamespace.get(namespace) ?? new Map<string, Selector>();
    this.#byNamespace.set(namespace, selectors.set(key, selectorFromSet(selector)));
  }

  #delete(key: string): void {
    const { namespace } = splitKey(key);
    const selectors = this.#byNamespace.get(namespace);
    selectors?.delete(key);
    if (selectors?.size === 0) this.#byNamespace.delete(namespace);
  }
}

/** Whether a pod update touches a field that its endpoint depends on. */
export function endpointChanged(pod: Pod, old: Pod): boolean {
  return endpointFacts(pod) !== endpointFacts(old);
}

function endpointFacts({ metadata, spec, status }: Pod): string {
  const ready = status?.conditions?.find(({ type }) => type === 'Ready')?.status;
  return JSON.stringify([
    metadata.labels,
    metadata.deletionTimestamp !== undefined,
    spec?.nodeName,
    spec?.hostname,
    spec?.subdomain,
    status?.phase,
    status?.podIP,
    status?.podIPs,
    ready,
  ]);
}
