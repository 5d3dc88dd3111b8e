import { apiVersionOf, events, formatTime, pods, type Pod, type Resource, type Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import { EventRecorder, listAll, RestClient, SharedInformerFactory } from '@naru/client';
import { eventually, FakeApiServer, VirtualClock } from '@naru/testkit';
import { Registry } from 'prom-client';
import type { ControllerContext, ControlLoop } from '../src/controller-context.ts';
import { defaultOptions, type ControllerManagerOptions } from '../src/options.ts';

/** Controllers that run against a fake API server, on a virtual clock. */
export class Running implements AsyncDisposable {
  readonly server = new FakeApiServer();
  readonly clock: VirtualClock;
  readonly #stack = new AsyncDisposableStack();
  readonly #stop = new AbortController();
  #context: ControllerContext | undefined;

  constructor(clock: VirtualClock) {
    this.clock = clock;
  }

  static async start(
    make: (context: ControllerContext) => readonly ControlLoop[],
    options: Partial<ControllerManagerOptions> = {},
    prepare: (server: FakeApiServer) => void = () => {},
    clock = new VirtualClock(),
  ): Promise<Running> {
    const running = new Running(clock);
    const { server } = running;
    prepare(server);
    const stack = running.#stack;
    stack.use(server);
    const client = stack.use(new RestClient({ server: await server.start() }));
    const logger = silentLogger();
    const informers = stack.use(new SharedInformerFactory({ client, clock, logger }));
    running.#context = {
      client,
      informers,
      clock,
      logger,
      random: () => 0.5,
      registry: new Registry(),
      recorder: (component) => stack.use(new EventRecorder({ client, clock, component, logger })),
      options: { ...defaultOptions, ...options },
    };
    const loops = make(running.#context);
    for (const loop of loops) stack.use(loop);
    informers.start(running.#stop.signal);
    await informers.synced();
    for (const loop of loops) loop.start(running.#stop.signal);
    return running;
  }

  get context(): ControllerContext {
    if (this.#context === undefined) throw new Error('not started');
    return this.#context;
  }

  get client(): RestClient {
    return this.context.client as RestClient;
  }

  /** Lets time pass, a tenth of a second at a time, until `fn` neither throws nor returns false. */
  async until<T>(fn: () => T | Promise<T>): Promise<Exclude<T, false>> {
    return await eventually(async () => {
      await this.clock.advance(100);
      return await fn();
    });
  }

  async pods(): Promise<readonly Stored<Pod>[]> {
    const { items } = await listAll(this.client, pods, { namespace: 'default' });
    return items.toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  }

  /** Plays the kubelet: what it says of a pod. */
  async report(pod: Pod, status: NonNullable<Pod['status']>): Promise<void> {
    const { name = '', namespace } = pod.metadata;
    await this.client.patch(pods, name, 'merge', { status }, { namespace, subresource: 'status' });
  }

  /** Plays the kubelet: the pod's only container has ended now. */
  async end(pod: Pod, exitCode: number): Promise<void> {
    const terminated = { exitCode, finishedAt: formatTime(this.clock.now()) };
    await this.report(pod, {
      phase: exitCode === 0 ? 'Succeeded' : 'Failed',
      containerStatuses: [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state: { terminated } }],
    });
  }

  /** Events that tell of an object, by their reasons. */
  async reasons(name: string): Promise<readonly string[]> {
    const { items } = await listAll(this.client, events, { namespace: 'default' });
    return items.filter(({ involvedObject }) => involvedObject.name === name).map(({ reason = '' }) => reason);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the test is over'));
    await this.#stack[Symbol.asyncDispose]();
  }
}

/** Lets the fake server tell which resources it has, for those who discover them. */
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
