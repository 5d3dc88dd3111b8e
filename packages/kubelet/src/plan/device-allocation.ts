/** Selects the devices for a container, by upstream's rules (kubelet/cm/devicemanager). */
import { parseQuantity, type Container } from '@naru/api';

export type DeviceIds = readonly string[];

export interface DeviceRequest {
  readonly resource: string;
  readonly required: number;
  /** Devices already allocated to this container. */
  readonly allocated: DeviceIds;
  /** Devices of the pod's init containers that later containers can reuse. */
  readonly reusable: DeviceIds;
  readonly healthy: DeviceIds;
  /** Devices allocated to any container. */
  readonly inUse: ReadonlySet<string>;
}

/** A container's device counts by resource. They are read from its limits, since extended resources cannot be overcommitted. */
export function requestedDevices(
  { resources }: Container,
  isOffered: (resource: string) => boolean,
): readonly (readonly [resource: string, required: number])[] {
  return Object.entries(resources?.limits ?? {}).flatMap(([resource, amount]) => {
    const required = isOffered(resource) ? parseQuantity(amount).value() : 0;
    return required === 0 ? [] : [[resource, required] as const];
  });
}

interface DeviceCandidates {
  /** Reused devices, which are allocated regardless of the plugin's preference. */
  readonly taken: DeviceIds;
  /** Free devices, from which `missing` more must be chosen. */
  readonly available: DeviceIds;
  readonly missing: number;
}

/**
 * The devices that a container can be allocated; undefined if it already has its devices.
 * @throws Error with upstream's message if there are too few healthy devices, or the request has changed
 */
export function deviceCandidates({
  resource,
  required,
  allocated,
  reusable,
  healthy,
  inUse,
}: DeviceRequest): DeviceCandidates | undefined {
  if (allocated.length > 0 && allocated.length !== required)
    throw new Error(`changed request for resource "${resource}" from ${allocated.length} to ${required}`);
  if (healthy.length === 0)
    throw new Error(`no healthy devices present; cannot allocate unhealthy devices ${resource}`);
  if (allocated.some((each) => !healthy.includes(each)))
    throw new Error(
      `previously allocated devices are no longer healthy; cannot allocate unhealthy devices ${resource}`,
    );
  if (allocated.length > 0) return undefined;
  const taken = reusable.slice(0, required);
  const available = healthy.filter((each) => !inUse.has(each));
  const missing = required - taken.length;
  if (available.length < missing)
    throw new Error(
      `requested number of devices unavailable for ${resource}. Requested: ${missing}, Available: ${available.length}`,
    );
  return { taken, available, missing };
}

/** Chooses the devices to allocate: reused ones first, then the plugin's preferred ones, then any free ones. */
export function chooseDevices({ taken, available, missing }: DeviceCandidates, preferred: DeviceIds): DeviceIds {
  const liked = preferred.filter((each) => available.includes(each));
  return [...taken, ...new Set([...liked, ...available])].slice(0, taken.length + missing);
}
