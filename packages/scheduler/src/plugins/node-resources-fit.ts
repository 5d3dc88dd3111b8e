import { isDeviceResource, type Node } from '@naru/api';
import {
  deviceCounter,
  isProvidedOn,
  providersOf,
  type DeviceCounter,
  type Providers,
} from '../devices/extended-resources.ts';
import type { NodeInfo } from '../framework/node-info.ts';
import { MAX_NODE_SCORE, type Plugin, type QueueingHint, type Rejection } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import { amountOf, resourcesOf, type Resources } from '../framework/resources.ts';

interface ResourceWeight {
  readonly name: string;
  readonly weight: number;
}

/** A point of the scoring function, which maps utilization (0 to 100 percent) to a score (0 to 10). */
export interface UtilizationShapePoint {
  readonly utilization: number;
  readonly score: number;
}

export interface NodeResourcesFitOptions {
  readonly strategy: 'LeastAllocated' | 'MostAllocated' | 'RequestedToCapacityRatio';
  readonly resources: readonly ResourceWeight[];
  /** The scoring function of the RequestedToCapacityRatio strategy. */
  readonly shape?: readonly UtilizationShapePoint[];
  /** Extended resources that the filter skips, by name or by group (the prefix before the slash). */
  readonly ignoredResources?: readonly string[];
  readonly ignoredResourceGroups?: readonly string[];
}

export const defaultFitOptions: NodeResourcesFitOptions = {
  strategy: 'LeastAllocated',
  resources: [
    { name: 'cpu', weight: 1 },
    { name: 'memory', weight: 1 },
  ],
};

interface Shortage {
  readonly reason: string;
  /** Whether the request exceeds the node's allocatable, so that preemption cannot help. */
  readonly isUnresolvable: boolean;
}

function findShortages(
  requests: Resources,
  node: NodeInfo,
  isIgnored: (name: string) => boolean,
  providers: Providers,
): Shortage[] {
  const { allocatable, requested } = node;
  const shortages: Shortage[] = [];
  if (node.pods.size + 1 > allocatable.pods)
    shortages.push({ reason: 'Too many pods', isUnresolvable: allocatable.pods < 1 });
  const check = (name: string, wanted: number, total: number, used: number): void => {
    if (wanted > 0 && wanted > total - used)
      shortages.push({ reason: `Insufficient ${name}`, isUnresolvable: wanted > total });
  };
  check('cpu', requests.milliCpu, allocatable.milliCpu, requested.milliCpu);
  check('memory', requests.memory, allocatable.memory, requested.memory);
  check('ephemeral-storage', requests.ephemeralStorage, allocatable.ephemeralStorage, requested.ephemeralStorage);
  if (requests.scalars.size > 0)
    for (const [name, wanted] of requests.scalars)
      if (!isIgnored(name) && !isProvidedOn(node, name, providers))
        check(name, wanted, allocatable.scalars.get(name) ?? 0, requested.scalars.get(name) ?? 0);
  return shortages;
}

/** Requeues a pod when a node is added or its allocatable grows, provided that the pod would fit on the empty node. */
function growsEnough(isIgnored: (name: string) => boolean): QueueingHint {
  return ({ requests }, event) => {
    if (event.kind !== 'NodeAdd' && event.kind !== 'NodeUpdate') return false;
    const scalars = requests.scalars.keys().filter((name) => !isIgnored(name));
    const names = ['cpu', 'memory', 'ephemeral-storage', ...scalars];
    const roomOn = ({ status }: Node) => {
      const allocatable = resourcesOf(status?.allocatable);
      // A DeviceClass may provide an extended resource that the node lacks.
      return (name: string): number => amountOf(allocatable, name) || (isDeviceResource(name) ? Infinity : 0);
    };
    const now = roomOn(event.node);
    if (now('pods') < 1 || names.some((name) => amountOf(requests, name) > now(name))) return false;
    if (event.kind === 'NodeAdd') return true;
    const old = roomOn(event.old);
    return [...names, 'pods'].some((name) => now(name) > old(name) || (old(name) === Infinity && now(name) < Infinity));
  };
}

/** Scales shape scores from 0..10 to 0..MAX_NODE_SCORE. */
const SHAPE_SCORE_FACTOR = MAX_NODE_SCORE / 10;

