import {
  fieldInvalid,
  isHeadless,
  newInternalError,
  newInvalid,
  type Service,
  type StatusError,
  type UnstructuredObject,
} from '@naru/api';
import type { HookContext, StorageHooks, Transition } from '../storage-hooks.ts';
import { needsClusterIp, needsHealthCheckNodePort, needsNodePort } from '../strategies/core/service-fields.ts';
import { ipToNumber, numberToIp, type IpRange } from './ip-range.ts';
import type { NumberAllocator, Owner } from './number-allocator.ts';
import type { PortRange } from './service-allocators.ts';

type ServiceSpec = NonNullable<Service['spec']>;

interface ServiceHooksOptions {
  readonly addresses: NumberAllocator;
  readonly ports: NumberAllocator;
  readonly ipRanges: () => readonly IpRange[];
  readonly portRange: PortRange;
}

const serviceKind = { group: '', kind: 'Service' };
const specOf = (object: UnstructuredObject): ServiceSpec => (object as unknown as Service).spec ?? {};

/** A Service's ClusterIPs. Headless and ExternalName Services have none. */
export function addressesOf(spec: ServiceSpec): string[] {
  if (!needsClusterIp(spec)) return [];
  return (spec.clusterIPs ?? []).filter((each) => each !== 'None' && each !== '');
}

/** A Service's distinct node ports, including the health check port. Two protocols can share one node port. */
export function nodePortsOf(spec: ServiceSpec): number[] {
  const ports = (spec.ports ?? []).map(({ nodePort }) => nodePort ?? 0);
  if ((spec.healthCheckNodePort ?? 0) !== 0) ports.push(spec.healthCheckNodePort ?? 0);
  return [...new Set(ports.filter((each) => each !== 0))];
}

/** Allocates ClusterIPs and node ports before a Service is written, and releases unused ones after an update or delete. */
export class ServiceHooks implements StorageHooks {
  readonly #options: ServiceHooksOptions;

  constructor(options: ServiceHooksOptions) {
    this.#options = options;
  }

  async beforeCreate(object: UnstructuredObject, context: HookContext): Promise<Transition> {
    return await this.#allocate(object, undefined, context);
  }

  async beforeUpdate(object: UnstructuredObject, old: UnstructuredObject, context: HookContext): Promise<Transition> {
    return await this.#allocate(object, specOf(old), context);
  }

  async afterDelete(object: UnstructuredObject): Promise<void> {
    const spec = specOf(object);
    await new Allocation(this.#options, ownerOf(object), { dryRun: false }).release(
      addressesOf(spec),
      nodePortsOf(spec),
    );
  }

  async #allocate(object: UnstructuredObject, old: ServiceSpec | undefined, context: HookContext): Promise<Transition> {
    const spec = specOf(object);
    const allocation = new Allocation(this.#options, ownerOf(object), context);
    try {
      await allocation.allocateAddresses(spec, old);
      await allocation.allocatePorts(spec, old);
    } catch (error) {
      await allocation.rollback();
      throw error;
    }
    const goneAddresses = old === undefined ? [] : without(addressesOf(old), addressesOf(spec));
    const gonePorts = old === undefined ? [] : without(nodePortsOf(old), nodePortsOf(spec));
    return {
      commit: async () => allocation.release(goneAddresses, gonePorts),
      rollback: async () => allocation.rollback(),
    };
  }
}

function ownerOf({ metadata }: UnstructuredObject): Owner {
  return { namespace: metadata.namespace ?? '', name: metadata.name ?? '' };
}

function without<T>(list: readonly T[], others: readonly T[]): T[] {
  return list.filter((each) => !others.includes(each));
}

/** Tracks the allocations of one write, so that they can be rolled back. */
class Allocation {
  readonly #options: ServiceHooksOptions;
  readonly #owner: Owner;
  readonly #context: HookContext;
  readonly #addresses: string[] = [];
  readonly #ports: number[] = [];

  constructor(options: ServiceHooksOptions, owner: Owner, context: HookContext) {
    this.#options = options;
    this.#owner = owner;
    this.#context = context;
  }

  async allocateAddresses(spec: ServiceSpec, old: ServiceSpec | undefined): Promise<void> {
    if (!needsClusterIp(spec) || isHeadless(spec)) return;
    const kept = old === undefined ? [] : addressesOf(old);
    const wanted = addressesOf(spec);
    if (wanted.length === 0) {
      const number = await this.#options.addresses.allocateNext(this.#owner, this.#context);
      if (number === undefined) throw newInternalError('failed to allocate a serviceIP: range is full');
      const address = numberToIp(number);
      this.#addresses.push(address);
      spec.clusterIP = address;
      spec.clusterIPs = [address];
      return;
    }
    for (const address of wanted) if (!kept.includes(address)) await this.#allocateAddress(address, wanted);
  }

