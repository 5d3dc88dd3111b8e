import { equalJson, keyOf } from '@naru/api';
import { Allocator, type Outcome } from '../devices/allocator.ts';
import { extendedClaimOf, isProvidedOn, providersOf, type ExtendedClaim } from '../devices/extended-resources.ts';
import { bindingStateOf, claimsOf, isReservedFor, type Claim } from '../devices/pod-claims.ts';
import { selectsNode } from '../devices/pool.ts';
import { requestsOf } from '../devices/requests.ts';
import type { NodeInfo } from '../framework/node-info.ts';
import {
  normalizeScores,
  unresolvable,
  type DeviceSnapshot,
  type Plugin,
  type QueueingHint,
  type Rejection,
} from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

export const DYNAMIC_RESOURCES = 'DynamicResources';
export const DEFAULT_BINDING_TIMEOUT_MS = 600_000;
const CONSUMERS_MAX = 256;
const SUBREQUESTS_MAX = 8;

const rejections = {
  unavailable: unresolvable('cannot allocate all claims'),
  timeout: { ...unresolvable('timed out trying to allocate devices'), isTimeout: true },
} as const;

/** The rejection of a node that cannot use these allocated claims. Deallocating one of them may help. */
export interface ClaimRejection extends Rejection {
  readonly claims: readonly Claim[];
}

/** Why the pod must wait for this claim, whatever the node. */
function obstacleOf(claim: Claim, { pod }: PodInfo, snapshot: DeviceSnapshot): string | undefined {
  const { allocation, reservedFor = [] } = claim.status ?? {};
  if (allocation !== undefined)
    return reservedFor.length >= CONSUMERS_MAX && !isReservedFor(claim, pod) ? 'resourceclaim in use' : undefined;
  if (snapshot.isBeingAllocated(claim)) return `resource claim ${keyOf(claim)} is in the process of being allocated`;
  const orphan = requestsOf(claim)
    .flat()
    .find(({ deviceClassName }) => snapshot.deviceClass(deviceClassName) === undefined);
  return orphan && `request ${orphan.name}: device class ${orphan.deviceClassName} does not exist`;
}

/** A pod's claims during one scheduling cycle. */
interface PodClaims {
  readonly allocated: readonly Claim[];
  readonly unallocated: readonly Claim[];
  /** Finds devices for the unallocated claims, and then for the claim of the extended resources, if the node needs one. */
  allocate(node: NodeInfo): { readonly outcome: Outcome; readonly extended: ExtendedClaim | undefined };
  readonly nowMs: number;
}

/** Whether the pod has claims, or requests an extended resource that a DeviceClass provides. */
export function needsDevices(pod: PodInfo, snapshot: DeviceSnapshot): boolean {
  return pod.pod.spec?.resourceClaims !== undefined || providersOf(pod, snapshot).size > 0;
}

/** Undefined if the pod needs no devices; a string says why no node will do. */
export function podClaimsOf(pod: PodInfo, snapshot: DeviceSnapshot): PodClaims | string | undefined {
  if (!needsDevices(pod, snapshot)) return undefined;
  const claims = claimsOf(pod.pod, snapshot);
  if (typeof claims === 'string') return claims;
  const obstacle = claims.map((each) => obstacleOf(each, pod, snapshot)).find((each) => each !== undefined);
  if (obstacle !== undefined) return obstacle;
  const allocated = claims.filter(({ status }) => status?.allocation !== undefined);
  const unallocated = claims.filter(({ status }) => status?.allocation === undefined);
  // A class can appear after the pod has passed preEnqueue.
  if (!snapshot.isReady) return 'devices are not listed yet';
  const [allocator, providers] = [new Allocator(snapshot), providersOf(pod, snapshot)];
  const variants = new Map<string, ExtendedClaim | undefined>();
  const allocate: PodClaims['allocate'] = (info) => {
    const names = [...providers.keys()].filter((name) => isProvidedOn(info, name, providers));
    if (!variants.has(names.join())) variants.set(names.join(), extendedClaimOf(pod.pod, names, providers));
    const extended = variants.get(names.join());
    const all = extended === undefined ? unallocated : [...unallocated, extended.claim];
    return { outcome: info.node === undefined ? 'unavailable' : allocator.allocate(info.node, all), extended };
  };
  return { allocated, unallocated, allocate, nowMs: snapshot.now() };
}

