import {
  controllerOf,
  equalJson,
  findCondition,
  formatTime,
  hasFinalizer,
  isBeingDeleted,
  jobs,
  keyOf,
  labelSelectorFrom,
  namespaceOf,
  pods,
  semanticDeepEqual,
  splitKey,
  type Job,
  type Pod,
  type Stored,
} from '@naru/api';
import { getByKey, listAll, unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { Expectations } from '../expectations.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { OwnedPods } from '../ownership/owned-pods.ts';
import { PodControl } from '../pod/pod-control.ts';
import { isPodReady } from '../pod/plan/pod-state.ts';
import { updateStatus } from '../writes.ts';
import { noBackoff, type Backoff } from './plan/backoff.ts';
import { countPods, uidOf, type JobCount, type ObservedJob } from './plan/counting.ts';
import { externalManagerOf, isFinished, isSuspended, TRACKING_FINALIZER, type JobStatus } from './plan.ts';
import { JobMetrics, type SyncAction } from './metrics.ts';
import { OrphanPods, removeTrackingFinalizer, retryBackoff } from './orphan-pods.ts';
import { completionOf, deadlineLeftMs, outcomeOf, type Outcome } from './plan/outcome.ts';
import { matchPodFailurePolicy } from './plan/pod-failure-policy.ts';
import { podOf } from './plan/pod.ts';
import { planPods } from './plan/pods.ts';
import { planSettled, planStatus, type JobProgress } from './plan/status.ts';

/** Pod events and status updates within this period are batched into one sync (upstream's value). */
const BATCH_MS = 1000;

/** The pod creations and deletions of one sync. */
interface PodChanges {
  readonly action: SyncAction;
  readonly created: number;
  readonly deleted: readonly Stored<Pod>[];
  readonly requeueAfterMs?: number | undefined;
  readonly error?: unknown;
}

const unchanged: PodChanges = { action: 'reconciling', created: 0, deleted: [] };

/** Runs the pods of Jobs until enough have succeeded or too many failed. */
export class JobController extends KeyedLoop {
  readonly #jobs = this.context.informers.informer(jobs);
  readonly #owned: OwnedPods<Job>;
  readonly #orphans: OrphanPods;
  readonly #recorder = this.context.recorder('job-controller');
  readonly #expectations = this.disposables.use(new Expectations(this.context.clock, (key) => this.queue.add(key)));
  readonly #podControl = new PodControl(this.context.client, this.#recorder, this.#expectations);
  /** UIDs of pods whose tracking finalizer was removed but may still appear in the cache. */
  readonly #untracked = new Set<string>();
  readonly #backoffs = new Map<string, { readonly jobUid: string; readonly backoff: Backoff }>();
  /** Keys of Jobs whose last pod creation failed. The pod may exist anyway, if only the response was lost. */
  readonly #inDoubt = new Set<string>();
  readonly #metrics = new JobMetrics(this.context.registry);

  constructor(context: ControllerContext) {
    super(context, { name: 'job', workers: context.options.concurrentSyncs.job, backoff: retryBackoff });
    this.#owned = new OwnedPods(context, {
      owners: this.#jobs,
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      expectations: this.#expectations,
      enqueue: (key) => this.queue.addAfter(key, BATCH_MS, 'retry'),
      finalizers: [TRACKING_FINALIZER],
    });
    this.#orphans = this.addLoop(new OrphanPods(context, this.#jobs, this.#owned.informer));
    this.#jobs.addHandlers({
      added: (job) => {
        const manager = externalManagerOf(job);
        if (manager !== undefined) this.#metrics.managedBy(manager);
        this.queue.add(keyOf(job));
      },
      updated: (job, old) => {
        if (job.metadata.generation === old.metadata.generation) this.queue.addAfter(keyOf(job), BATCH_MS, 'retry');
        else this.queue.add(keyOf(job));
        if (isFinished(job)) this.#releasePods(job);
      },
      deleted: (job) => {
        this.queue.add(keyOf(job));
        this.#releasePods(job);
      },
    });
    this.#owned.informer.addHandlers({
      added: (pod) => this.#metrics.podChanged(undefined, pod),
      updated: (pod, old) => {
        this.#metrics.podChanged(old, pod);
        if (!hasFinalizer(pod, TRACKING_FINALIZER)) this.#untracked.delete(uidOf(pod));
      },
      deleted: (pod) => {
        this.#metrics.podChanged(pod, undefined);
        this.#untracked.delete(uidOf(pod));
      },
    });
  }

  #releasePods(job: Stored<Job>): void {
    for (const pod of this.#owned.of(job)) this.#orphans.check(pod);
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const job = getByKey(this.#jobs, key);
    if (job === undefined) this.#expectations.forget(key);
    if (job === undefined || isFinished(job)) {
      this.#backoffs.delete(key);
      this.#inDoubt.delete(key);
    }
    if (job === undefined || isFinished(job) || externalManagerOf(job) !== undefined) return {};
    const { clock } = this.context;
    const startedMs = clock.monotonic();
    let action: SyncAction = 'reconciling';
    let failed = true;
    try {
      const changes = await this.#syncJob(key, job, signal);
      ({ action } = changes);
      if (changes.error !== undefined) throw changes.error;
      failed = false;
      return { requeueAfterMs: changes.requeueAfterMs };
    } finally {
      this.#metrics.synced(job, { failed, action, seconds: (clock.monotonic() - startedMs) / 1000 });
    }
  }

  async #syncJob(key: string, job: Stored<Job>, signal: AbortSignal): Promise<PodChanges> {
    // Check expectations before listing pods. Otherwise a pod observed in between would be missed.
    const satisfied = this.#expectations.satisfied(job);
    const pods = await this.#owned.claim(job, signal);
    const nowMs = this.context.clock.now();
    const known = this.#backoffs.get(key);
    const backoff = known?.jobUid === job.metadata.uid ? known.backoff : noBackoff;
    const observed = { job, pods, untracked: this.#untracked, backoff, nowMs, now: formatTime(nowMs) };
    const count = countPods(observed);
    const startTime = job.status?.startTime ?? (isSuspended(job) ? undefined : observed.now);
    let outcome = outcomeOf(observed, count, startTime);
    // The deadline holds even if the rest of this sync fails.
    const leftMs = outcome === undefined ? deadlineLeftMs(job, startTime, nowMs) : undefined;
    if (leftMs !== undefined && leftMs > 0) this.queue.addAfter(key, leftMs);
    const managed = outcome === undefined && satisfied && !isBeingDeleted(job);
    let changes = unchanged;
    if (outcome !== undefined) changes = await this.#deleteActive(key, job, count, signal);
    else if (managed) changes = await this.#managePods(key, observed, count, signal);
    const active = count.active.length + changes.created - changes.deleted.length;
    let ended = outcome !== undefined && satisfied && active === 0;
    if (outcome === undefined) {
      outcome = completionOf(job, count, active);
      ended = outcome !== undefined;
    }
    const progress: JobProgress = {
      startTime,
      active,
      ready: count.ready - changes.deleted.filter(isPodReady).length,
      terminating: count.terminating.length + changes.deleted.length,
      outcome,
      ended,
      managed,
    };
    await this.#track(key, observed, count, progress, signal);
    return changes;
  }

  /** Deletes the active pods of a Job whose outcome is decided. They keep their finalizer, so they are still counted. */
  async #deleteActive(key: string, job: Stored<Job>, { active }: JobCount, signal: AbortSignal): Promise<PodChanges> {
    const { done, error } = await this.#podControl.delete(job, key, active, signal);
    return { ...unchanged, deleted: done, error };
  }

  async #managePods(key: string, observed: ObservedJob, count: JobCount, signal: AbortSignal): Promise<PodChanges> {
    const { job } = observed;
    const { create, remove, requeueAfterMs } = planPods(observed, count);
    if (create.length + remove.length === 0) {
      if (isSuspended(job)) return { ...unchanged, action: 'pods_deleted' };
      return { ...unchanged, action: requeueAfterMs === undefined ? 'tracking' : 'pods_created', requeueAfterMs };
    }
    if (remove.length === 0 && (await this.#isOutdated(key, observed, signal)))
      return { ...unchanged, requeueAfterMs: BATCH_MS };
    this.#podControl.expect(job, { create: create.length, remove });
    if (remove.length > 0) {
      // Remove the finalizer first, so that these deletions do not count as failures.
      const untrack = async (pod: Stored<Pod>): Promise<void> =>
        await removeTrackingFinalizer(this.context, pod, signal);
      const { done, error } = await this.#podControl.delete(job, key, remove, signal, untrack);
      return { action: 'pods_deleted', created: 0, deleted: done, error };
    }
    const wanted = create.map((index) => podOf(job, index, count.awaitingReplacement.get(index ?? -1)));
    const { done, error } = await this.#podControl.create(job, key, wanted, signal);
    if (error === undefined) this.#inDoubt.delete(key);
    else this.#inDoubt.add(key);
    this.#metrics.podsCreated(creationReason(job, count), {
      succeeded: done.length,
      failed: error === undefined ? 0 : 1,
    });
    return { action: 'pods_created', created: done.length, deleted: [], requeueAfterMs, error };
  }

  /**
   * Checks with the API server whether stale caches make a pod appear to be missing, which would run its work twice. Once a pod
   * loses its finalizer, only the Job's status counts it, and the Job watch may lag behind the pod watch.
   */
  async #isOutdated(key: string, { job, pods: known }: ObservedJob, signal: AbortSignal): Promise<boolean> {
    const { client } = this.context;
    const { namespace, name } = splitKey(key);
    const stored = await unlessGone(client.get(jobs, name, { namespace, signal }));
    if (stored?.metadata.resourceVersion !== job.metadata.resourceVersion) return true;
    if (!this.#inDoubt.has(key)) return false;
    const labelSelector = labelSelectorFrom(job.spec?.selector).toString();
    const { items } = await listAll(client, pods, { namespace, labelSelector, signal });
    const uids = new Set(known.map(uidOf));
    return items.some((pod) => controllerOf(pod)?.uid === job.metadata.uid && !uids.has(uidOf(pod)));
  }

  /** Counts finished pods in the status and removes their finalizers. Marks the Job finished once all are counted. */
  async #track(
    key: string,
    observed: ObservedJob,
    count: JobCount,
    progress: JobProgress,
    signal: AbortSignal,
  ): Promise<void> {
    const { job } = observed;
    const { status, untrack } = planStatus(observed, count, progress);
    const noted = await this.#updateStatus(job, status, signal);
    if (noted === undefined) return;
    // Without a status update, a failed pod whose finalizer cannot be removed would count again in each retry.
    if (noted !== job) this.#backoffs.set(key, { jobUid: job.metadata.uid, backoff: count.backoff });
    const tracked = new Set(count.tracked.map(uidOf));
    const removals = await Promise.allSettled(
      untrack.map(async (pod) => {
        await this.#untrack(pod, signal);
        tracked.delete(uidOf(pod));
        const { action } = pod.status?.phase === 'Succeeded' ? {} : matchPodFailurePolicy(job, pod);
        if (action !== undefined) this.#metrics.policyMatched(action);
      }),
    );
    const settled = planSettled(observed, status, tracked, progress);
    if ((await this.#updateStatus(noted, settled, signal)) !== undefined && progress.outcome !== undefined)
      if (isFinished({ ...job, status: settled })) this.#finished(job, settled, progress.outcome);
    const failure = removals.find((result) => result.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
  }

  async #untrack(pod: Stored<Pod>, signal: AbortSignal): Promise<void> {
    const uid = uidOf(pod);
    this.#untracked.add(uid);
    try {
      await removeTrackingFinalizer(this.context, pod, signal);
    } catch (error) {
      this.#untracked.delete(uid);
      throw error;
    }
    // If the pod has already left the cache, no event will clear its entry.
    const { name } = pod.metadata;
    const namespace = namespaceOf(pod);
    if (this.#owned.informer.get(namespace, name)?.metadata.uid !== uid) this.#untracked.delete(uid);
  }

  /** Writes the status if it changed. Returns the resulting Job, or undefined if it was deleted. */
  async #updateStatus(job: Stored<Job>, status: JobStatus, signal: AbortSignal): Promise<Stored<Job> | undefined> {
    const old = job.status ?? {};
    if (semanticDeepEqual(status, old)) return job;
    const updated = await updateStatus(this.context.client, jobs, { ...job, status }, signal);
    if (updated === undefined) return undefined;
    this.#metrics.counted(job, old, status);
    const suspension = findCondition(status.conditions, 'Suspended');
    if (suspension !== undefined && !equalJson(suspension, findCondition(old.conditions, 'Suspended'))) {
      const reason = suspension.status === 'True' ? 'Suspended' : 'Resumed';
      this.#recorder.event(job, { type: 'Normal', reason, message: suspension.message ?? '' });
    }
    return updated;
  }

  #finished(job: Stored<Job>, status: JobStatus, outcome: Outcome): void {
    this.#metrics.finished(job, outcome);
    if (outcome.type === 'Failed') {
      this.#recorder.event(job, { type: 'Warning', reason: outcome.reason, message: outcome.message });
      return;
    }
    if ((status.succeeded ?? 0) > (job.spec?.completions ?? Infinity)) {
      const message = 'Too many succeeded pods running after completion count reached';
      this.#recorder.event(job, { type: 'Warning', reason: 'TooManySucceededPods', message });
    }
    this.#recorder.event(job, { type: 'Normal', reason: 'Completed', message: 'Job completed' });
  }
}

function creationReason({ spec }: Stored<Job>, { failed, terminating }: JobCount): string {
  if (spec?.podReplacementPolicy === 'Failed' && failed > 0) return 'recreate_failed';
  return failed > 0 || terminating.length > 0 ? 'recreate_terminating_or_failed' : 'new';
}
