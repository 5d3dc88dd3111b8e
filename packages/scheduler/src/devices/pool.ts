/** Resource pools: the devices that a driver publishes in one or more ResourceSlices. */
import {
  nodeSelectorTermMatches,
  parseQuantity,
  ruleSelectsDevice,
  type DeviceTaintRule,
  type Model,
  type Node,
  type ResourceSlice,
} from '@naru/api';
import { ascending } from '@naru/component/order';

export type Device = Model<'V1Device'>;
type NodeSelection = Pick<Device, 'nodeName' | 'nodeSelector'>;

export interface PoolDevice {
  /** `driver/pool/device` */
  readonly id: string;
  readonly pool: Pool;
  readonly device: Device;
  /** The device's own taints, and those of DeviceTaintRules. */
  readonly taints: readonly Model<'V1DeviceTaint'>[];
  /** The nodes that can reach the device. Without a name or a selector, all can. */
  readonly nodes: NodeSelection;
  /** The amounts that the device takes from the pool's counters while it is allocated. */
  readonly counters: ReadonlyMap<string, bigint>;
}

export interface Pool {
  /** `driver/pool` */
  readonly id: string;
  readonly driver: string;
  readonly name: string;
  /** Why no device can be allocated: slices are missing, or they contradict each other. */
  readonly problem: 'being updated' | 'invalid' | undefined;
  /** In the order of allocation: by slice name, and then as listed. */
  readonly devices: readonly PoolDevice[];
  /** The shared counters of partitionable devices, in nano-units, by `set/counter`. */
  readonly counters: ReadonlyMap<string, bigint>;
  readonly hasBindingConditions: boolean;
  /** The node selection of each slice, or of each of its devices. */
  readonly reach: readonly NodeSelection[];
}

export const poolId = (driver: string, pool: string): string => `${driver}/${pool}`;

export const deviceId = (result: { driver: string; pool: string; device: string }): string =>
  `${poolId(result.driver, result.pool)}/${result.device}`;

export function selectsNode({ nodeName, nodeSelector }: NodeSelection, node: Node): boolean {
  if (nodeName !== undefined) return nodeName === node.metadata.name;
  return nodeSelector?.nodeSelectorTerms.some((term) => nodeSelectorTermMatches(term, node)) ?? true;
}

/** The order of allocation. Devices that must first be attached come last. */
export const comparePools = (a: Pool, b: Pool): number =>
  Number(a.hasBindingConditions) - Number(b.hasBindingConditions) ||
  ascending(a.driver, b.driver) ||
  ascending(a.name, b.name);

const amountsOf = (set: string, counters: Model<'V1CounterSet'>['counters']) =>
  Object.entries(counters).map(([name, { value }]) => [`${set}/${name}`, parseQuantity(value).nanos] as const);

const hasDuplicates = (names: readonly string[]): boolean => new Set(names).size < names.length;

/** Builds a pool from those of its slices that have the latest generation. Undefined without slices. */
export function newPool(slices: readonly ResourceSlice[], rules: readonly DeviceTaintRule[] = []): Pool | undefined {
  const generation = slices.reduce((latest, { spec }) => Math.max(latest, spec.pool.generation), 0);
  const specs = slices
    .filter(({ spec }) => spec.pool.generation >= generation)
    .sort((a, b) => ascending(a.metadata.name ?? '', b.metadata.name ?? ''))
    .map(({ spec }) => spec);
  const [first] = specs;
  if (first === undefined) return undefined;
  const sets = specs.flatMap(({ sharedCounters = [] }) => sharedCounters);
  const devices: PoolDevice[] = [];
  const pool = {
    id: poolId(first.driver, first.pool.name),
    driver: first.driver,
    name: first.pool.name,
    problem: undefined as Pool['problem'],
    devices,
    counters: new Map<string, bigint>(sets.flatMap(({ name, counters }) => amountsOf(name, counters))),
    hasBindingConditions: specs.some((spec) => spec.devices?.some((each) => each.bindingConditions !== undefined)),
    reach: specs.flatMap<NodeSelection>((spec) => (spec.perDeviceNodeSelection === true ? (spec.devices ?? []) : spec)),
  };
  for (const spec of specs)
    for (const device of spec.devices ?? []) {
      const id = { driver: pool.driver, pool: pool.name, device: device.name };
      devices.push({
        id: deviceId(id),
        pool,
        device,
        taints: [
          ...(device.taints ?? []),
          ...rules.flatMap((rule) => (ruleSelectsDevice(rule, id) ? rule.spec.taint : [])),
        ],
        nodes: spec.perDeviceNodeSelection === true ? device : spec,
        counters: new Map(device.consumesCounters?.flatMap((each) => amountsOf(each.counterSet, each.counters))),
      });
    }
  if (specs.length !== first.pool.resourceSliceCount) pool.problem = 'being updated';
  else if (
    hasDuplicates(devices.map(({ id }) => id)) ||
    hasDuplicates(sets.map(({ name }) => name)) ||
    devices.some(({ counters }) => counters.keys().some((name) => !pool.counters.has(name)))
  )
    pool.problem = 'invalid';
  return pool;
}
