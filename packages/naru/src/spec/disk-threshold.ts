/** The default disk eviction thresholds of container nodes. Pure. */
import { flagValue, toArgs, type ProcessSpec } from './process-spec.ts';

/** The store needs its own size free, up to its quota of 2 GiB, and a little more. A small disk cannot spare that much. */
const THRESHOLD_BYTES_MAX = 2100 * 2 ** 20;
const THRESHOLD_SHARE = 0.1;

/**
 * The flags that make a container node evict pods before the store runs out of space or inodes. A threshold that the user has set
 * stays, and none is added if eviction is switched off. Upstream's 10% of the space alone would stop all pods on a laptop that has tens of gigabytes free.
 */
export function diskThresholdArgs(
  { role, args }: Pick<ProcessSpec, 'role' | 'args'>,
  capacityBytes: number,
): readonly string[] {
  const thresholds = args.filter((each) => /^--eviction-hard=./u.test(each));
  if (role !== 'kubelet' || flagValue(args, 'container-runtime-endpoint') === undefined || thresholds.length === 0)
    return [];
  const lacks = (signal: string): boolean => !thresholds.some((each) => each.includes(`${signal}<`));
  const inodes = lacks('nodefs.inodesFree') ? toArgs({ 'eviction-hard': 'nodefs.inodesFree<5%' }) : [];
  if (!lacks('nodefs.available')) return inodes;
  const mib = Math.floor(Math.min(THRESHOLD_BYTES_MAX, THRESHOLD_SHARE * capacityBytes) / 2 ** 20);
  const spares = flagValue(args, 'spare-small-pods') ?? 'true';
  return [...toArgs({ 'eviction-hard': `nodefs.available<${mib}Mi`, 'spare-small-pods': spares }), ...inodes];
}
