import { hasFinalizer, type Job, type Pod, type Stored } from '@naru/api';
import { Counter, Histogram, type Registry } from 'prom-client';
import { isPodTerminal } from '../pod/plan/pod-state.ts';
import { parseIndexes } from './plan/indexes.ts';
import { completionsOf, countsPerIndex, isIndexed, TRACKING_FINALIZER, type JobStatus } from './plan.ts';
import type { Outcome } from './plan/outcome.ts';

/** The `action` label of the sync metrics: the main work that a sync did. */
export type SyncAction = 'reconciling' | 'tracking' | 'pods_created' | 'pods_deleted';

/** The Job controller's metrics; names and labels are upstream's. */
export class JobMetrics {
  readonly #syncs: Counter<'completion_mode' | 'result' | 'action'>;
  readonly #syncDuration: Histogram<'completion_mode' | 'result' | 'action'>;
  readonly #finished: Counter<'completion_mode' | 'result' | 'reason'>;
  readonly #podsFinished: Counter<'completion_mode' | 'result'>;
  readonly #indexesFinished: Counter<'status' | 'backoffLimit'>;
  readonly #policyActions: Counter<'action'>;
  readonly #podsCreated: Counter<'reason' | 'status'>;
  readonly #terminatedTracked: Counter<'event'>;
  readonly #external: Counter<'controller_name'>;

  constructor(registry: Registry) {
    const registers = [registry];
    const sync = { labelNames: ['completion_mode', 'result', 'action'] as const, registers };
    this.#syncs = new Counter({ name: 'job_controller_job_syncs_total', help: 'Number of Job syncs.', ...sync });
    this.#syncDuration = new Histogram({
      name: 'job_controller_job_sync_duration_seconds',
      help: 'Duration of a Job sync in seconds.',
      buckets: Array.from({ length: 15 }, (_, i) => 0.004 * 2 ** i),
      ...sync,
    });
    this.#finished = new Counter({
      name: 'job_controller_jobs_finished_total',
      help: 'Number of finished Jobs, by result and reason.',
      labelNames: ['completion_mode', 'result', 'reason'],
      registers,
    });
    this.#podsFinished = new Counter({
      name: 'job_controller_job_pods_finished_total',
      help: 'Number of finished pods counted in a Job status.',
      labelNames: ['completion_mode', 'result'],
      registers,
    });
    this.#indexesFinished = new Counter({
      name: 'job_controller_job_finished_indexes_total',
      help: 'Number of finished indexes of Indexed Jobs.',
      labelNames: ['status', 'backoffLimit'],
      registers,
    });
    this.#policyActions = new Counter({
      name: 'job_controller_pod_failures_handled_by_failure_policy_total',
      help: 'Number of failed pods that matched a podFailurePolicy rule, by action.',
      labelNames: ['action'],
      registers,
    });
    this.#podsCreated = new Counter({
      name: 'job_controller_job_pods_creation_total',
      help: 'Number of pod creations for Jobs, by reason and status.',
      labelNames: ['reason', 'status'],
      registers,
    });
    this.#terminatedTracked = new Counter({
      name: 'job_controller_terminated_pods_tracking_finalizer_total',
      help: 'Number of pods that became (add) or ceased to be (delete) terminated pods with the tracking finalizer.',
      labelNames: ['event'],
      registers,
    });
    this.#external = new Counter({
      name: 'job_controller_jobs_by_external_controller_total',
      help: 'Number of Jobs managed by an external controller, by controller name.',
      labelNames: ['controller_name'],
      registers,
    });
  }

  synced(
    job: Stored<Job>,
    facts: { readonly failed: boolean; readonly action: SyncAction; readonly seconds: number },
  ): void {
    const labels = { completion_mode: modeOf(job), result: facts.failed ? 'error' : 'success', action: facts.action };
    this.#syncs.inc(labels);
    this.#syncDuration.observe(labels, facts.seconds);
  }

  finished(job: Stored<Job>, { type, reason }: Outcome): void {
    this.#finished.inc({ completion_mode: modeOf(job), result: type === 'Failed' ? 'failed' : 'succeeded', reason });
  }

  /** Records the pods and indexes that finished between two stored statuses. */
  counted(job: Stored<Job>, old: JobStatus, next: JobStatus): void {
    const completion_mode = modeOf(job);
    const succeeded = (next.succeeded ?? 0) - (old.succeeded ?? 0);
    const failed = (next.failed ?? 0) - (old.failed ?? 0);
    if (succeeded > 0) this.#podsFinished.inc({ completion_mode, result: 'succeeded' }, succeeded);
    if (failed > 0) this.#podsFinished.inc({ completion_mode, result: 'failed' }, failed);
    if (!isIndexed(job)) return;
    const backoffLimit = countsPerIndex(job) ? 'perIndex' : 'global';
    if (succeeded > 0) this.#indexesFinished.inc({ status: 'succeeded', backoffLimit }, succeeded);
    const size = ({ failedIndexes }: JobStatus): number => parseIndexes(failedIndexes, completionsOf(job)).size;
    const failedIndexes = next.failedIndexes === old.failedIndexes ? 0 : size(next) - size(old);
    if (failedIndexes > 0) this.#indexesFinished.inc({ status: 'failed', backoffLimit }, failedIndexes);
  }

  podChanged(old: Pod | undefined, next: Pod | undefined): void {
    const [was, is] = [old, next].map(
      (pod) => pod !== undefined && isPodTerminal(pod) && hasFinalizer(pod, TRACKING_FINALIZER),
    );
    if (was !== is) this.#terminatedTracked.inc({ event: is === true ? 'add' : 'delete' });
  }

  policyMatched(action: string): void {
    this.#policyActions.inc({ action });
  }

  podsCreated(reason: string, counts: { readonly succeeded: number; readonly failed: number }): void {
    if (counts.succeeded > 0) this.#podsCreated.inc({ reason, status: 'succeeded' }, counts.succeeded);
    if (counts.failed > 0) this.#podsCreated.inc({ reason, status: 'failed' }, counts.failed);
  }

  managedBy(controller: string): void {
    this.#external.inc({ controller_name: controller });
  }
}

function modeOf(job: Stored<Job>): string {
  return isIndexed(job) ? 'Indexed' : 'NonIndexed';
}
