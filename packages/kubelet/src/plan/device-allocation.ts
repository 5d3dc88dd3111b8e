/** Which devices a container gets, by upstream's rules (kubelet/cm/devicemanager). */
import { parseQuantity, type Container } from '@naru/api';

/** Devices of a resource by their ids. */
export type DeviceIds = readonly string[];

export interface DeviceRequest {
  readonly resource: string;
  readonly required: number;
  /** Those that the container has. */
  readonly allocated: DeviceIds;
  /** Those of init containers of the pod that have ended. */
  readonly reusable: DeviceIds;
  readonly healthy: DeviceIds;
  /** Those that any container has. */
  readonly inUse: ReadonlySet<string>;
}

/** How many devices a container asks for, by resource. What is extended cannot be overcommitted, so the limits say it. */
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
  /** Taken whatever a plugin prefers. */
  readonly taken: DeviceIds;
  /** From which the rest is taken, and how many. */
  readonly available: DeviceIds;
  readonly missing: number;
}

/** What a container may get; undefined: it has it. @throws Error in upstream's words when there is not enough */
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

/** The devices of a choice, those that the plugin prefers first. */
export function chooseDevices({ taken, available, missing }: DeviceCandidates, preferred: DeviceIds): DeviceIds {
  const liked = preferred.filter((each) => available.includes(each));
  return [...taken, ...new Set([...liked, ...available])].slice(0, taken.length + missing);
}
