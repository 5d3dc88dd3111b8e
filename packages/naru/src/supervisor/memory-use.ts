/** How much of the memory budget a cluster's objects use, from the API servers' metrics. */
import type { MemoryUse } from '@naru/dashboard';
import { metricsUrlOf } from '../spec/process-spec.ts';
import type { Topology } from '../spec/topology.ts';
import type { HealthProbe } from './health.ts';

const NEARLY_FULL_SHARE = 0.8;
/** An object is refused if it would exceed the budget, so the usage of a full cluster may stay just below it. */
const FULL_SHARE = 0.99;

/** Undefined if the metrics have no budget. */
export function memoryUseOf(metrics: string): MemoryUse | undefined {
  const lines = metrics.matchAll(/^naru_object_quota_(\w+)\{storage="(\w+)"\} (\S+)$/gmu);
  const values = new Map(lines.map(([, name, storage, value]) => [`${storage} ${name}`, Number(value)]));
  const sizeOf = (...storages: readonly string[]): Pick<MemoryUse, 'usedBytes' | 'budgetBytes'> => {
    const sum = (name: string): number =>
      storages.reduce((total, each) => total + (values.get(`${each} ${name}`) ?? 0), 0);
    return { usedBytes: sum('used_bytes'), budgetBytes: sum('bytes') };
  };
  const shareOf = ({ usedBytes, budgetBytes }: ReturnType<typeof sizeOf>): number => usedBytes / budgetBytes;
  const [memory, all] = [sizeOf('memory'), sizeOf('memory', 'disk')];
  if (memory.budgetBytes === 0) return undefined;
  // Large objects fill the disk's allowance first, and then the little that is left in memory.
  const fuller = shareOf(all) > shareOf(memory) ? all : memory;
  const share = shareOf(fuller);
  return { ...fuller, state: share >= FULL_SHARE ? 'full' : share >= NEARLY_FULL_SHARE ? 'nearlyFull' : 'ok' };
}

/** Undefined if the cluster has no budget, or no API server answers. */
export async function readMemoryUse(
  { processes, server }: Topology,
  probe: Pick<HealthProbe, 'fetch'>,
): Promise<MemoryUse | undefined> {
  // The shared port may lead to a server that does not answer.
  const own = processes.flatMap((each) => (each.role === 'apiserver' ? (metricsUrlOf(each)?.href ?? []) : []));
  const answers = (own.length > 0 ? own : [`${server}/metrics`]).map(async (url) => (await probe.fetch(url)).text);
  return memoryUseOf(await Promise.any(answers).catch(() => ''));
}

export function describeMemoryUse({ usedBytes, budgetBytes, state }: MemoryUse): string {
  const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(1);
  const use = `objects use ${mib(usedBytes)} of ${mib(budgetBytes)} MiB (${Math.floor((100 * usedBytes) / budgetBytes)}%)`;
  if (state === 'ok') return `memory budget: ${use}`;
  const problem = state === 'full' ? 'full, and refuses new objects' : 'nearly full';
  return `warning: the cluster is ${problem}: its ${use}. Delete objects, or add memory and restart it.`;
}

/** The warning, if the cluster is full or nearly so. */
export async function memoryWarning(
  topology: Topology,
  probe: Pick<HealthProbe, 'fetch'>,
): Promise<string | undefined> {
  const use = await readMemoryUse(topology, probe);
  return use === undefined || use.state === 'ok' ? undefined : describeMemoryUse(use);
}
