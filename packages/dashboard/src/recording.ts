/** Everything that the dashboard observes. A recording exists only while a page is open. */
import { getOrInsert, namespaceOf, type ResourceList, type Stored } from '@naru/api';
import type { Client, RestClientOptions } from '@naru/client';
import type { Environment } from '@naru/component';
import { encodeYaml } from '@naru/component/configuration';
import type { ControlPlane } from './control-plane.ts';
import { eventTimeMs, PodHistories, type ObservedWrite } from './model/pod-histories.ts';
import { RECENT_MS, StoreHistory } from './model/store-history.ts';
import { amountsOfList, summarize } from './model/summaries.ts';
import { ObjectWatcher } from './object-watcher.ts';
import { containersOf } from './pod-log.ts';
import type { ControlPlaneView, Incident, ObjectDetails, PodLife, ProcessView, Summary, Update } from './protocol.ts';

const UPDATE_INTERVAL_MS = 200;
const PROCESS_POLL_MS = 250;
const USAGE_POLL_MS = 5_000;
const FINDINGS_POLL_MS = 10_000;
/** Objects are reported as stale after this long without a working watch and an acknowledged write. */
const STALE_AFTER_MS = 2_000;
const EVENTS_SHOWN_MAX = 50;

export interface RecordingOptions {
  readonly controlPlane: ControlPlane;
  readonly api: RestClientOptions;
  readonly client: Client;
  readonly onUpdate: (update: Update) => void;
}

interface NodeMetricsList {
  readonly items: readonly { readonly metadata: { readonly name: string }; readonly usage: ResourceList }[];
}

/** Leaves out managedFields, as kubectl does. */
function yamlOf({
  apiVersion,
  kind,
  metadata: { managedFields: _managedFields, ...metadata },
  ...rest
}: Stored): string {
  return encodeYaml({ apiVersion, kind, metadata, ...rest });
}

export class Recording implements AsyncDisposable {
  readonly #options: RecordingOptions;
  readonly #environment: Environment;
  readonly #stop = new AbortController();
  readonly #store: StoreHistory;
  readonly #pods = new PodHistories();
  readonly #watcher: ObjectWatcher;
  readonly #storeRecording: Disposable;
  readonly #loops: readonly Promise<void>[];
  readonly #summaries = new Map<string, Summary>();
  /** The UIDs of the objects that have changed since the last update. */
  readonly #dirty = new Set<string>();
  /** The page asks for a selected object again whenever any object changes, and encoding is slow. */
  readonly #yaml = new WeakMap<Stored, string>();
  #version = 0;
  #processes: readonly ProcessView[] = [];
  #usage: ControlPlaneView['usage'] = {};
  #memoryUse: ControlPlaneView['memoryUse'];
  #findings: ControlPlaneView['findings'];
  /** When the objects were last known to be current. */
  #currentMs: number;
  #sentMs = 0;
  #sentIncidents: ReadonlySet<Incident> = new Set();

