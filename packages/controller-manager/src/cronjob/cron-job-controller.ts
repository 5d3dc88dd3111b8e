import {
  controllerOf,
  cronJobs,
  CronScheduleError,
  isAlreadyExists,
  isNotFound,
  jobs,
  keyOf,
  parseCronSchedule,
  semanticDeepEqual,
  splitKey,
  type CronJob,
  type CronSchedule,
  type Job,
  type Named,
  type Stored,
} from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { isFinished } from '../job/plan.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { controlledBy, controllerIndex } from '../ownership/claim.ts';
import { updateStatus } from '../writes.ts';
import { planCronJob, type CronJobStatus } from './plan.ts';

/** Starts the Jobs of CronJobs when they are due. */
export class CronJobController extends KeyedLoop {
  readonly #cronJobs = this.context.informers.informer(cronJobs);
  readonly #jobs = this.context.informers.informer(jobs, { indexers: controllerIndex });
  readonly #recorder = this.context.recorder('cronjob-controller');
  /** When each CronJob's schedule or time zone last changed, by UID. */
  readonly #scheduleChangedMs = new Map<string, number>();

  constructor(context: ControllerContext) {
    super(context, { name: 'cronjob', workers: context.options.concurrentSyncs.cronJob });
    const enqueue = (cronJob: Stored<CronJob>): void => this.queue.add(keyOf(cronJob));
    this.#cronJobs.addHandlers({
      added: enqueue,
      updated: (cronJob, old) => {
        const [now, before] = [cronJob.spec, old.spec];
        if (now?.schedule !== before?.schedule || now?.timeZone !== before?.timeZone)
          this.#scheduleChangedMs.set(cronJob.metadata.uid, context.clock.now());
        enqueue(cronJob);
      },
      deleted: ({ metadata }) => this.#scheduleChangedMs.delete(metadata.uid),
    });
    const jobChanged = (job: Stored<Job>): void => {
      const reference = controllerOf(job);
      if (reference?.kind === cronJobs.kind) this.queue.add(`${job.metadata.namespace}/${reference.name}`);
    };
    this.#jobs.addHandlers({ added: jobChanged, updated: jobChanged, deleted: jobChanged });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const cronJob = this.#cronJobs.get(namespace, name);
    if (cronJob === undefined) return {};
    let schedule: CronSchedule;
    try {
      schedule = parseCronSchedule(cronJob.spec?.schedule ?? '', cronJob.spec?.timeZone);
    } catch (error) {
      if (!(error instanceof CronScheduleError)) throw error;
      const message = `unparseable schedule: "${cronJob.spec?.schedule}" : ${error.message}`;
      this.#recorder.event(cronJob, { type: 'Warning', reason: 'UnparseableSchedule', message });
      return {};
    }
    const plan = planCronJob({
      cronJob,
      schedule,
      scheduleChangedMs: this.#scheduleChangedMs.get(cronJob.metadata.uid),
      jobs: await this.#jobsOf(cronJob, signal),
      nowMs: clock.now(),
    });
    if (plan.create !== undefined) {
      // A stale status would repeat a run, or overlook an active one. The pending event requeues the key.
      const stored = await unlessGone(client.get(cronJobs, name, { namespace, signal }));
      if (stored?.metadata.resourceVersion !== cronJob.metadata.resourceVersion) return {};
    }
    for (const event of plan.events) this.#recorder.event(cronJob, event);
    for (const job of plan.remove) if (!isFinished(job)) await this.#delete(cronJob, job, signal);
    let { status } = plan;
    let failure: unknown;
    if (plan.create !== undefined) {
      try {
        const created = await this.#start(cronJob, plan.create, signal);
        if (created === undefined) return {};
        const { kind, apiVersion } = plan.create;
        const { uid, resourceVersion } = created.metadata;
        const reference = { kind, apiVersion, namespace, name: created.metadata.name, uid, resourceVersion };
        status = { ...status, active: [...(status.active ?? []), reference] as NonNullable<CronJobStatus['active']> };
      } catch (error) {
        failure = error;
        const { lastScheduleTime: _, ...rest } = status;
        const { lastScheduleTime } = cronJob.status ?? {};
        status = { ...rest, ...(lastScheduleTime === undefined ? {} : { lastScheduleTime }) };
      }
    }
    if (!semanticDeepEqual(status, cronJob.status ?? {}))
      await updateStatus(client, cronJobs, { ...cronJob, status }, signal);
    // Until the status is written, a finished Job is the only record of its run.
    for (const job of plan.remove) if (isFinished(job)) await this.#delete(cronJob, job, signal);
    // Thrown only here, since the finished Jobs may be what exhausts a quota.
    if (failure !== undefined) throw failure;
    return { requeueAfterMs: plan.requeueAfterMs };
  }

  /** The CronJob's Jobs. An active one that the cache lacks is read from the API server, since the Job watch may lag. */
  async #jobsOf(cronJob: Stored<CronJob>, signal: AbortSignal): Promise<readonly Stored<Job>[]> {
    const { namespace } = cronJob.metadata;
    const found = [...controlledBy(this.#jobs, cronJob)];
    for (const { name = '', uid } of cronJob.status?.active ?? []) {
      if (name === '' || found.some(({ metadata }) => metadata.uid === uid)) continue;
      const job = await unlessGone(this.context.client.get(jobs, name, { namespace, signal }));
      if (job !== undefined && job.metadata.uid === uid && controllerOf(job)?.uid === cronJob.metadata.uid)
        found.push(job);
    }
    return found;
  }

  async #delete(cronJob: Stored<CronJob>, { metadata }: Stored<Job>, signal: AbortSignal): Promise<void> {
    const { name, namespace, uid } = metadata;
    const body = { propagationPolicy: 'Background', preconditions: { uid } };
    try {
      await this.context.client.delete(jobs, name, { namespace, signal, body });
      this.#recorder.event(cronJob, { type: 'Normal', reason: 'SuccessfulDelete', message: `Deleted job ${name}` });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }

  /** Creates the Job, or returns it if an earlier sync created it. Returns undefined if the namespace is terminating. */
  async #start(cronJob: Stored<CronJob>, job: Named<Job>, signal: AbortSignal): Promise<Stored<Job> | undefined> {
    const { client } = this.context;
    const { name, namespace } = job.metadata;
    try {
      const created = await client.create(jobs, job, { signal });
      this.#recorder.event(cronJob, { type: 'Normal', reason: 'SuccessfulCreate', message: `Created job ${name}` });
      return created;
    } catch (error) {
      if (isNamespaceTerminating(error)) return undefined;
      if (isAlreadyExists(error)) {
        const present = await client.get(jobs, name, { namespace, signal });
        if (controllerOf(present)?.uid === cronJob.metadata.uid) return present;
      }
      const message = `Error creating job: ${messageOf(error)}`;
      this.#recorder.event(cronJob, { type: 'Warning', reason: 'FailedCreate', message });
      throw error;
    }
  }
}
