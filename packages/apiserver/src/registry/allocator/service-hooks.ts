import {
  familyOf,
  fieldInvalid,
  formatCidr,
  formatIp,
  isHeadless,
  newInternalError,
  newInvalid,
  parseIp,
  type Cidr,
  type IpFamilyName,
  type Service,
  type StatusError,
  type UnstructuredObject,
} from '@naru/api';
import type { HookContext, StorageHooks, Transition } from '../storage-hooks.ts';
import { needsClusterIp, needsHealthCheckNodePort, needsNodePort } from '../strategies/core/service-fields.ts';
import { initIpFamilies } from '../strategies/core/service-families.ts';
import type { NumberAllocator, Owner } from './number-allocator.ts';
import { addressesIn, hasPort, isAllocatable, portsIn, type PortRange } from './service-ranges.ts';

type ServiceSpec = NonNullable<Service['spec']>;

export interface ServiceAllocators {
  readonly addresses: NumberAllocator;
  readonly ports: NumberAllocator;
  /** The current ranges of cluster IPs. */
  readonly cidrs: () => readonly Cidr[];
  readonly portRange: PortRange;
}

interface ServiceHooksOptions extends ServiceAllocators {
  /** The cluster's IP families, the primary one first. */
  readonly families: readonly IpFamilyName[];
  readonly preferredPorts: PortRange | undefined;
}

const serviceKind = { group: '', kind: 'Service' };
const specOf = (object: UnstructuredObject): ServiceSpec => (object as unknown as Service).spec ?? {};

/** A Service's ClusterIPs in canonical form. Headless and ExternalName Services have none. */
export function addressesOf(spec: ServiceSpec): string[] {
  if (!needsClusterIp(spec)) return [];
  return (spec.clusterIPs ?? []).flatMap((each) => parseIp(each) ?? []).map(formatIp);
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

  prepare(object: UnstructuredObject, old: UnstructuredObject | undefined): void {
    const errors = initIpFamilies(specOf(object), old && specOf(old), this.#options.families);
    if (errors.length > 0) throw newInvalid(serviceKind, object.metadata.name ?? '', errors);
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
  const excluded = new Set(others);
  return list.filter((each) => !excluded.has(each));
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
    for (const address of without(addressesOf(spec), kept)) await this.#allocateAddress(address, spec.clusterIPs);
    const addresses = [...(spec.clusterIPs ?? [])];
    for (const family of (spec.ipFamilies ?? []).slice(addresses.length))
      addresses.push(await this.#allocateNextAddress(family));
    spec.clusterIP = addresses[0] ?? '';
    spec.clusterIPs = addresses;
  }

  #cidrsOf(family: string): readonly Cidr[] {
    return this.#options.cidrs().filter((cidr) => `IPv${cidr.family}` === family);
  }

  async #allocateNextAddress(family: string): Promise<string> {
    const choice = { ranges: this.#cidrsOf(family).map(addressesIn), dryRun: this.#context.dryRun };
    const address = await this.#options.addresses.allocateNext(this.#owner, choice);
    if (address === undefined) throw newInternalError('failed to allocate a serviceIP: range is full');
    this.#addresses.push(address);
    return address;
  }

  async #allocateAddress(address: string, wanted: readonly string[] | undefined): Promise<void> {
    const refuse = (why: string): StatusError =>
      newInvalid(serviceKind, this.#owner.name, [
        fieldInvalid('spec.clusterIPs', wanted, `failed to allocate IP ${address}: ${why}`),
      ]);
    const [ip, cidrs] = [parseIp(address), this.#cidrsOf(familyOf(address))];
    if (ip === undefined || !isAllocatable(cidrs, ip))
      throw refuse(
        `the provided IP (${address}) is not in the valid range. The range of valid IPs is ${cidrs.map(formatCidr).join(', ')}`,
      );
    if (!(await this.#options.addresses.allocate(address, this.#owner, this.#context)))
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
    if (!hasPort(portRange, port) && !this.#context.dryRun)
      throw refuse(
        `provided port is not in the valid range. The range of valid ports is ${portRange.first}-${portRange.last}`,
      );
    if (!(await ports.allocate(String(port), this.#owner, this.#context)))
      throw refuse('provided port is already allocated');
    allocated.add(port);
    this.#ports.push(port);
  }

  async #allocateNextPort(allocated: Set<number>): Promise<number> {
    const { ports, portRange, preferredPorts } = this.#options;
    const text = await ports.allocateNext(this.#owner, {
      ranges: [portsIn(portRange)],
      preferred: preferredPorts && portsIn(preferredPorts),
      except: { has: (number) => allocated.has(Number(number)) },
      dryRun: this.#context.dryRun,
    });
    if (text === undefined) throw newInternalError('failed to allocate a nodePort: range is full');
    const port = Number(text);
    allocated.add(port);
    this.#ports.push(port);
    return port;
  }

  async #assignPorts(spec: ServiceSpec, allocated: Set<number>): Promise<void> {
    const byNumber = Map.groupBy(spec.ports ?? [], ({ port }) => port);
    for (const port of spec.ports ?? []) {
      if ((port.nodePort ?? 0) !== 0) continue;
      // A port number that TCP and UDP both serve gets one node port for both.
      const twin = byNumber
        .get(port.port)
        ?.find((each) => each.protocol !== port.protocol && (each.nodePort ?? 0) !== 0)?.nodePort;
      port.nodePort = twin ?? (await this.#allocateNextPort(allocated));
    }
  }

  async rollback(): Promise<void> {
    await this.release(this.#addresses.splice(0), this.#ports.splice(0));
  }

  async release(addresses: readonly string[], ports: readonly number[]): Promise<void> {
    if (this.#context.dryRun) return;
    for (const address of addresses) await this.#options.addresses.release(address, this.#owner);
    for (const port of ports) await this.#options.ports.release(String(port), this.#owner);
  }
}
