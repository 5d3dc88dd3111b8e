import type { Registry } from 'prom-client';
import type { Client, EventRecorder, InformerFactory } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import { DeviceCache } from './cache/device-cache.ts';
import { ClusterState } from './cluster-state.ts';
import type { SchedulerConfig } from './config/config.ts';
import { EXTENDER, Extenders } from './extender/extenders.ts';
import { HttpExtender } from './extender/http-extender.ts';
import { eventKinds } from './framework/cluster-event.ts';
import { Framework } from './framework/framework.ts';
import { newSchedulerMetrics } from './metrics.ts';
import { Nominator } from './nominator.ts';
import { SchedulingQueue } from './queue/scheduling-queue.ts';
import { Scheduler } from './scheduler.ts';

export interface Parts {
  readonly config: SchedulerConfig;
  readonly client: Client;
  readonly informers: InformerFactory;
  /** Scheduling does not wait for these, because the API server may have resource.k8s.io disabled. */
  readonly deviceInformers: InformerFactory;
  readonly recorder: EventRecorder;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly random: () => number;
  readonly uuid: () => string;
  readonly logger: Logger;
}

interface Assembly {
  readonly scheduler: Scheduler;
  readonly state: ClusterState;
  readonly queue: SchedulingQueue;
  readonly frameworks: ReadonlyMap<string, Framework>;
}

/** Builds the scheduler with its cache and queue, and registers the informer handlers. */
export function assemble(parts: Parts, cleanup: AsyncDisposableStack): Assembly {
  const { config, informers, registry, clock } = parts;
  const nominator = new Nominator((pod) => queue.moveOnEvent({ kind: 'AssignedPodDelete', pod }));
  const state = new ClusterState(informers, new DeviceCache(parts.deviceInformers, parts), nominator);
  const frameworks = new Map(
    config.profiles.map((profile) => [
      profile.schedulerName,
      new Framework(profile, { random: parts.random, nominations: nominator }),
    ]),
  );
  const plugins = config.profiles.flatMap(({ filters }) => filters);
  const queue: SchedulingQueue = cleanup.use(
    new SchedulingQueue({
      clock,
      initialBackoffMs: config.podInitialBackoffMs,
      maxBackoffMs: config.podMaxBackoffMs,
      // Extenders provide no queueing hints, so every event requeues the pods that they rejected.
      plugins: [...plugins, { name: EXTENDER, events: eventKinds.map((kind) => ({ kind })) }],
      gatedBy: (pod) =>
        frameworks
          .get(pod.pod.spec?.schedulerName ?? '')
          ?.profile.filters.find((plugin) => plugin.preEnqueue?.(pod, state.cache) === false)?.name,
      onReady: () => scheduler.wake(),
      onIncoming: (queue, event) => metrics.queueIncomingPods.inc({ queue, event }),
    }),
  );
  const metrics = newSchedulerMetrics(registry, {
    queueCounts: () => queue.counts,
    cacheSizes: () => ({
      nodes: state.cache.nodes.length,
      pods: state.cache.podCount,
      assumed_pods: state.cache.assumedCount,
    }),
  });
  const extenders = cleanup.use(
    new Extenders(
      config.extenders.map((each) => new HttpExtender(each)),
      parts.logger,
    ),
  );
  const scheduler = cleanup.use(new Scheduler({ ...parts, state, queue, nominator, frameworks, extenders, metrics }));
  state.attach(queue, (pod) => frameworks.has(pod.spec?.schedulerName ?? ''));
  return { scheduler, state, queue, frameworks };
}
