/** Computes a pod's total requests and limits (k8s.io/component-helpers/resource; KEP-753 sidecars, KEP-2837 pod level). */
import type { Pod, PodSpec } from './object.ts';
import { isSidecar } from './pod-containers.ts';
import { tryParseQuantity, zeroQuantity, type Quantity } from './quantity.ts';

/** Exact quantities by resource name. */
export type Amounts = ReadonlyMap<string, Quantity>;
export type ResourceList = Readonly<Record<string, string | number>>;

/** Resources that can be set at pod level, in addition to huge pages. */
const podLevelResources: ReadonlySet<string> = new Set(['cpu', 'memory']);

/** Parses a quantity. An invalid one, which validation would have rejected, counts as zero. */
function quantityOf(text: string | number): Quantity {
  return tryParseQuantity(text) ?? zeroQuantity;
}

export function amountsOf(list: ResourceList | undefined): Map<string, Quantity> {
  return new Map(Object.entries(list ?? {}).map(([name, text]) => [name, quantityOf(text)]));
}

/** Whether the name is an extended resource, such as `example.com/gpu`, rather than a native or `requests.` quota name. */
export function isExtendedResource(name: string): boolean {
  return name.includes('/') && !name.includes('kubernetes.io/') && !name.startsWith('requests.');
}

/** Adds `delta` to `total`. */
export function addAmounts(total: Map<string, Quantity>, delta: Amounts): void {
  for (const [name, amount] of delta) total.set(name, total.get(name)?.add(amount) ?? amount);
}

/** Raises each amount of `total` to at least that of `floor`. */
export function raiseAmounts(total: Map<string, Quantity>, floor: Amounts): void {
  for (const [name, amount] of floor) {
    const present = total.get(name);
    if (present === undefined || present.compare(amount) < 0) total.set(name, amount);
  }
}

/**
 * The pod's effective requests: the larger of the sum of its containers and sidecars, and of any init container plus the sidecars
 * started before it. Pod-level requests take precedence, and overhead is added. `defaults` supplies the requests that a container
 * omits.
 */
export function podRequests(
  spec: PodSpec | undefined,
  options: { readonly defaults?: Amounts } = {},
): Map<string, Quantity> {
  const total = aggregate(spec, (container) => {
    const own = amountsOf(container.resources?.requests);
    for (const [name, amount] of options.defaults ?? []) if (!own.has(name)) own.set(name, amount);
    return own;
  });
  setPodLevel(total, spec?.resources?.requests);
  addAmounts(total, amountsOf(spec?.overhead));
  return total;
}

/** The pod's effective limits, aggregated like its requests. Overhead is added only to nonzero limits. */
export function podLimits(spec: PodSpec | undefined): Map<string, Quantity> {
  const total = containerTotals(spec, 'limits');
  setPodLevel(total, spec?.resources?.limits);
  for (const [name, amount] of amountsOf(spec?.overhead)) {
    const limit = total.get(name);
    if (limit !== undefined && !limit.isZero) total.set(name, limit.add(amount));
  }
  return total;
}

type Container = PodSpec['containers'][number];
/** The part of a pod's or container's status that reports its resources. */
type Held = Pick<NonNullable<Pod['status']>, 'allocatedResources' | 'resources'>;

/**
 * Returns the spec with the requests that the node reserves during an in-place resize: the larger of the desired and allocated
 * requests of each container and of the pod, or only the allocated ones if the resize is infeasible. Returns the pod's own spec if they agree.
 * `part` selects the limits instead.
 */
export function reservedSpec({ spec, status }: Pod, part: 'requests' | 'limits' = 'requests'): PodSpec | undefined {
  if (spec === undefined || status?.containerStatuses === undefined) return spec;
  const isInfeasible = status.conditions?.some(
    ({ type, reason }) => type === 'PodResizePending' && reason === 'Infeasible',
  );
  const statuses = Map.groupBy(
    [...status.containerStatuses, ...(status.initContainerStatuses ?? [])],
    ({ name }) => name,
  );
  const reserve = <T extends Pick<Container, 'resources'>>(owner: T, held: Held | undefined): T => {
    const desired = owner.resources?.[part] ?? {};
    const allocated = part === 'requests' ? held?.allocatedResources : undefined;
    const lists = [allocated, held?.resources?.[part]].filter((each) => each !== undefined);
    const differs = lists.some((list) => Object.entries(list).some(([name, text]) => desired[name] !== text));
    if (!differs) return owner;
    const most = isInfeasible === true ? new Map<string, Quantity>() : amountsOf(desired);
    for (const list of lists) raiseAmounts(most, amountsOf(list));
    const texts = Object.fromEntries([...most].map(([name, amount]) => [name, String(amount)]));
    return { ...owner, resources: { ...owner.resources, [part]: texts } };
  };
  const reserved = (container: Container): Container => reserve(container, statuses.get(container.name)?.[0]);
  const whole = hasPodLevelRequests(spec) ? reserve(spec, status) : spec;
  const containers = spec.containers.map(reserved);
  const initContainers = spec.initContainers?.map(reserved);
  const isSame = (now: readonly Container[] = [], before: readonly Container[] = []): boolean =>
    now.every((each, i) => each === before[i]);
  if (isSame(containers, spec.containers) && isSame(initContainers, spec.initContainers)) return whole;
  return { ...whole, containers, ...(initContainers === undefined ? {} : { initContainers }) };
}

function aggregate(spec: PodSpec | undefined, of: (container: Container) => Amounts): Map<string, Quantity> {
  const total = new Map<string, Quantity>();
  for (const container of spec?.containers ?? []) addAmounts(total, of(container));
  const sidecars = new Map<string, Quantity>();
  const initPeak = new Map<string, Quantity>();
  for (const container of spec?.initContainers ?? []) {
    const needs = of(container);
    if (isSidecar(container)) {
      addAmounts(total, needs);
      addAmounts(sidecars, needs);
    } else {
      // Resources that only the sidecars need cannot exceed the total.
      const running = new Map(needs);
      for (const [name, amount] of needs) {
        const held = sidecars.get(name);
        if (held !== undefined) running.set(name, amount.add(held));
      }
      raiseAmounts(initPeak, running);
    }
  }
  raiseAmounts(total, initPeak);
  return total;
}

/** The requests or limits of a pod's containers, aggregated as in `podRequests`, without pod-level values and overhead. */
export function containerTotals(spec: PodSpec | undefined, part: 'requests' | 'limits'): Map<string, Quantity> {
  return aggregate(spec, (container) => amountsOf(container.resources?.[part]));
}

export const isHugePages = (name: string): boolean => name.startsWith('hugepages-');

/** Whether a pod's `spec.resources` may set this resource. */
export const isPodLevelResource = (name: string): boolean => podLevelResources.has(name) || isHugePages(name);

/** Whether the pod sets pod-level requests in `spec.resources`. */
export function hasPodLevelRequests(spec: PodSpec | undefined): boolean {
  return Object.keys(spec?.resources?.requests ?? {}).some(isPodLevelResource);
}

function setPodLevel(total: Map<string, Quantity>, list: ResourceList | undefined): void {
  for (const [name, amount] of amountsOf(list)) if (isPodLevelResource(name)) total.set(name, amount);
}

export function formatAmounts(amounts: ReadonlyMap<string, Quantity>): Record<string, string> {
  return Object.fromEntries([...amounts].map(([name, quantity]) => [name, quantity.toString()]));
}
