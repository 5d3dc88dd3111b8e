/** The kubelet's flags for cgroups and reserved resources. */
import { cpus, totalmem } from 'node:os';
import { formatAmounts, parseQuantity, tryParseQuantity, type Quantity } from '@naru/api';
import { invalidArgument, UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { readOrEmpty } from '@naru/node';
import { reservableResources, type Reserved } from './plan/node-allocatable.ts';
import { cgroupDrivers, type CgroupDriver, type CgroupPolicy } from './pod/pod-cgroups.ts';

/** The kernel's PID_MAX_LIMIT, above which it rejects pids.max. */
const PIDS_MAX = 4_194_304;

export const cgroupFlags = {
  'cgroup-driver': {
    type: 'string',
    values: cgroupDrivers,
    description:
      "Cgroup driver for a CRI runtime that does not report its own; default: containerd's SystemdCgroup setting, or cgroupfs. none uses no cgroups: limits are not enforced, and pods report no usage.",
  },
  'cgroups-per-qos': {
    type: 'boolean',
    default: true,
    description: 'Create cgroups for QoS classes and pods. If false, only containers have cgroups and limits.',
  },
  'system-reserved': {
    type: 'list',
    description: 'Resources reserved for the operating system, as cpu=…,memory=…,ephemeral-storage=…,pid=….',
  },
  'kube-reserved': {
    type: 'list',
    description: 'Resources reserved for Kubernetes components, in the format of --system-reserved.',
  },
  'enforce-node-allocatable': {
    type: 'list',
    description:
      'pods limits all pods together to the capacity that is not reserved; none or empty does not. Default: pods, if pods have cgroups.',
  },
  'pod-max-pids': {
    type: 'integer',
    default: -1,
    min: -1,
    max: PIDS_MAX,
    description: 'Maximum number of processes and threads in a pod, with a CRI runtime; -1 or 0 for no limit.',
  },
  'single-process-oom-kill': {
    type: 'boolean',
    default: false,
    description: 'With cgroup v2, let an OOM kill end one process instead of the whole container, as with cgroup v1.',
  },
  'fail-swap-on': {
    type: 'boolean',
    default: false,
    description: 'Refuse to start if the host has swap enabled.',
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof cgroupFlags>;

function parseReserved(values: Values): Reserved {
  const total = new Map<string, Quantity>();
  for (const flag of ['system-reserved', 'kube-reserved'] as const) {
    const entries = (values[flag] ?? []).filter(Boolean).map((each) => {
      const [, name = '', text = ''] = /^\s*([^=\s]+)\s*=\s*(\S+)\s*$/u.exec(each) ?? [];
      const amount = tryParseQuantity(text);
      if (!(reservableResources as readonly string[]).includes(name) || amount === undefined)
        throw invalidArgument(
          flag,
          each,
          `must be resource=quantity, where resource is one of ${reservableResources.join(', ')}`,
        );
      if (amount.sign < 0) throw invalidArgument(flag, each, 'must not be negative');
      return [name, amount] as const;
    });
    // Within one flag, the last value of a resource applies.
    for (const [name, amount] of new Map(entries)) total.set(name, total.get(name)?.add(amount) ?? amount);
  }
  return formatAmounts(total);
}

function enforcesAllocatable(values: Values, { hasPodCgroups }: { readonly hasPodCgroups: boolean }): boolean {
  const levels = values['enforce-node-allocatable']?.filter(Boolean);
  if (levels === undefined) return hasPodCgroups;
  const unsupported = levels.find((each) => each !== 'pods' && each !== 'none');
  if (unsupported !== undefined) throw invalidArgument('enforce-node-allocatable', unsupported, 'must be pods or none');
  if (levels.includes('none') && levels.length > 1)
    throw invalidArgument('enforce-node-allocatable', levels.join(), 'none cannot be combined with other values');
  return levels.includes('pods');
}

/** Validates the flags, and converts them. @throws UsageError */
export function cgroupOptions(values: Values): { readonly reserved: Reserved; readonly cgroups: CgroupPolicy } {
  const driver = values['cgroup-driver'] as CgroupDriver | undefined;
  const { 'cgroups-per-qos': perQos, 'pod-max-pids': podPidsMax } = values;
  const hasPodCgroups = perQos && driver !== 'none';
  const enforces = enforcesAllocatable(values, { hasPodCgroups });
  if (!hasPodCgroups && (enforces || podPidsMax > 0))
    throw new UsageError(
      `${enforces ? '--enforce-node-allocatable=pods' : '--pod-max-pids'} needs pod cgroups, which ${perQos ? '--cgroup-driver=none' : '--cgroups-per-qos=false'} disables`,
    );
  const reserved = parseReserved(values);
  const singleProcessOOMKill = values['single-process-oom-kill'];
  return {
    reserved,
    cgroups: { driver, perQos, enforcedReserved: enforces ? reserved : {}, podPidsMax, singleProcessOOMKill },
  };
}

/**
 * Checks the flags against the host, before a kubelet starts. `overrides` is the value of `--node-capacity`.
 * @throws UsageError
 */
export function checkHost(values: Values, overrides: Readonly<Record<string, string>>): void {
  // The first line of /proc/swaps is a header.
  if (values['fail-swap-on'] && /\n./u.test(readOrEmpty('/proc/swaps')))
    throw new UsageError(
      'running with swap on is not supported, please disable swap or set --fail-swap-on flag to false',
    );
  const capacity: Readonly<Record<string, string>> = {
    cpu: String(cpus().length),
    memory: `${Math.floor(totalmem() / 1024)}Ki`,
    ...overrides,
  };
  for (const [name, amount] of Object.entries(parseReserved(values))) {
    const total = capacity[name];
    if (total !== undefined && parseQuantity(amount).compare(parseQuantity(total)) > 0)
      throw new UsageError(
        `--system-reserved and --kube-reserved reserve ${amount} of ${name}, but the node's capacity is ${total}`,
      );
  }
}
