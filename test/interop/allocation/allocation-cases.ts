/** Generated clusters for dynamic resource allocation: three nodes, some pools, existing allocations, and one pod's claims. */
import { SeededRandom } from '@naru/testkit';

export const zones = { a: '1', b: '1', c: '2' };
export const nodeNames = Object.keys(zones);

export interface PoolCase {
  readonly name: string;
  /** The node selection of the pool's slices. */
  readonly nodes: object;
  /** The devices of each slice. */
  readonly slices: readonly (readonly { readonly name: string }[])[];
  readonly sharedCounters?: readonly object[];
  /** Whether a slice of an older generation is left. */
  readonly hasStaleSlice: boolean;
}

export interface AllocationCase {
  readonly name: string;
  readonly driver: string;
  readonly pools: readonly PoolCase[];
  /** The spec of each DeviceClass. */
  readonly classes: Readonly<Record<string, object>>;
  /** The results of another claim, whose only request is `r`. */
  readonly allocated: readonly object[];
  /** The `spec.devices` of each claim of the pod. */
  readonly claims: readonly object[];
  /** Whether the order of devices is defined. kube-scheduler 1.34 visits slices in a random order. */
  readonly isOrdered: boolean;
  /** The feature gate that the case needs in 1.34, if any. All are on in 1.36. */
  readonly feature: string;
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const cel = (expression: string) => ({ cel: { expression } });

class Generator {
  readonly #random: SeededRandom;
  readonly #name: string;
  readonly #driver: string;
  readonly #isOrdered: boolean;
  readonly #feature: string;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed).fork();
    this.#name = `case-${seed}`;
    this.#driver = `${this.#name}.example.com`;
    this.#isOrdered = this.#random.chance(0.4);
    this.#feature = this.#random.pick([
      '',
      '',
      '',
      '',
      'DRADeviceTaints',
      'DRAPartitionableDevices',
      'DRAConsumableCapacity',
    ]);
  }

  generate(): AllocationCase {
    const [random, name, driver] = [this.#random, this.#name, this.#driver];
    const pools = times(this.#isOrdered ? 1 : random.integer(2, 4), (i) => this.#pool(`pool-${i}`));
    const ofDriver = cel(`device.driver == "${driver}"`);
    const classes = {
      [`${name}-any`]: { selectors: [ofDriver] },
      [`${name}-big`]: {
        selectors: [ofDriver, cel(`device.attributes["${driver}"].model == "big"`)],
        config: [{ opaque: { driver, parameters: { from: 'class' } } }],
      },
    };
    const allocated = pools.flatMap((pool) =>
      pool.slices
        .flat()
        .filter(() => random.chance(0.15))
        .map((device) => ({ request: 'r', driver, pool: pool.name, device: device.name, ...this.#use() })),
    );
    const claims = times(random.pick([1, 1, 1, 2]), () => this.#claim());
    return { name, driver, pools, classes, allocated, claims, isOrdered: this.#isOrdered, feature: this.#feature };
  }

  #some<T extends object>(probability: number, fields: () => T): T | undefined {
    return this.#random.chance(probability) ? fields() : undefined;
  }

  #use(): object | undefined {
    if (this.#feature !== 'DRAConsumableCapacity') return this.#some(0.2, () => ({ adminAccess: true }));
    const memory = this.#random.pick(['4Gi', '8Gi']);
    return { shareID: '00000000-0000-4000-8000-000000000000', consumedCapacity: { memory } };
  }

  #nodes(): object {
    const random = this.#random;
    const inZone = { key: 'zone', operator: random.pick(['In', 'NotIn']), values: [random.pick(['1', '2'])] };
    return random.pick([
      { nodeName: random.pick(nodeNames) },
      { nodeSelector: { nodeSelectorTerms: [{ matchExpressions: [inZone] }] } },
      { allNodes: true },
    ]);
  }

  #pool(name: string): PoolCase {
    const random = this.#random;
    const hasCounters = this.#feature === 'DRAPartitionableDevices';
    const isPerDevice = hasCounters && random.chance(0.4);
    // 1.34 checks the capacity of a slice's first device instead of the chosen one's.
    const devicesMax = this.#feature === 'DRAConsumableCapacity' ? 1 : this.#isOrdered ? 8 : 4;
    const slices = times(this.#isOrdered || hasCounters ? 1 : random.integer(1, 2), (slice) =>
      times(random.integer(1, devicesMax), (i) => ({
        ...this.#device(`d${slice}-${i}`),
        ...(isPerDevice && this.#nodes()),
      })),
    );
    const sharedCounters = [{ name: 'board', counters: { cores: { value: String(random.integer(2, 8)) } } }];
    return {
      name,
      nodes: isPerDevice ? { perDeviceNodeSelection: true } : this.#nodes(),
      slices,
      ...(hasCounters && { sharedCounters }),
      hasStaleSlice: !isPerDevice && random.chance(0.15),
    };
  }

  #device(name: string) {
    const random = this.#random;
    const requestPolicy = random.pick([
      {},
      { default: '4Gi', validValues: ['4Gi', '8Gi'] },
      { default: '2Gi', validRange: { min: '2Gi', step: '2Gi', max: '12Gi' } },
    ]);
    const isShared = this.#feature === 'DRAConsumableCapacity';
    const taint = { key: 'broken', value: 'yes', effect: random.pick(['NoSchedule', 'NoExecute']) };
    const cores = { value: String(random.integer(1, 3)) };
    return {
      name,
      attributes: {
        model: { string: random.pick(['big', 'big', 'small']) },
        firmware: { version: random.pick(['1.2.0', '1.10.0', '2.0.0-rc.1']) },
        ...this.#some(0.9, () => ({ numa: { int: random.integer(0, 1) } })),
        ...this.#some(0.7, () => ({ 'other.example.com/fast': { bool: random.chance(0.7) } })),
      },
      capacity: {
        memory: {
          value: random.pick(['16Gi', '32Gi']),
          ...(isShared && 'default' in requestPolicy && { requestPolicy }),
        },
      },
      ...(isShared && { allowMultipleAllocations: true }),
      ...(this.#feature === 'DRADeviceTaints' && this.#some(0.4, () => ({ taints: [taint] }))),
      ...(this.#feature === 'DRAPartitionableDevices' && {
        consumesCounters: [{ counterSet: 'board', counters: { cores } }],
      }),
    };
  }

  #selector(): object {
    const own = `device.attributes["${this.#driver}"]`;
    return cel(
      this.#random.pick([
        `${own}.model != "small"`,
        `${own}.firmware.isGreaterThan(semver("1.3.0"))`,
        `has(${own}.numa) && ${own}.numa == 0`,
        `cel.bind(mine, ${own}, "numa" in mine && mine.numa < 2)`,
        `device.capacity["${this.#driver}"].memory.compareTo(quantity("20Gi")) > 0`,
        `"other.example.com" in device.attributes`,
        `device.attributes["other.example.com"].?fast.orValue(false)`,
        `size(device.attributes["none.example.com"]) == 0`,
        // This one fails for some devices, so the result depends on their order. 1.34 also tries other nodes' partitions.
        ...(this.#isOrdered && this.#feature !== 'DRAPartitionableDevices' ? [`${own}.numa == 1`] : []),
      ]),
    );
  }

  #criteria(): object {
    const random = this.#random;
    const isShared = this.#feature === 'DRAConsumableCapacity';
    const toleration = random.pick([{ operator: 'Exists' }, { operator: 'Equal', value: 'yes', effect: 'NoSchedule' }]);
    return {
      deviceClassName: `${this.#name}-${random.pick(['any', 'any', 'big'])}`,
      ...(!isShared && random.chance(0.15)
        ? { allocationMode: 'All' }
        : { allocationMode: 'ExactCount', count: isShared ? 1 : random.pick([1, 1, 1, 2, 2, 3]) }),
      ...this.#some(0.35, () => ({ selectors: [this.#selector()] })),
      ...(this.#feature === 'DRADeviceTaints' &&
        this.#some(0.4, () => ({ tolerations: [{ key: 'broken', ...toleration }] }))),
      ...this.#some(isShared ? 0.8 : 0, () => ({
        capacity: { requests: { memory: random.pick(['1Gi', '5Gi', '11Gi', '13Gi']) } },
      })),
    };
  }

  #claim(): object {
    const random = this.#random;
    const names: string[] = [];
    const requests = times(random.pick([1, 1, 2, 2, 3]), (i) => {
      const name = `r${i}`;
      names.push(name);
      if (random.chance(0.7))
        return { name, exactly: { ...this.#criteria(), ...this.#some(0.1, () => ({ adminAccess: true })) } };
      names.push(`${name}/s0`);
      return { name, firstAvailable: times(random.integer(1, 3), (j) => ({ name: `s${j}`, ...this.#criteria() })) };
    });
    const scope = () => this.#some(0.5, () => ({ requests: [...new Set(times(2, () => random.pick(names)))] }));
    const attribute = random.pick([`${this.#driver}/numa`, `${this.#driver}/firmware`, 'other.example.com/fast']);
    // 1.34 does not apply distinctAttribute to subrequests.
    const mayBeDistinct = this.#feature === 'DRAConsumableCapacity' && names.length === requests.length;
    const kind = mayBeDistinct && random.chance(0.7) ? 'distinctAttribute' : 'matchAttribute';
    // 1.34 does not give back the counters of a device that fails a constraint. Whether a constraint on all devices is an error
    // depends on their order.
    const mayConstrain =
      this.#feature !== 'DRAPartitionableDevices' && (this.#isOrdered || !JSON.stringify(requests).includes('"All"'));
    const opaque = { driver: this.#driver, parameters: { from: 'claim' } };
    return {
      requests,
      ...this.#some(mayConstrain ? 0.4 : 0, () => ({
        constraints: [{ [kind]: attribute, ...scope() }],
      })),
      ...this.#some(0.3, () => ({ config: [{ opaque, ...scope() }] })),
    };
  }
}

export const allocationCases = (count: number): AllocationCase[] =>
  times(count, (i) => new Generator(i + 1).generate());
