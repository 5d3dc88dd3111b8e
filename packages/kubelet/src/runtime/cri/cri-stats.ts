/** Converts CRI's statistics. A runtime omits what it does not measure, and such fields decode as null. */
import type { ContainerStats, Int64Value, SandboxStats } from '../../runtime-service.ts';

type Values<K extends string> = Readonly<Partial<Record<K, Int64Value | null>>>;

export interface ContainerStatsMessage {
  readonly attributes: { readonly id: string };
  readonly cpu?: ({ readonly timestamp: number } & Values<'usageCoreNanoSeconds'>) | null;
  readonly memory?: Values<
    'workingSetBytes' | 'availableBytes' | 'usageBytes' | 'rssBytes' | 'pageFaults' | 'majorPageFaults'
  > | null;
  readonly swap?: Values<'swapAvailableBytes' | 'swapUsageBytes'> | null;
  readonly writableLayer?: Values<'usedBytes' | 'inodesUsed'> | null;
}

type InterfaceMessage = { readonly name: string } & Values<'rxBytes' | 'rxErrors' | 'txBytes' | 'txErrors'>;

export interface SandboxStatsMessage {
  readonly linux?: {
    readonly network?: {
      readonly defaultInterface?: InterfaceMessage | null;
      readonly interfaces: readonly InterfaceMessage[];
    } | null;
    readonly process?: Values<'processCount'> | null;
  } | null;
}

/** Undefined for a container that has exited, which has no CPU or memory statistics. */
export function containerStatsOf(message: ContainerStatsMessage): ContainerStats | undefined {
  const { attributes, cpu, memory, swap, writableLayer } = message;
  const [cpuNanoseconds, workingSetBytes] = [cpu?.usageCoreNanoSeconds?.value, memory?.workingSetBytes?.value];
  if (cpuNanoseconds === undefined || workingSetBytes === undefined) return undefined;
  return {
    id: attributes.id,
    timestamp: Math.floor((cpu?.timestamp ?? 0) / 1e6),
    cpuNanoseconds,
    workingSetBytes,
    memory: {
      // containerd reports 0 for a container without a limit.
      availableBytes: memory?.availableBytes?.value || undefined,
      usageBytes: memory?.usageBytes?.value,
      rssBytes: memory?.rssBytes?.value,
      pageFaults: memory?.pageFaults?.value,
      majorPageFaults: memory?.majorPageFaults?.value,
    },
    swapUsageBytes: swap?.swapUsageBytes?.value,
    writableLayerBytes: writableLayer?.usedBytes?.value,
    writableLayerInodes: writableLayer?.inodesUsed?.value,
  };
}

export function sandboxStatsOf({ linux }: SandboxStatsMessage): SandboxStats {
  const { defaultInterface, interfaces: others = [] } = linux?.network ?? {};
  // Some runtimes repeat the default interface among the others.
  const all = new Map([defaultInterface ?? [], others].flat().map((each) => [each.name, each]));
  return {
    interfaces: Array.from(all.values(), ({ name, rxBytes, rxErrors, txBytes, txErrors }) => ({
      name,
      rxBytes: rxBytes?.value ?? 0,
      rxErrors: rxErrors?.value ?? 0,
      txBytes: txBytes?.value ?? 0,
      txErrors: txErrors?.value ?? 0,
    })),
    processCount: linux?.process?.processCount?.value,
  };
}
