/** Defaults of the workload kinds; upstream's pkg/apis/{apps,batch,autoscaling}/v1/defaults.go. */
import {
  type CronJob,
  type DaemonSet,
  type Deployment,
  type Job,
  type Model,
  type PodTemplateSpec,
  type ReplicaSet,
  type StatefulSet,
  type UnstructuredObject,
} from '@naru/api';
import { setPersistentVolumeClaimDefaults } from '../core/defaults.ts';
import { setTemplateDefaults } from '../core/pod-template.ts';

const DEFAULT_BACKOFF_LIMIT = 6;

interface Workload {
  spec?: { template?: PodTemplateSpec };
}

/** Returns a workload's spec with its template defaulted. A missing spec or template is created empty, like a Go zero value. */
function specWithTemplate<T extends Workload>(object: T): NonNullable<T['spec']> {
  const spec = (object.spec ??= {});
  setTemplateDefaults((spec.template ??= {} as PodTemplateSpec));
  return spec;
}

/** Only ReplicationController defaults both its labels and its selector to the labels of its pod template. */
export function setReplicationControllerDefaults(object: UnstructuredObject): void {
  const spec = (object['spec'] ??= {}) as Model<'V1ReplicationControllerSpec'>;
  setTemplateDefaults(spec.template);
  const labels = spec.template?.metadata?.labels;
  if (labels !== undefined && Object.keys(labels).length > 0) {
    if (spec.selector === undefined || Object.keys(spec.selector).length === 0) spec.selector = { ...labels };
    if (Object.keys(object.metadata.labels ?? {}).length === 0) object.metadata.labels = { ...labels };
  }
  spec.replicas ??= 1;
}

export function setDeploymentDefaults(object: Deployment): void {
  const spec = specWithTemplate(object);
  spec.replicas ??= 1;
  spec.strategy ??= {};
  spec.strategy.type ||= 'RollingUpdate';
  if (spec.strategy.type === 'RollingUpdate') {
    spec.strategy.rollingUpdate ??= {};
    spec.strategy.rollingUpdate.maxUnavailable ??= '25%';
    spec.strategy.rollingUpdate.maxSurge ??= '25%';
  }
  spec.revisionHistoryLimit ??= 10;
  spec.progressDeadlineSeconds ??= 600;
}

export function setReplicaSetDefaults(object: ReplicaSet): void {
  const spec = specWithTemplate(object);
  spec.replicas ??= 1;
}

export function setStatefulSetDefaults(object: StatefulSet): void {
  const spec = specWithTemplate(object);
  spec.podManagementPolicy ||= 'OrderedReady';
  const strategy = (spec.updateStrategy ??= {});
  if (!strategy.type) {
    strategy.type = 'RollingUpdate';
    strategy.rollingUpdate ??= {};
  }
  if (strategy.type === 'RollingUpdate' && strategy.rollingUpdate !== undefined) {
    strategy.rollingUpdate.partition ??= 0;
    strategy.rollingUpdate.maxUnavailable ??= 1;
  }
  spec.persistentVolumeClaimRetentionPolicy ??= {};
  spec.persistentVolumeClaimRetentionPolicy.whenDeleted ||= 'Retain';
  spec.persistentVolumeClaimRetentionPolicy.whenScaled ||= 'Retain';
  spec.replicas ??= 1;
  spec.revisionHistoryLimit ??= 10;
  for (const claim of spec.volumeClaimTemplates ?? []) {
    claim.apiVersion = 'v1';
    claim.kind = 'PersistentVolumeClaim';
    setPersistentVolumeClaimDefaults(claim);
  }
}

export function setDaemonSetDefaults(object: DaemonSet): void {
  const spec = specWithTemplate(object);
  object.metadata.annotations = { 'deprecated.daemonset.template.generation': '0', ...object.metadata.annotations };
  spec.updateStrategy ??= {};
  spec.updateStrategy.type ||= 'RollingUpdate';
  if (spec.updateStrategy.type === 'RollingUpdate') {
    spec.updateStrategy.rollingUpdate ??= {};
    spec.updateStrategy.rollingUpdate.maxUnavailable ??= 1;
    spec.updateStrategy.rollingUpdate.maxSurge ??= 0;
  }
  spec.revisionHistoryLimit ??= 10;
}

function setJobSpecDefaults(spec: NonNullable<Job['spec']>): void {
  if (spec.completions === undefined && spec.parallelism === undefined) spec.completions = 1;
  spec.parallelism ??= 1;
  spec.backoffLimit ??= spec.backoffLimitPerIndex === undefined ? DEFAULT_BACKOFF_LIMIT : 2 ** 31 - 1;
  spec.completionMode ??= 'NonIndexed';
  spec.suspend ??= false;
  spec.podReplacementPolicy ??= spec.podFailurePolicy === undefined ? 'TerminatingOrFailed' : 'Failed';
  setFailurePolicyDefaults(spec);
}

function setFailurePolicyDefaults({ podFailurePolicy }: NonNullable<Job['spec']>): void {
  for (const rule of podFailurePolicy?.rules ?? [])
    for (const pattern of rule.onPodConditions ?? []) pattern.status ||= 'True';
}

export function setJobDefaults(object: Job): void {
  const spec = specWithTemplate(object);
  setJobSpecDefaults(spec);
  spec.manualSelector ??= false;
  const { metadata } = object;
  const labels = spec.template.metadata?.labels;
  // The map is shared, so that the Job strategy can tell inherited labels from the Job's own.
  if (Object.keys(metadata.labels ?? {}).length === 0 && labels !== undefined) metadata.labels = labels;
}

export function setCronJobDefaults(object: CronJob): void {
  const spec = (object.spec ??= {} as NonNullable<CronJob['spec']>);
  spec.concurrencyPolicy ||= 'Allow';
  spec.suspend ??= false;
  spec.successfulJobsHistoryLimit ??= 3;
  spec.failedJobsHistoryLimit ??= 1;
  const template = (spec.jobTemplate ??= {});
  template.metadata ??= {};
  template.spec ??= {} as NonNullable<Job['spec']>;
  setFailurePolicyDefaults(template.spec);
  setTemplateDefaults((template.spec.template ??= {} as PodTemplateSpec));
}
