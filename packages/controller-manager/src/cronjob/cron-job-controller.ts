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
import { unlessGone, type EventRecorder, type Informer, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { controlledBy, controllerIndex } from '../ownership/claim.ts';
import { planCronJob, type CronJobStatus } from './plan.ts';

/** Starts the Jobs of CronJobs when they are due. */
export class CronJobController extends KeyedLoop {
  readonly #cronJobs: Informer<CronJob>;
  readonly #jobs: Informer<Job>;
  readonly #recorder: EventRecorder;
  /** When each CronJob's schedule or time zone last changed, by UID. */
  readonly #scheduleChangedMs = new Map<string, number>();

  constructor(context: ControllerContext) {
    super(context, { name: 'cronjob', workers: context.options.concurrentSyncs.cronJob });
    this.#recorder = context.recorder('cronjob-controller');
    this.#cronJobs = context.informers.informer(cronJobs);
    this.#jobs = context.informers.informer(jobs, { indexers: controllerIndex });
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
      jobs: controlledBy(this.#jobs, cronJob),
      nowMs: clock.now(),
    });
    for (const event of plan.events) this.#recorder.event(cronJob, event);
    for (const { metadata } of plan.remove) {
      const body = { propagationPolicy: 'Background', preconditions: { uid: metadata.uid } };
      try {
        await client.delete(jobs, metadata.name, { namespace, signal, body });
        const message = `Deleted job ${metadata.name}`;
        this.#recorder.event(cronJob, { type: 'Normal', reason: 'SuccessfulDelete', message });
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
    }
    let { status } = plan;
    if (plan.create !== undefined) {
      const created = await this.#start(cronJob, plan.create, signal);
      if (created === undefined) return {};
      const { kind, apiVersion } = plan.create;
      const { uid, resourceVersion } = created.metadata;
      const reference = { kind, apiVersion, namespace, name: created.metadata.name, uid, resourceVersion };
      status = { ...status, active: [...(status.active ?? []), reference] as NonNullable<CronJobStatus['active']> };
    }
    if (!semanticDeepEqual(status, cronJob.status ?? {}))
      await unlessGone(client.update(cronJobs, { ...cronJob, status }, { namespace, subresource: 'status', signal }));
    return { requeueAfterMs: plan.requeueAfterMs };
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
