/** Turns a pod's requests for extended resources, such as `nvidia.com/gpu: 1`, into a ResourceClaim. */
import {
  initAndRegularContainers,
  isSidecar,
  namespaceOf,
  parseQuantity,
  wellKnownAnnotations,
  type DeviceClass,
  type Model,
  type Pod,
  type Stored,
} from '@naru/api';
import type { NodeInfo } from '../framework/node-info.ts';
import type { DeviceSnapshot } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import { amountOf } from '../framework/resources.ts';
import { CLAIM_DEVICES_MAX } from './allocator.ts';
import type { Claim } from './pod-claims.ts';
import { selectsNode } from './pool.ts';

/** DeviceClasses by the extended resource that they provide. */
export type Providers = ReadonlyMap<string, Stored<DeviceClass>>;

export interface ExtendedClaim {
  /** Not created yet: its name and UID are placeholders. */
  readonly claim: Claim;
  readonly requestMappings: readonly Model<'V1ContainerExtendedResourceRequest'>[];
}

const NAME_LENGTH_MAX = 253;
const none: Providers = new Map();

export function providersOf({ requests }: PodInfo, snapshot: DeviceSnapshot): Providers {
  if (requests.scalars.size === 0) return none;
  return new Map(
    [...requests.scalars].flatMap(([name, amount]) => {
      const provider = amount > 0 ? snapshot.providerOf(name) : undefined;
      return provider === undefined ? [] : [[name, provider] as const];
    }),
  );
}

/** Whether a class provides the resource on this node. The node's own allocatable, as from a device plugin, takes precedence. */
export function isProvidedOn(node: NodeInfo, name: string, providers: Providers): boolean {
  return providers.has(name) && amountOf(node.allocatable, name) === 0;
}

/** For scoring: the node's devices of the class that provides a resource. Undefined if no class does so on this node. */
export type DeviceCounter = (
  node: NodeInfo,
  name: string,
) => { readonly total: number; readonly used: number } | undefined;

export function deviceCounter(pod: PodInfo, snapshot: DeviceSnapshot): DeviceCounter {
  const providers = providersOf(pod, snapshot);
  if (providers.size === 0 || !snapshot.isReady) return () => undefined;
  return (info, name) => {
    const { node } = info;
    if (node === undefined || !isProvidedOn(info, name, providers)) return undefined;
    const { selectors = [] } = providers.get(name)?.spec ?? {};
    const devices = snapshot
      .poolsOf(node)
      .flatMap((pool) => pool.devices.filter(({ nodes }) => selectsNode(nodes, node)))
      .filter((each) => selectors.every(({ cel }) => snapshot.evaluate(cel?.expression ?? '', each).verdict === true));
    return { total: devices.length, used: devices.filter(({ id }) => snapshot.usersOf(id).length > 0).length };
  };
}

/**
 * The device requests for one resource, and the containers that use each. An init container reuses the devices of the containers
 * that start after it has ended. If those are too few, the init containers share one more request.
 */
function planResource({ spec }: Pod, resourceName: string) {
  const needs = initAndRegularContainers(spec).flatMap((container, index) => {
    const { requests = {} } = container.resources ?? {};
    const count = parseQuantity(requests[resourceName] ?? 0).value();
    if (count === 0) return [];
    const name = `container-${index}-request-${Object.keys(requests).sort().indexOf(resourceName)}`;
    const isInit = index < (spec?.initContainers?.length ?? 0) && !isSidecar(container);
    return { name, count, index, isInit, containerName: container.name };
  });
  const lasting = needs.filter(({ isInit }) => !isInit);
  const extra = { name: '', count: 0 };
  const uses = lasting.map((each): [containerName: string, request: typeof extra] => [each.containerName, each]);
  for (const { name, count, index, containerName } of needs.filter(({ isInit }) => isInit)) {
    let missing = count;
    // The allocator refuses a claim with more requests anyway.
    for (const later of lasting.slice(0, CLAIM_DEVICES_MAX))
      if (later.index > index && missing > 0) {
        uses.push([containerName, later]);
        missing -= later.count;
      }
    if (missing > extra.count) Object.assign(extra, { name, count: missing });
    if (missing > 0) uses.push([containerName, extra]);
  }
  return {
    resourceName,
    requests: extra.count > 0 ? [extra, ...lasting] : lasting,
    mappings: uses.map(([containerName, { name }]) => ({ containerName, resourceName, requestName: name })),
  };
}

/** The claim for these resources of the pod; undefined if no container requests them. */
export function extendedClaimOf(
  pod: Stored<Pod>,
  names: readonly string[],
  providers: Providers,
): ExtendedClaim | undefined {
  const plans = names.toSorted().map((name) => planResource(pod, name));
  const requests = plans.flatMap((plan) => {
    const deviceClassName = providers.get(plan.resourceName)?.metadata.name ?? '';
    return plan.requests.map(({ name, count }) => ({
      name,
      exactly: { deviceClassName, allocationMode: 'ExactCount', count },
    }));
  });
  if (requests.length === 0) return undefined;
  const { name, uid } = pod.metadata;
  const claim: Claim = {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: {
      name: '<extended-resources>',
      uid: [uid, ...names].join(' '),
      namespace: namespaceOf(pod),
      generateName: `${name}-extended-resources-`.slice(0, NAME_LENGTH_MAX),
      ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name, uid, controller: true }],
      annotations: { [wellKnownAnnotations.extendedResourceClaim]: 'true' },
    },
    spec: { devices: { requests: requests.sort((a, b) => (a.name < b.name ? -1 : 1)) } },
  };
  return { claim, requestMappings: plans.flatMap(({ mappings }) => mappings) };
}
