import {
  CronScheduleError,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isDns1123Label,
  parseCronSchedule,
  pushAll,
  type CronJob,
  type FieldError,
  type Job,
} from '@naru/api';
import {
  domainPrefixedPath,
  immutable,
  maxBytes,
  nonNegative,
  oneOf,
  optionalOneOf,
  selectorExcludes,
  validateLabelSelector,
  validatePodTemplate,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { podWarnings } from '../core/pod-warnings.ts';
import { setCronJobDefaults, setJobDefaults } from '../apps/workload-defaults.ts';
import { validateJobPolicies } from './job-policies.ts';
import { validateJobStatus } from './job-status.ts';
import { validateTemplateUpdate } from './job-template-update.ts';
import { nameWarnings } from '../warnings.ts';

type JobSpec = NonNullable<Job['spec']>;

const CRON_JOB_NAME_BYTES_MAX = 52;
const MANAGED_BY_BYTES_MAX = 63;
const INDEXED_PARALLELISM_MAX = 100_000;
const uidLabel = 'batch.kubernetes.io/controller-uid';
const nameLabel = 'batch.kubernetes.io/job-name';

function generatedLabels({ name = '', uid = '' }: Job['metadata']): Record<string, string> {
  return { 'controller-uid': uid, 'job-name': name, [uidLabel]: uid, [nameLabel]: name };
}

/** Generates the Job's selector and pod labels from its UID, unless `manualSelector` is set. */
function generateSelector(object: Job): void {
  const { spec, metadata } = object;
  if (spec?.template === undefined || spec.manualSelector === true) return;
  spec.template.metadata = {
    ...spec.template.metadata,
    labels: { ...spec.template.metadata?.labels, ...generatedLabels(metadata) },
  };
  spec.selector = {
    ...spec.selector,
    matchLabels: { ...spec.selector?.matchLabels, [uidLabel]: metadata.uid ?? '' },
  };
}

function validateJobSpec(spec: JobSpec | undefined, path: string): FieldError[] {
  if (spec === undefined) return [fieldRequired(`${path}.template`)];
  const errors = [
    ...nonNegative(`${path}.parallelism`, spec.parallelism),
    ...nonNegative(`${path}.completions`, spec.completions),
    ...nonNegative(`${path}.activeDeadlineSeconds`, spec.activeDeadlineSeconds),
    ...nonNegative(`${path}.backoffLimit`, spec.backoffLimit),
    ...nonNegative(`${path}.ttlSecondsAfterFinished`, spec.ttlSecondsAfterFinished),
    ...nonNegative(`${path}.backoffLimitPerIndex`, spec.backoffLimitPerIndex),
    ...nonNegative(`${path}.maxFailedIndexes`, spec.maxFailedIndexes),
    ...optionalOneOf(`${path}.completionMode`, spec.completionMode, ['NonIndexed', 'Indexed']),
  ];
  if (spec.completionMode !== 'Indexed')
    for (const field of ['backoffLimitPerIndex', 'maxFailedIndexes', 'successPolicy'] as const)
      if (spec[field] !== undefined)
        errors.push(fieldInvalid(`${path}.${field}`, spec[field], 'requires indexed completion mode'));
  if (spec.completionMode === 'Indexed') {
    if (spec.completions === undefined)
      errors.push(fieldRequired(`${path}.completions`, 'when completion mode is Indexed'));
    if ((spec.parallelism ?? 0) > INDEXED_PARALLELISM_MAX)
      errors.push(
        fieldInvalid(
          `${path}.parallelism`,
          spec.parallelism,
          `must be less than or equal to ${INDEXED_PARALLELISM_MAX} when completion mode is Indexed`,
        ),
      );
  }
  if (spec.managedBy !== undefined)
    pushAll(errors, [
      ...domainPrefixedPath(`${path}.managedBy`, spec.managedBy),
      ...maxBytes(`${path}.managedBy`, spec.managedBy, MANAGED_BY_BYTES_MAX),
    ]);
  pushAll(errors, [...validateJobPolicies(path, spec), ...validatePodTemplate(spec.template, `${path}.template`)]);
  const policy = spec.template?.spec?.restartPolicy;
  if (policy !== 'OnFailure' && policy !== 'Never')
    errors.push(fieldRequired(`${path}.template.spec.restartPolicy`, 'valid values: "OnFailure", "Never"'));
  else if (spec.podFailurePolicy !== undefined && policy !== 'Never')
    errors.push(
      fieldInvalid(
        `${path}.template.spec.restartPolicy`,
        policy,
        'only "Never" is supported when podFailurePolicy is specified',
      ),
    );
  return errors;
}

function validateJob(object: Job): FieldError[] {
  const { spec, metadata } = object;
  const errors: FieldError[] = [];
  const selector = spec?.selector;
  if (selector === undefined) errors.push(fieldRequired('spec.selector'));
  else {
    if (spec?.manualSelector !== true && selectorExcludes(selector, generatedLabels(metadata)))
      errors.push(fieldInvalid('spec.selector', selector, '`selector` not auto-generated'));
    pushAll(errors, validateLabelSelector('spec.selector', selector));
  }
  const labels = spec?.template?.metadata?.labels;
  if (selectorExcludes(selector, labels))
    errors.push(
      fieldInvalid('spec.template.metadata.labels', labels ?? null, '`selector` does not match template `labels`'),
    );
  // The hostname of each pod of an Indexed Job is NAME-INDEX.
  const lastHostname = `${metadata.name}-${(spec?.completions ?? 0) - 1}`;
  if (spec?.completionMode === 'Indexed' && (spec.completions ?? 0) > 0 && isDns1123Label(lastHostname).length > 0)
    errors.push(
      fieldInvalid(
        'metadata.name',
        metadata.name,
        `will not able to create pod with invalid DNS label: ${lastHostname}`,
      ),
    );
  return [...errors, ...validateJobSpec(spec, 'spec')];
}

function validateJobUpdate(object: Job, oldObject: Job): FieldError[] {
  const spec = object.spec;
  const old = oldObject.spec;
  const isElastic = spec?.completionMode === 'Indexed' && spec.completions === spec.parallelism;
  return [
    ...validateJob(object),
    ...(isElastic ? [] : immutable('spec.completions', spec?.completions, old?.completions)),
    ...immutable('spec.selector', spec?.selector, old?.selector),
    ...immutable('spec.completionMode', spec?.completionMode, old?.completionMode),
    ...immutable('spec.podFailurePolicy', spec?.podFailurePolicy, old?.podFailurePolicy),
    ...immutable('spec.backoffLimitPerIndex', spec?.backoffLimitPerIndex, old?.backoffLimitPerIndex),
    ...immutable('spec.managedBy', spec?.managedBy, old?.managedBy),
    ...immutable('spec.successPolicy', spec?.successPolicy, old?.successPolicy),
    ...validateTemplateUpdate(object, oldObject),
  ];
}

function jobSpecWarnings(path: string, spec: Job['spec']): string[] {
  const { completionMode, completions = 0, parallelism = 0 } = spec ?? {};
  const isLarge = completionMode === 'Indexed' && completions > 1e5 && parallelism > 1e4;
  return [
    ...(isLarge
      ? [
          `${path}: In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes when a big number of indexes fail`,
        ]
      : []),
    ...podWarnings(`${path}.template`, spec?.template),
  ];
}

export const jobStrategy: Strategy<Job> = {
  applyDefaults: setJobDefaults,
  prepareForCreate(object) {
    object.status = {};
    const { metadata, spec } = object;
    // A Job that inherited its template's labels inherits the generated ones too.
    if (metadata.labels === spec?.template?.metadata?.labels) delete metadata.labels;
    generateSelector(object);
    setJobDefaults(object);
  },
  validate: validateJob,
  validateUpdate: validateJobUpdate,
  validateStatusUpdate: validateJobStatus,
  // The batch/v1 default, kept for compatibility. kubectl always sends an explicit policy.
  defaultPropagation: 'Orphan',
  orphanWarning:
    'child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning',
  selectableFields: {
    'status.successful': (object) => String(object.status?.succeeded ?? 0),
  },
  warnings: (job, old) => [...nameWarnings(job, old), ...jobSpecWarnings('spec', job.spec)],
};

function validateCronJob(object: CronJob): FieldError[] {
  const { spec, metadata } = object;
  const errors: FieldError[] = [];
  const schedule = spec?.schedule ?? '';
  if (schedule === '') errors.push(fieldRequired('spec.schedule'));
  else if (/(^|\s)(CRON_)?TZ=/u.test(schedule))
    errors.push(
      fieldInvalid('spec.schedule', schedule, 'cannot use TZ or CRON_TZ in schedule, use timeZone field instead'),
    );
  else
    try {
      parseCronSchedule(schedule);
    } catch (error) {
      if (!(error instanceof CronScheduleError)) throw error;
      errors.push(fieldInvalid('spec.schedule', schedule, error.message));
    }
  pushAll(errors, [
    ...nonNegative('spec.startingDeadlineSeconds', spec?.startingDeadlineSeconds),
    ...validateTimeZone('spec.timeZone', spec?.timeZone),
    ...oneOf('spec.concurrencyPolicy', spec?.concurrencyPolicy, ['Allow', 'Forbid', 'Replace']),
    ...validateJobSpec(spec?.jobTemplate?.spec, 'spec.jobTemplate.spec'),
    ...nonNegative('spec.successfulJobsHistoryLimit', spec?.successfulJobsHistoryLimit),
    ...nonNegative('spec.failedJobsHistoryLimit', spec?.failedJobsHistoryLimit),
  ]);
  const selector = spec?.jobTemplate?.spec?.selector;
  if (selector !== undefined)
    errors.push(fieldInvalid('spec.jobTemplate.spec.selector', selector, '`selector` will be auto-generated'));
  if (spec?.jobTemplate?.spec?.manualSelector === true)
    errors.push(fieldNotSupported('spec.jobTemplate.spec.manualSelector', true, ['nil', 'false']));
  const name = metadata.name ?? '';
  if (name.length > CRON_JOB_NAME_BYTES_MAX)
    errors.push(fieldInvalid('metadata.name', name, `must be no more than ${CRON_JOB_NAME_BYTES_MAX} characters`));
  return errors;
}

function validateTimeZone(path: string, zone: string | undefined): FieldError[] {
  if (zone === undefined) return [];
  if (zone === '') return [fieldInvalid(path, zone, 'must be nil or non-empty string')];
  if (zone.toLowerCase() === 'local')
    return [
      fieldInvalid(path, zone, 'timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones'),
    ];
  try {
    Intl.DateTimeFormat('en', { timeZone: zone });
    return [];
  } catch {
    return [fieldInvalid(path, zone, `unknown time zone ${zone}`)];
  }
}

export const cronJobStrategy: Strategy<CronJob> = {
  emptyStatus: {},
  applyDefaults: setCronJobDefaults,
  validate: validateCronJob,
  warnings: (cronJob, old) => [
    ...nameWarnings(cronJob, old),
    ...jobSpecWarnings('spec.jobTemplate.spec', cronJob.spec?.jobTemplate.spec),
  ],
};