const mayBecomeSchedulable: QueueingHint = ({ pod, namespace }, event) => {
  switch (event.kind) {
    case 'ResourceClaimChange': {
      const { metadata } = event.claim;
      const namesClaim = (each: { resourceClaimName?: string }): boolean => each.resourceClaimName === metadata.name;
      return (
        event.freesDevices ||
        (metadata.namespace === namespace &&
          [pod.spec?.resourceClaims, pod.status?.resourceClaimStatuses].some((list) => list?.some(namesClaim)))
      );
    }
    case 'PodUpdate':
      return !equalJson(event.pod.pod.status?.resourceClaimStatuses, event.old.pod.status?.resourceClaimStatuses);
    case 'NodeUpdate':
      return (
        !equalJson(event.node.metadata.labels, event.old.metadata.labels) ||
        !equalJson(event.node.status?.allocatable, event.old.status?.allocatable)
      );
    default:
      return true;
  }
};

const eventKinds = [
  'ResourceClaimChange',
  'ResourceSliceChange',
  'DeviceClassChange',
  'PodUpdate',
  'NodeAdd',
  'NodeUpdate',
] as const;

/**
 * Admits the nodes that can reach the pod's allocated claims and have devices for the others, and prefers those that satisfy
 * earlier subrequests. A pod is not queued until its claims exist. `DeviceBinder` writes the allocations.
 */
export function dynamicResources(bindingTimeoutMs = DEFAULT_BINDING_TIMEOUT_MS): Plugin<PodClaims, PodClaims> {
  return {
    name: DYNAMIC_RESOURCES,
    events: eventKinds.map((kind) => ({ kind, hint: mayBecomeSchedulable })),
    preEnqueue: (pod, { devices }) =>
      !needsDevices(pod, devices) || (devices.isReady && typeof claimsOf(pod.pod, devices) !== 'string'),
    preFilter(pod, { devices }) {
      const state = podClaimsOf(pod, devices);
      if (state === undefined) return { kind: 'skip' };
      return typeof state === 'string'
        ? { kind: 'rejected', rejection: unresolvable(state) }
        : { kind: 'filter', state };
    },
    filter(_pod, info, state): Rejection | ClaimRejection | undefined {
      const { node } = info;
      if (node === undefined) return rejections.unavailable;
      const { outcome } = state.allocate(info);
      if (typeof outcome === 'string') return rejections[outcome];
      const time = { nowMs: state.nowMs, timeoutMs: bindingTimeoutMs };
      const claims = state.allocated.filter(
        (claim) =>
          !selectsNode(claim.status?.allocation ?? {}, node) ||
          ['failed', 'timed out'].includes(bindingStateOf(claim, time)),
      );
      return claims.length === 0 ? undefined : { ...unresolvable('resourceclaim not available on the node'), claims };
    },
    preScore(pod, _nodes, { devices }) {
      const state = podClaimsOf(pod, devices);
      const hasChoice =
        typeof state === 'object' && state.unallocated.flatMap(requestsOf).some(({ length }) => length > 1);
      return hasChoice ? state : undefined;
    },
    score(_pod, node, state) {
      const { outcome } = state.allocate(node);
      if (typeof outcome !== 'object') return 0;
      let score = 0;
      for (const [i, claim] of state.unallocated.entries()) {
        const chosen = new Set(outcome[i]?.map(({ alternative }) => alternative.name));
        for (const alternatives of requestsOf(claim).filter(([first]) => first?.name !== first?.request))
          score += SUBREQUESTS_MAX - alternatives.findIndex(({ name }) => chosen.has(name));
      }
      return score;
    },
    normalizeScores: (scores) => normalizeScores(scores),
  };
}