/** Interpolates the shape linearly at `utilization`. The score is constant before the first point and after the last. */
export function scoreOnLine(shape: readonly UtilizationShapePoint[], utilization: number): number {
  const next = shape.findIndex((point) => utilization <= point.utilization);
  const point = shape.at(next);
  const before = next > 0 ? shape[next - 1] : undefined;
  if (point === undefined) return 0;
  if (before === undefined) return point.score * SHAPE_SCORE_FACTOR;
  const rise = (point.score - before.score) * SHAPE_SCORE_FACTOR;
  const share = (utilization - before.utilization) / (point.utilization - before.utilization);
  return before.score * SHAPE_SCORE_FACTOR + Math.trunc(rise * share);
}

/** Scores one resource by the configured strategy. `used` includes the incoming pod's request. */
function scoreOf({ strategy, shape = [] }: NodeResourcesFitOptions, used: number, total: number): number {
  if (strategy === 'RequestedToCapacityRatio')
    return scoreOnLine(shape, used > total ? 100 : Math.trunc((used * 100) / total));
  if (strategy === 'LeastAllocated') return used > total ? 0 : Math.trunc(((total - used) * MAX_NODE_SCORE) / total);
  return Math.trunc((Math.min(used, total) * MAX_NODE_SCORE) / total);
}

/** Rejects nodes without room for the pod's requests, and scores the others by utilization. */
export function nodeResourcesFit(
  options: NodeResourcesFitOptions = defaultFitOptions,
): Plugin<Providers, DeviceCounter> {
  const { ignoredResources = [], ignoredResourceGroups = [] } = options;
  const isShaped = options.strategy === 'RequestedToCapacityRatio';
  const isIgnored = (name: string): boolean =>
    ignoredResources.includes(name) || ignoredResourceGroups.includes(name.split('/')[0] ?? '');
  return {
    name: 'NodeResourcesFit',
    events: [
      { kind: 'AssignedPodDelete' },
      { kind: 'AssignedPodUpdate', hint: (_pod, event) => event.kind === 'AssignedPodUpdate' && shrank(event) },
      { kind: 'PodUpdate', hint: (_pod, event) => event.kind === 'PodUpdate' && shrank(event) },
      { kind: 'NodeAdd', hint: growsEnough(isIgnored) },
      { kind: 'NodeUpdate', hint: growsEnough(isIgnored) },
      { kind: 'DeviceClassChange', hint: ({ requests }) => requests.scalars.size > 0 },
    ],
    preFilter: (pod, { devices }) => ({ kind: 'filter', state: providersOf(pod, devices) }),
    filter(pod, node, providers): Rejection | undefined {
      const shortages = findShortages(pod.requests, node, isIgnored, providers);
      if (shortages.length === 0) return undefined;
      return {
        code: shortages.some(({ isUnresolvable }) => isUnresolvable) ? 'UnschedulableAndUnresolvable' : 'Unschedulable',
        reasons: shortages.map(({ reason }) => reason),
      };
    },
    preScore: (pod, _nodes, { devices }) => deviceCounter(pod, devices),
    score(pod, node, countDevices) {
      let sum = 0;
      let weights = 0;
      for (const { name, weight } of options.resources) {
        const devices = countDevices(node, name);
        const total = devices?.total ?? amountOf(node.allocatable, name);
        if (total === 0) continue;
        const byDefault = name === 'cpu' || name === 'memory';
        const wanted = amountOf(pod.nonZeroRequests, name);
        if (!byDefault && wanted === 0) continue;
        const used = (devices?.used ?? amountOf(byDefault ? node.nonZeroRequested : node.requested, name)) + wanted;
        const score = scoreOf(options, used, total);
        // As upstream, RequestedToCapacityRatio leaves resources that score 0 out of the weighted average.
        if (isShaped && score === 0) continue;
        sum += score * weight;
        weights += weight;
      }
      if (weights === 0) return 0;
      return isShaped ? Math.round(sum / weights) : Math.trunc(sum / weights);
    },
  };
}

function shrank({ pod, old }: { readonly pod: PodInfo; readonly old: PodInfo }): boolean {
  return pod.requests.milliCpu < old.requests.milliCpu || pod.requests.memory < old.requests.memory;
}
