import { namespaceOf, parseIp, services, type Service, type Stored } from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { objectKey, resourcePrefix } from '../../storage/keys.ts';
import { readObject } from '../../storage/object-codec.ts';
import { scanRange } from '../../storage/range-scan.ts';
import { WriteGate } from '../../storage/write-gate.ts';
import type { AllocationStore } from './allocation-store.ts';
import { addressesOf, nodePortsOf, type ServiceAllocators } from './service-hooks.ts';
import { hasPort, isAllocatable } from './service-ranges.ts';

interface AllocationRepairOptions extends ServiceAllocators {
  readonly store: AllocationStore;
  readonly etcdPrefix: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

const REPAIR_INTERVAL_MS = 180_000;

/**
 * Repairs the effects of a crash between an allocation and the write of its Service. Allocations that no Service uses are
 * released after two consecutive passes have seen them. Addresses and ports that are in use but unallocated are allocated.
 */
export class AllocationRepair {
  readonly #options: AllocationRepairOptions;
  /** Allocations that appeared leaked in the previous pass: key -> modRevision. */
  #suspects = new Map<string, number>();

  constructor(options: AllocationRepairOptions) {
    this.#options = options;
  }

  /** Runs a repair pass periodically until the signal aborts. */
  async run(signal: AbortSignal, writes = new WriteGate()): Promise<void> {
    const { clock, logger } = this.#options;
    while (!signal.aborted) {
      try {
        await writes.reconcile(async () => await this.repair());
      } catch (error) {
        logger.warn({ err: error }, 'failed to repair service allocations');
      }
      try {
        await clock.sleep(REPAIR_INTERVAL_MS, { signal });
      } catch {
        return;
      }
    }
  }

  /** Runs one repair pass. */
  async repair(): Promise<void> {
    const { addresses, ports, store, logger } = this.#options;
    const servicePrefix = resourcePrefix(services, this.#options.etcdPrefix);
    // List allocations before Services, so that an allocation newer than the Service list is not mistaken for a leak.
    const allocations = [...(await addresses.list()), ...(await ports.list())];
    const used = new Set<string>();
    const unreadable = new Set<string>();
    for await (const { items } of scanRange(store, servicePrefix))
      for (const item of items) {
        let service: Stored<Service>;
        try {
          service = readObject(item.key, item);
        } catch {
          // The watch cache reports the unreadable Service. Its allocations may still be in use.
          unreadable.add(item.key);
          continue;
        }
        await this.#claim(service, used);
      }
    const suspects = new Map<string, number>();
    for (const { key, number, modRevision, owner } of allocations) {
      if (owner === undefined || used.has(`${owner.namespace}/${owner.name}/${number}`)) continue;
      if (unreadable.has(objectKey(servicePrefix, owner.namespace, owner.name))) continue;
      if (this.#suspects.get(key) !== modRevision) suspects.set(key, modRevision);
      else if ((await store.delete(key, modRevision)).succeeded)
        logger.info({ key, namespace: owner.namespace, name: owner.name }, 'released a leaked service allocation');
    }
    this.#suspects = suspects;
  }

  /** Allocates the Service's addresses and node ports if they are free, and adds them to `used`. */
  async #claim(service: Stored<Service>, used: Set<string>): Promise<void> {
    const { metadata, spec = {} } = service;
    const { addresses, ports, cidrs, portRange } = this.#options;
    const owner = { namespace: namespaceOf(service), name: metadata.name };
    for (const address of addressesOf(spec)) {
      used.add(`${owner.namespace}/${owner.name}/${address}`);
      const ip = parseIp(address);
      if (ip !== undefined && isAllocatable(cidrs(), ip)) await addresses.allocate(address, owner, { dryRun: false });
    }
    for (const port of nodePortsOf(spec)) {
      used.add(`${owner.namespace}/${owner.name}/${port}`);
      if (hasPort(portRange, port)) await ports.allocate(String(port), owner, { dryRun: false });
    }
  }
}