  async #allocateAddress(address: string, wanted: readonly string[]): Promise<void> {
    const { ipRanges, addresses } = this.#options;
    const refuse = (why: string): StatusError =>
      newInvalid(serviceKind, this.#owner.name, [
        fieldInvalid('spec.clusterIPs', wanted, `failed to allocate IP ${address}: ${why}`),
      ]);
    const number = ipToNumber(address);
    if (number === undefined || !addresses.contains(number)) {
      const ranges = ipRanges().map(({ cidr }) => cidr);
      throw refuse(
        `the provided IP (${address}) is not in the valid range. The range of valid IPs is ${ranges.join(', ')}`,
      );
    }
    if (!(await addresses.allocate(number, this.#owner, this.#context)))
      throw refuse('provided IP is already allocated');
    this.#addresses.push(address);
  }

  async allocatePorts(spec: ServiceSpec, old: ServiceSpec | undefined): Promise<void> {
    const allocated = new Set(old === undefined ? [] : nodePortsOf(old));
    for (const [i, port] of (spec.ports ?? []).entries()) {
      const nodePort = port.nodePort ?? 0;
      if (nodePort === 0 || allocated.has(nodePort)) continue;
      await this.#allocatePort(nodePort, allocated, (why) =>
        newInvalid(serviceKind, this.#owner.name, [fieldInvalid(`spec.ports[${i}].nodePort`, nodePort, why)]),
      );
    }
    const hasHealthCheck = needsHealthCheckNodePort(spec);
    const requested = spec.healthCheckNodePort ?? 0;
    // Allocate explicitly requested ports first, so that dynamic allocation cannot pick one of them.
    if (hasHealthCheck && requested !== 0 && requested !== old?.healthCheckNodePort)
      await this.#allocatePort(requested, allocated, (why) =>
        newInternalError(`failed to allocate requested HealthCheck NodePort ${requested}: ${why}`),
      );
    if (needsNodePort(spec)) await this.#assignPorts(spec, allocated);
    if (hasHealthCheck && requested === 0) spec.healthCheckNodePort = await this.#allocateNextPort(allocated);
  }

  async #allocatePort(port: number, allocated: Set<number>, refuse: (why: string) => StatusError): Promise<void> {
    const { ports, portRange } = this.#options;
    // As upstream, a dry run checks only that the port is free.
    if (!ports.contains(port) && !this.#context.dryRun)
      throw refuse(
        `provided port is not in the valid range. The range of valid ports is ${portRange.first}-${portRange.first + portRange.size - 1}`,
      );
    if (!(await ports.allocate(port, this.#owner, this.#context))) throw refuse('provided port is already allocated');
    allocated.add(port);
    this.#ports.push(port);
  }

  async #allocateNextPort(allocated: Set<number>): Promise<number> {
    const port = await this.#options.ports.allocateNext(this.#owner, {
      dryRun: this.#context.dryRun,
      except: allocated,
    });
    if (port === undefined) throw newInternalError('failed to allocate a nodePort: range is full');
    allocated.add(port);
    this.#ports.push(port);
    return port;
  }

  async #assignPorts(spec: ServiceSpec, allocated: Set<number>): Promise<void> {
    for (const port of spec.ports ?? []) {
      if ((port.nodePort ?? 0) !== 0) continue;
      // A port number that TCP and UDP both serve gets one node port for both.
      const twin = (spec.ports ?? []).find(
        (each) => each.port === port.port && each.protocol !== port.protocol && (each.nodePort ?? 0) !== 0,
      )?.nodePort;
      port.nodePort = twin ?? (await this.#allocateNextPort(allocated));
    }
  }

  async rollback(): Promise<void> {
    await this.release(this.#addresses.splice(0), this.#ports.splice(0));
  }

  async release(addresses: readonly string[], ports: readonly number[]): Promise<void> {
    if (this.#context.dryRun) return;
    for (const address of addresses) {
      const number = ipToNumber(address);
      if (number !== undefined) await this.#options.addresses.release(number, this.#owner);
    }
    for (const port of ports) await this.#options.ports.release(port, this.#owner);
  }
}
