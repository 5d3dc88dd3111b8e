import type { KnownDifference } from '../differential/known-difference.ts';

export const knownDifferences: readonly KnownDifference[] = [
  {
    reason: 'Since 1.35 Deployments and ReplicaSets count terminating pods.',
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
    reason: 'Since 1.37, a bound claim has the condition Unused.',
    why: 'newer',
    request: /: PersistentVolumeClaim /u,
    at: /\.status\.conditions$/u,
    ours: /"type":"Unused"/u,
  },
  {
    reason: 'Since 1.37, an autoscaler reports the generation that it has observed.',
    why: 'newer',
    request: /: HorizontalPodAutoscaler /u,
    at: /\.observedGeneration$/u,
  },
  {
    reason: 'Since 1.37, an autoscaler that has scaled has the condition ScaledToZero.',
    why: 'newer',
    request: /: HorizontalPodAutoscaler /u,
    at: /\.status\.conditions$/u,
    ours: /"type":"ScaledToZero"/u,
  },
  {
    reason: 'Upstream uses server-side apply where naru updates, so the field managers differ.',
    why: 'choice',
    request: /: (?:ClusterRole|ServiceCIDR) /u,
    at: /\.managedFields/u,
  },
  {
    reason: 'Go prints the selector as a struct.',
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
    reason: 'Upstream formats the error with its arguments in the wrong order: "hits: Service on lab web/".',
    why: 'go',
    request: /(?:Event )?HorizontalPodAutoscaler lab\/object/u,
    at: /^told$|conditions\[\d\]\.message$/u,
  },
  {
    reason:
      'Concurrent pod changes may be batched into one write, and the last write may or may not have a trigger time.',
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
    reason: 'Whether a claim or a pod waits for the other depends on which of them is reconciled first.',
    why: 'choice',
    request: /^[\w ]+: (?:Event PersistentVolumeClaim \S+ WaitFor|Event Pod \S+ FailedScheduling|Pod )/u,
    at: /^told$|managedFields/u,
    sometimes: true,
  },
  {
    reason: 'Quota usage is written by the controller, and also by the API server when it admits an object meanwhile.',
    why: 'choice',
    request: /: ResourceQuota /u,
    at: /managedFields/u,
    sometimes: true,
  },
  {
    reason: 'Upstream keeps counting a pod that no longer matches the budget, until something else changes.',
    why: 'choice',
    request: /PodDisruptionBudget lab\/alone/u,
    at: /^told$|currentHealthy$/u,
    sometimes: true,
  },
  {
    reason: 'Upstream reports a canceled eviction when it sees the deletion of an evicted pod.',
    why: 'choice',
    request: /: Event Pod \S+ TaintManagerEviction: Cancelling/u,
    at: /^told$/u,
    sometimes: true,
  },
  {
    reason: 'Upstream assigns a new node a second CIDR before it observes the first, and the update is rejected.',
    why: 'choice',
    request: /: Event Node \S+ CIDRAssignmentFailed/u,
    at: /^told$/u,
    sometimes: true,
  },
];
