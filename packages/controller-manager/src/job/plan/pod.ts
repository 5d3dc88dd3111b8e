/** Builds a Job's pods from its template. */
import { jobs, type Job, type Pod, type Stored } from '@naru/api';
import { podFromTemplate } from '../../pod/plan/pod-from-template.ts';
import { annotatedFailures, IGNORED_INDEX_FAILURES, INDEX_FAILURES } from './counting.ts';
import { INDEX } from './indexes.ts';
import { countsPerIndex, TRACKING_FINALIZER } from '../plan.ts';
import { matchPodFailurePolicy } from './pod-failure-policy.ts';

/** Maximum length of a generateName prefix (upstream's value). */
const GENERATE_NAME_MAX = 58;

/** `failed` is the index's previous pod, if the Job sets backoffLimitPerIndex. */
export function podOf(job: Stored<Job>, index: number | undefined, failed?: Stored<Pod>): Pod {
  const pod = podFromTemplate(job.spec?.template ?? {}, job, jobs);
  const { metadata, spec } = pod;
  const finalizers = [...new Set([...(metadata.finalizers ?? []), TRACKING_FINALIZER])];
  if (index === undefined || spec === undefined) return { ...pod, metadata: { ...metadata, finalizers } };
  const env = {
    name: 'JOB_COMPLETION_INDEX',
    valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath: `metadata.labels['${INDEX}']` } },
  };
  const withEnv = (containers: typeof spec.containers): typeof spec.containers =>
    containers.map((each) =>
      each.env?.some(({ name }) => name === env.name) === true ? each : { ...each, env: [...(each.env ?? []), env] },
    );
  const end = `-${index}-`;
  return {
    ...pod,
    metadata: {
      ...metadata,
      generateName: `${job.metadata.name.slice(0, GENERATE_NAME_MAX - end.length)}${end}`,
      finalizers,
      annotations: { ...metadata.annotations, [INDEX]: String(index), ...failureCounts(job, failed) },
      labels: { ...metadata.labels, [INDEX]: String(index) },
    },
    spec: {
      ...spec,
      hostname: `${job.metadata.name}-${index}`,
      containers: withEnv(spec.containers),
      ...(spec.initContainers === undefined ? {} : { initContainers: withEnv(spec.initContainers) }),
    },
  };
}

function failureCounts(job: Stored<Job>, failed: Stored<Pod> | undefined): Record<string, string> {
  if (!countsPerIndex(job)) return {};
  if (failed === undefined) return { [INDEX_FAILURES]: '0' };
  const { counts } = matchPodFailurePolicy(job, failed);
  const ignored = annotatedFailures(failed, IGNORED_INDEX_FAILURES) + (counts ? 0 : 1);
  return {
    [INDEX_FAILURES]: String(annotatedFailures(failed, INDEX_FAILURES) + (counts ? 1 : 0)),
    ...(ignored === 0 ? {} : { [IGNORED_INDEX_FAILURES]: String(ignored) }),
  };
}
