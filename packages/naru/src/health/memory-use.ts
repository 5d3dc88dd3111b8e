/** How much of the memory budget a cluster's objects use. */
import { MEMORY_BUDGET_PATH, type BudgetUsage } from '@naru/component';
import type { MemoryUse } from '@naru/dashboard';
import type { ControlPlane } from '../machine/machine.ts';
import { metricsUrlOf } from '../spec/process-spec.ts';
import type { HealthProbe } from './health-probe.ts';

const NEARLY_FULL_SHARE = 0.8;
/** An object is refused if it would exceed the budget, so the usage of a full cluster may stay just below it. */
const FULL_SHARE = 0.99;

export function memoryUseOf({ memory, disk }: BudgetUsage): MemoryUse {
  const inMemory = { usedBytes: memory.usedBytes, budgetBytes: memory.bytesMax };
  const all = { usedBytes: memory.usedBytes + disk.usedBytes, budgetBytes: memory.bytesMax + disk.bytesMax };
  const shareOf = ({ usedBytes, budgetBytes }: typeof all): number => usedBytes / budgetBytes;
  // Large objects fill the disk's allowance first, and then the little that is left in memory.
  const fuller = shareOf(all) > shareOf(inMemory) ? all : inMemory;
  const share = shareOf(fuller);
  return { ...fuller, state: share >= FULL_SHARE ? 'full' : share >= NEARLY_FULL_SHARE ? 'nearlyFull' : 'ok' };
}

/** Undefined if the cluster has no budget, or no API server answers. */
export async function readMemoryUse(
  { processes, server }: Pick<ControlPlane, 'processes' | 'server'>,
  probe: Pick<HealthProbe, 'fetch'>,
): Promise<MemoryUse | undefined> {
  // The shared port may lead to a server that does not answer.
  const own = processes.flatMap((each) => (each.role === 'apiserver' ? (metricsUrlOf(each)?.origin ?? []) : []));
  const answers = (own.length > 0 ? own : [server]).map(async (origin) => {
    const { statusCode, text } = await probe.fetch(origin + MEMORY_BUDGET_PATH);
    if (statusCode !== 200) throw new Error(text);
    return memoryUseOf(JSON.parse(text) as BudgetUsage);
  });
  return await Promise.any(answers).catch(() => undefined);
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
  controlPlane: ControlPlane,
  probe: Pick<HealthProbe, 'fetch'>,
): Promise<string | undefined> {
  const use = await readMemoryUse(controlPlane, probe);
  return use === undefined || use.state === 'ok' ? undefined : describeMemoryUse(use);
}
