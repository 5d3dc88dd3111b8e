import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { defaultLeaseTimes, whyInvalidLeaseTimes, type LeaseTimes } from './leader-elector.ts';

/** Upstream's LeaderElectionConfiguration. */
export interface LeaderElectionConfig extends LeaseTimes {
  readonly leaderElect: boolean;
  readonly resourceName: string;
  readonly resourceNamespace: string;
  /** Not upstream's. Undefined for a new one in each process. */
  readonly identity?: string | undefined;
}

export function defaultLeaderElection(component: string): LeaderElectionConfig {
  return { leaderElect: true, ...defaultLeaseTimes, resourceName: component, resourceNamespace: 'kube-system' };
}

/** The leader election flags have no defaults, so that the configuration file applies when a flag is omitted. */
export const leaderElectionFlags = {
  'leader-elect': {
    type: 'boolean',
    description:
      'Use leader election: run only while holding the Lease, so that other replicas can stand by (default true).',
  },
  'leader-elect-identity': {
    type: 'string',
    description:
      'Holder identity, with which a restarted process takes its Lease over at once. Two processes must never run with the same one (default: the host name and a random ID).',
  },
  'leader-elect-lease-duration': {
    type: 'duration',
    description: 'How long candidates wait after the last renewal before they take over the Lease (default 15s).',
  },
  'leader-elect-renew-deadline': {
    type: 'duration',
    description: 'How long the leader retries renewing the Lease before it stops leading (default 10s).',
  },
  'leader-elect-retry-period': {
    type: 'duration',
    description: 'Interval between attempts to acquire or renew the Lease (default 2s).',
  },
  'leader-elect-resource-lock': {
    type: 'string',
    values: ['leases'],
    description: 'Resource type of the leader election lock.',
  },
  'leader-elect-resource-name': { type: 'string', description: "Name of the Lease (default: the component's name)." },
  'leader-elect-resource-namespace': { type: 'string', description: 'Namespace of the Lease (default kube-system).' },
} as const satisfies FlagTable;

/** Overrides `base` with the flags that were set. @throws UsageError if the resulting durations are inconsistent */
export function leaderElectionOf(
  values: FlagValues<typeof leaderElectionFlags>,
  base: LeaderElectionConfig,
): LeaderElectionConfig {
  const config = {
    leaderElect: values['leader-elect'] ?? base.leaderElect,
    leaseDurationMs: values['leader-elect-lease-duration'] ?? base.leaseDurationMs,
    renewDeadlineMs: values['leader-elect-renew-deadline'] ?? base.renewDeadlineMs,
    retryPeriodMs: values['leader-elect-retry-period'] ?? base.retryPeriodMs,
    resourceName: values['leader-elect-resource-name'] ?? base.resourceName,
    resourceNamespace: values['leader-elect-resource-namespace'] ?? base.resourceNamespace,
    ...(values['leader-elect-identity'] ? { identity: values['leader-elect-identity'] } : {}),
  };
  const invalid = config.leaderElect ? whyInvalidLeaseTimes(config) : undefined;
  if (invalid !== undefined) throw new UsageError(`--leader-elect-renew-deadline: ${invalid}`);
  return config;
}
