/** Divides a memory limit between a machine's processes and the cluster's objects. Pure. */
import { flagValue, toArgs, type ProcessSpec, type Role } from './process-spec.ts';

type Process = Pick<ProcessSpec, 'role' | 'args' | 'compact'>;

const MIB = 2 ** 20;
/** The memory that processes need under load in an empty cluster. `test/robustness/memory-limit.test.ts` checks these estimates. */
const SUPERVISOR_MIB = 60;
const COMPACT_MIB = 250;
const OTHER_MIB = 30;
const roleMib: Partial<Record<Role, number>> = { kv: 80, apiserver: 120, 'controller-manager': 60 };
/** Memory for each byte of a copy of the objects. The rest is history and uncollected garbage. */
const BYTES_PER_BYTE = 2;
/** The budget of a cluster that does not fit. It may still run, for example with swap. */
const BUDGET_BYTES_MIN = 8 * MIB;
/** If the budget is below this, the API servers keep large Secrets and ConfigMaps on disk, which makes up the difference. */
const CAPACITY_BYTES_MIN = 320 * MIB;
/** The share of the budget that a store member caches of its log, and the member's default. */
const LOG_CACHE_SHARE = 1 / 8;
const LOG_CACHE_BYTES_MAX = 4 * MIB;

function baseBytes(processes: readonly Process[]): number {
  const separate = processes.filter(({ compact }) => compact !== true);
  const shared = SUPERVISOR_MIB + (separate.length < processes.length ? COMPACT_MIB : 0);
  return MIB * separate.reduce((sum, { role }) => sum + (roleMib[role] ?? OTHER_MIB), shared);
}

/** Each API server has a copy of the objects, and their clients together have another. So has each member, if the objects are small. */
function bytesPerObjectByte(processes: readonly Process[]): number {
  return BYTES_PER_BYTE * (1 + processes.filter(({ role }) => role === 'kv' || role === 'apiserver').length);
}

/** The size of the objects that these processes can hold within a limit. Infinity if the user has set the store's quota. */
export function memoryBudgetBytes(processes: readonly Process[], limitBytes: number): number {
  if (processes.some(({ args }) => Number(flagValue(args, 'quota-backend-bytes')) > 0)) return Infinity;
  return Math.max(BUDGET_BYTES_MIN, Math.floor((limitBytes - baseBytes(processes)) / bytesPerObjectByte(processes)));
}

/** The flags that keep a process within the budget, unless it has them already. `diskDir` is a directory for temporary files. */
export function budgetArgs({ role, args }: Process, budgetBytes: number, diskDir?: string): readonly string[] {
  const unlessSet = (name: string, value: number | string): readonly string[] =>
    flagValue(args, name) === undefined ? toArgs({ [name]: String(value) }) : [];
  if (role === 'apiserver' && budgetBytes < Infinity) {
    const budget = unlessSet('object-quota-bytes', budgetBytes);
    const diskBytes = CAPACITY_BYTES_MIN - budgetBytes;
    if (diskDir === undefined || diskBytes <= 0 || flagValue(args, 'large-object-dir') === '') return budget;
    return [...budget, ...unlessSet('large-object-dir', diskDir), ...unlessSet('large-object-quota-bytes', diskBytes)];
  }
  const logBytes = Math.floor(budgetBytes * LOG_CACHE_SHARE);
  return role === 'kv' && logBytes < LOG_CACHE_BYTES_MAX ? unlessSet('log-cache-bytes', logBytes) : [];
}

/** The advice for a host with too little memory. */
export function memoryAdvice(processes: readonly { readonly role: string; readonly compact?: true }[]): string {
  return processes.some(({ role, compact }) => role === 'apiserver' && compact !== true)
    ? 'Add memory, or create the cluster with --compact, which runs its components in one process.'
    : 'Add memory, or run fewer pods.';
}

/** A warning if the processes do not fit in the limit. */
export function describeMemoryShortage(processes: readonly Process[], limitBytes: number): string | undefined {
  const needed = baseBytes(processes) + BUDGET_BYTES_MIN * bytesPerObjectByte(processes);
  if (needed <= limitBytes) return undefined;
  return `warning: this cluster needs about ${needed / MIB} MiB of memory under load, but its machine or cgroup has ${Math.floor(limitBytes / MIB)} MiB. ${memoryAdvice(processes)}`;
}
