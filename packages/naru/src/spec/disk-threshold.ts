/** The default disk eviction threshold of container nodes. Pure. */
import { flagValue, toArgs, type ProcessSpec } from './process-spec.ts';

/** The store needs its own size free, up to its quota of 2 GiB, and a little more. A small disk cannot spare that much. */
const THRESHOLD_BYTES_MAX = 2100 * 2 ** 20;
const THRESHOLD_SHARE = 0.1;

/**
 * The flags that make a container node evict pods before the store runs out of space, unless its thresholds cover the disk already,
 * or are switched off. Upstream's 10% alone would stop all pods on a laptop that has tens of gigabytes free.
 */
export function diskThresholdArgs(
  { role, args }: Pick<ProcessSpec, 'role' | 'args'>,
  capacityBytes: number,
): readonly string[] {
  const thresholds = args.filter((each) => /^--eviction-hard=./u.test(each));
  if (role !== 'kubelet' || flagValue(args, 'container-runtime-endpoint') === undefined || thresholds.length === 0)
    return [];
  if (thresholds.some((each) => each.includes('nodefs.available<'))) return [];
  const mib = Math.floor(Math.min(THRESHOLD_BYTES_MAX, THRESHOLD_SHARE * capacityBytes) / 2 ** 20);
  const spares = flagValue(args, 'spare-small-pods') ?? 'true';
  return toArgs({ 'eviction-hard': `nodefs.available<${mib}Mi`, 'spare-small-pods': spares });
}
