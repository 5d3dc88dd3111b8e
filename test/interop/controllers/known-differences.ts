import type { KnownDifference } from '../differential/known-difference.ts';

export const knownDifferences: readonly KnownDifference[] = [
  {
    reason: 'Since 1.35 Deployments and ReplicaSets count pods that are about to end.',
    why: 'newer',
    at: /\.status\.terminatingReplicas$/u,
  },
  {
    reason: 'Since 1.36, suspending a Job clears its start time.',
    why: 'newer',
    request: /: Job \S*to-be-suspended/u,
    at: /startTime$/u,
  },
  {
    reason: 'Upstream applies these where we update them: who owns the fields is called otherwise.',
    why: 'choice',
    request: /: (?:ClusterRole|ServiceCIDR) /u,
    at: /\.managedFields/u,
  },
  {
    reason: 'Go prints the selector as the struct that it is.',
    why: 'go',
    request: /: Event PodDisruptionBudget \S+ UnmanagedPods/u,
    at: /^told$/u,
  },
  {
    reason: "Upstream prints the budget's namespace in place of its name.",
    why: 'go',
    request: /: Event Pod \S+ NotDeleted/u,
    at: /^told$/u,
  },
  {
    reason:
      'Upstream says that it cannot get "hits: Service on lab web/" and the cause: it has the words in another order than its text.',
    why: 'go',
    request: /(?:Event )?HorizontalPodAutoscaler lab\/object/u,
    at: /^told$|conditions\[\d\]\.message$/u,
  },
  {
    reason:
      'What several pods change at once is one write or more; the last one tells of a change that has a time, or not.',
    why: 'choice',
    request: /: Endpoint(?:s|Slice) /u,
    at: /\.metadata\.(?:generation|annotations)/u,
    sometimes: true,
  },
  {
    reason: 'How many steps a rollout takes depends on when its pods become ready.',
    why: 'choice',
    request: /: Event Deployment \S+ ScalingReplicaSet|: ReplicaSet /u,
    at: /^told$|[gG]eneration$/u,
    sometimes: true,
  },
  {
    reason: 'Whether a claim or a pod waits for the other depends on which of them is looked at first.',
    why: 'choice',
    request: /^[\w ]+: (?:Event PersistentVolumeClaim \S+ WaitFor|Event Pod \S+ FailedScheduling|Pod )/u,
    at: /^told$|managedFields/u,
    sometimes: true,
  },
  {
    reason:
      'What a quota counts is written by its controller, and by the API server where it admits something meanwhile.',
    why: 'choice',
    request: /: ResourceQuota /u,
    at: /managedFields/u,
    sometimes: true,
  },
  {
    reason: 'Upstream goes on counting a pod whose labels have left the budget, until something else changes.',
    why: 'choice',
    request: /PodDisruptionBudget lab\/alone/u,
    at: /^told$|currentHealthy$/u,
    sometimes: true,
  },
  {
    reason: 'Upstream says that it spares a pod whose time has run out, when it sees the pod go.',
    why: 'choice',
    request: /: Event Pod \S+ TaintManagerEviction: Cancelling/u,
    at: /^told$/u,
    sometimes: true,
  },
  {
    reason: 'Upstream gives a node that has just come a second range, before it sees the first, and is refused.',
    why: 'choice',
    request: /: Event Node \S+ CIDRAssignmentFailed/u,
    at: /^told$/u,
    sometimes: true,
  },
];
