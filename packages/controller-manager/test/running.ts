import { apiVersionOf, events, formatTime, pods, type Pod, type Resource, type Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import { EventRecorder, listAll, RestClient, SharedInformerFactory } from '@naru/client';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { Registry } from 'prom-client';
import type { ControllerContext, ControlLoop } from '../src/controller-context.ts';
import { NodePatcher } from '../src/node-patcher.ts';
import { defaultOptions, type ControllerManagerOptions } from '../src/options.ts';

const STEP_MS = 500;
const ADVANCE_MS_MAX = 300_000;

/** Controllers that run against an in-process fake API server, on a virtual clock. */
export class Running implements AsyncDisposable {
  readonly server: FakeApiServer;
  readonly clock: VirtualClock;
  readonly #stack = new AsyncDisposableStack();
  readonly #stop = new AbortController();
  #context: ControllerContext | undefined;

  constructor(clock: VirtualClock) {
    this.clock = clock;
    this.server = new FakeApiServer({ clock });
  }

  static async start(
    make: (context: ControllerContext) => readonly ControlLoop[],
    options: Partial<ControllerManagerOptions> = {},
    prepare: (server: FakeApiServer) => void = () => {},
    clock = new VirtualClock(undefined, { awaitsWork: true }),
  ): Promise<Running> {
    const running = new Running(clock);
    const { server } = running;
    prepare(server);
    const stack = running.#stack;
    stack.use(server);
    const client = stack.use(new RestClient(server.access));
    const logger = silentLogger();
    const random = (): number => 0.5;
    const informers = stack.use(new SharedInformerFactory({ client, clock, logger, random }));
    running.#context = {
      client,
      informers,
      nodePatcher: new NodePatcher(client),
      clock,
      logger,
      random,
      registry: new Registry(),
      recorder: (component) => stack.use(new EventRecorder({ client, clock, component, logger })),
      options: { ...defaultOptions, ...options },
    };
    const loops = make(running.#context);
    for (const loop of loops) stack.use(loop);
    informers.start(running.#stop.signal);
    await informers.synced();
    for (const loop of loops) loop.start(running.#stop.signal);
    await settle();
    return running;
  }

  get context(): ControllerContext {
    if (this.#context === undefined) throw new Error('not started');
    return this.#context;
  }

  get client(): RestClient {
    return this.context.client as RestClient;
  }

  /** Settles, and then advances the clock in steps until `check` does not return false. @throws Error after five virtual minutes */
  async advanceUntil<T>(check: () => T | Promise<T>): Promise<Exclude<T, false>> {
    await settle();
    for (let elapsedMs = 0; elapsedMs < ADVANCE_MS_MAX; elapsedMs += STEP_MS) {
      const value = await check();
      if (value !== false) return value as Exclude<T, false>;
      await this.clock.advance(STEP_MS);
    }
    throw new Error(`still false after ${ADVANCE_MS_MAX} ms of virtual time: ${String(check)}`);
  }

  async pods(): Promise<readonly Stored<Pod>[]> {
    const { items } = await listAll(this.client, pods, { namespace: 'default' });
    return items.toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  }

  /** Reports a pod's status, as its kubelet would. */
  async report(pod: Pod, status: NonNullable<Pod['status']>): Promise<void> {
    const { name = '', namespace } = pod.metadata;
    await this.client.patch(pods, name, 'merge', { status }, { namespace, subresource: 'status' });
  }

  /** Reports that the pod's only container has just exited. */
  async end(pod: Pod, exitCode: number): Promise<void> {
    const terminated = { exitCode, finishedAt: formatTime(this.clock.now()) };
    await this.report(pod, {
      phase: exitCode === 0 ? 'Succeeded' : 'Failed',
      containerStatuses: [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state: { terminated } }],
    });
  }

  /** The reasons of an object's events. */
  async reasons(name: string): Promise<readonly string[]> {
    const { items } = await listAll(this.client, events, { namespace: 'default' });
    return items.filter(({ involvedObject }) => involvedObject.name === name).map(({ reason = '' }) => reason);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the test is over'));
    await this.#stack[Symbol.asyncDispose]();
  }
}

/** Makes the fake server serve discovery for these resources. */
export function serveDiscovery(server: FakeApiServer, resources: readonly Resource[]): void {
  const byVersion = Map.groupBy(resources, apiVersionOf);
  server.reactor = ({ method, path }, response) => {
    const answer = (body: unknown): true => {
      response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body));
      return true;
    };
    if (method !== 'GET') return false;
    if (path === '/apis') {
      const groups = resources.filter(({ group }) => group !== '');
      return answer({
        groups: groups.map((each) => ({
          name: each.group,
          versions: [{ groupVersion: apiVersionOf(each), version: each.version }],
        })),
      });
    }
    const groupVersion = /^\/api(?:s\/[^/]+)?\/([^/]+)$/u.test(path) ? path.replace(/^\/apis?\//u, '') : undefined;
    if (groupVersion === undefined) return false;
    const found = byVersion.get(groupVersion) ?? [];
    return answer({
      groupVersion,
      resources: found.map(({ resource, singular, namespaced, kind, verbs }) => ({
        name: resource,
        singularName: singular,
        namespaced,
        kind,
        verbs,
      })),
    });
  };
}