  constructor(options: RecordingOptions, environment: Environment) {
    const { controlPlane, api, client } = options;
    const { clock } = environment;
    const { signal } = this.#stop;
    this.#options = options;
    this.#environment = environment;
    this.#currentMs = clock.now();
    this.#store = new StoreHistory(controlPlane.members);
    this.#watcher = new ObjectWatcher(
      { api, onChange: (write, { isInitial }) => this.#observe(write, { isInitial }) },
      { ...environment, signal },
    );
    this.#storeRecording = controlPlane.record({
      member: (sample) => this.#store.addMember(sample),
      write: (sample) => this.#store.addWrite(sample),
    });
    this.#loops = [
      this.#repeat(UPDATE_INTERVAL_MS, () => options.onUpdate(this.#nextUpdate())),
      this.#repeat(PROCESS_POLL_MS, async () => {
        this.#processes = await controlPlane.processes();
        this.#store.setMembers(controlPlane.members);
        this.#store.setProcesses(this.#processes, clock.now());
      }),
      this.#repeat(USAGE_POLL_MS, async () => {
        // metrics-server is optional, and has no data just after a start.
        const list = await client.raw('GET', '/apis/metrics.k8s.io/v1beta1/nodes', { signal }).catch(() => undefined);
        const items = (list as NodeMetricsList | undefined)?.items ?? [];
        this.#usage = Object.fromEntries(items.map(({ metadata, usage }) => [metadata.name, amountsOfList(usage)]));
      }),
      this.#repeat(USAGE_POLL_MS, async () => {
        this.#memoryUse = await controlPlane.memoryUse();
      }),
      this.#repeat(FINDINGS_POLL_MS, async () => {
        this.#findings = (await controlPlane.findings()).map(({ level, text }) => ({ level, text }));
      }),
    ];
  }

  /** The whole state, for a page that has just connected. */
  snapshot(): Update {
    const nowMs = this.#environment.clock.now();
    return {
      controlPlane: this.#controlPlane(nowMs),
      recent: this.#store.timeline({ fromMs: nowMs - RECENT_MS, toMs: nowMs }),
      incidents: this.#store.incidents(nowMs),
      changed: [...this.#summaries.values()],
      removed: [],
      version: this.#version,
    };
  }

  object(uid: string): Stored | undefined {
    return this.#watcher.get(uid);
  }

  detailsOf(object: Stored): ObjectDetails {
    const events = this.#watcher.eventsOf(object).map((event) => {
      const { type = '', reason = '', message = '', series, count = series?.count ?? 1 } = event;
      return { atMs: eventTimeMs(event), type, reason, message, count };
    });
    const yaml = getOrInsert(this.#yaml, object, () => yamlOf(object));
    return {
      yaml,
      events: events.toSorted((a, b) => a.atMs - b.atMs).slice(-EVENTS_SHOWN_MAX),
      containers: object.kind === 'Pod' ? containersOf(object) : [],
    };
  }

  lifeOf(uid: string): PodLife | undefined {
    const pod = this.#watcher.get(uid);
    if (pod?.kind !== 'Pod') return this.#pods.lifeOf(uid, undefined);
    const namespace = namespaceOf(pod);
    const isEndpoint = this.#summaries
      .values()
      .some(
        (each) =>
          each.kind === 'EndpointSlice' &&
          each.namespace === namespace &&
          each.endpoints.some(({ podUid, ready }) => podUid === uid && ready),
      );
    return this.#pods.lifeOf(uid, { pod, events: this.#watcher.eventsOf(pod), isEndpoint });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#storeRecording[Symbol.dispose]();
    await Promise.all([...this.#loops, this.#watcher[Symbol.asyncDispose]()]);
  }

  async #repeat(intervalMs: number, task: () => void | Promise<void>): Promise<void> {
    const { clock, logger } = this.#environment;
    const { signal } = this.#stop;
    // The first run follows the constructor.
    await Promise.resolve();
    while (!signal.aborted) {
      try {
        await task();
      } catch (error) {
        logger.warn({ err: error }, 'failed to update the dashboard');
      }
      await clock.sleep(intervalMs, { signal }).catch(() => undefined);
    }
  }

  #observe(write: ObservedWrite, { isInitial }: { readonly isInitial: boolean }): void {
    const object = (write.after ?? write.before) as Stored;
    this.#version++;
    if (object.kind !== 'Event') this.#dirty.add(object.metadata.uid);
    for (const each of [write.before, write.after])
      for (const { metadata } of this.#watcher.ingressesUsing(each)) this.#dirty.add(metadata.uid);
    if (!isInitial) this.#guard(object, () => this.#pods.observe(write));
  }

  /** The dashboard runs in the supervisor's process, which no object may crash. */
  #guard<T>({ kind, metadata }: Stored, task: () => T): T | undefined {
    try {
      return task();
    } catch (error) {
      this.#environment.logger.warn({ err: error, kind, name: metadata.name }, 'the dashboard cannot show an object');
      return undefined;
    }
  }

  #nextUpdate(): Update {
    const nowMs = this.#environment.clock.now();
    const changed: Summary[] = [];
    const removed: string[] = [];
    for (const uid of this.#dirty) {
      const object = this.#watcher.get(uid);
      const summary =
        object === undefined ? undefined : this.#guard(object, () => summarize(object, this.#watcher.findService));
      if (summary === undefined) {
        if (this.#summaries.delete(uid)) removed.push(uid);
      } else if (JSON.stringify(summary) !== JSON.stringify(this.#summaries.get(uid))) {
        this.#summaries.set(uid, summary);
        changed.push(summary);
      }
    }
    this.#dirty.clear();
    const all = this.#store.incidents(nowMs);
    const incidents = all.filter((each) => !this.#sentIncidents.has(each));
    this.#sentIncidents = new Set(all);
    const recent = this.#store.timeline({ fromMs: nowMs - RECENT_MS, toMs: nowMs }, this.#sentMs);
    this.#sentMs = nowMs;
    return { controlPlane: this.#controlPlane(nowMs), recent, incidents, changed, removed, version: this.#version };
  }

  #controlPlane(nowMs: number): ControlPlaneView {
    const { members, hasQuorum, durability, lastWrite } = this.#store;
    const watchError = this.#watcher.error;
    // A watch stays open without quorum, so only a write proves that the API server is current.
    if (watchError === undefined) this.#currentMs = Math.max(this.#currentMs, lastWrite?.acknowledgedMs ?? 0);
    const message = lastWrite?.error ?? watchError ?? '';
    return {
      nowMs,
      members,
      hasQuorum,
      processes: this.#processes,
      canControlProcesses: this.#options.controlPlane.control !== undefined,
      ...(nowMs - this.#currentMs > STALE_AFTER_MS ? { stale: { sinceMs: this.#currentMs, message } } : {}),
      durability,
      leases: this.#watcher.leases,
      usage: this.#usage,
      memoryUse: this.#memoryUse,
      findings: this.#findings,
    };
  }
}
