import { events, nodes, pods, type Node, type Pod } from '@naru/api';
import { RestClient } from '@naru/client';
import { type Clock, type Component } from '@naru/component';
import { FakeApiServer, testEnvironment, VirtualClock, type FakeReactor } from '@naru/testkit';
import { defaultConfig, type SchedulerConfig } from '../src/config/config.ts';
import { start } from '../src/server.ts';
import { newNode, newPod, type NodeShorthand, type PodShorthand } from './fixtures.ts';

export const unelected: SchedulerConfig = {
  ...defaultConfig(),
  leaderElection: { ...defaultConfig().leaderElection, leaderElect: false },
};

/** An in-process API server with a `binding` subresource, a client, and the schedulers that a test starts. */
export class Cluster<C extends Clock> implements AsyncDisposable {
  readonly clock: C;
  readonly server = new FakeApiServer();
  readonly client = new RestClient(this.server.access);
  readonly bindings: { readonly pod: string; readonly node: string }[] = [];
  /** Called before a binding is applied. Returns true if it has responded. */
  onBinding: FakeReactor = () => false;
  readonly #stack = new AsyncDisposableStack();

  constructor(clock: C) {
    this.clock = clock;
    this.#stack.use(this.server);
    this.#stack.use(this.client);
    this.server.reactor = (request, response) => {
      const match = /\/namespaces\/([^/]+)\/pods\/([^/]+)\/binding$/u.exec(request.path);
      if (match === null) return false;
      if (this.onBinding(request, response)) return true;
      const [, namespace = '', name = ''] = match;
      const node = (request.body as { target: { name: string } }).target.name;
      this.bindings.push({ pod: name, node });
      void this.bind(name, node, namespace).then(() => {
        response.writeHead(201, { 'content-type': 'application/json' });
        response.end('{"kind":"Status","apiVersion":"v1","status":"Success"}');
      });
      return true;
    };
  }

  async bind(pod: string, nodeName: string, namespace = 'default'): Promise<void> {
    await this.client.patch(pods, pod, 'merge', { spec: { nodeName } }, { namespace });
  }

  async scheduler(config: SchedulerConfig = unelected): Promise<Component> {
    const { clock } = this;
    const api = { ...this.server.access, timeoutClock: clock };
    return this.#stack.use(await start({ api, config }, testEnvironment({ clock })));
  }

  async createNode(node: NodeShorthand): Promise<Node> {
    const { uid: _, ...metadata } = newNode(node).metadata;
    return await this.client.create(nodes, { ...newNode(node), metadata });
  }

  async createPod(pod: PodShorthand): Promise<Pod> {
    const { uid: _, ...metadata } = newPod(pod).metadata;
    return await this.client.create(pods, { ...newPod(pod), metadata }, { namespace: pod.namespace ?? 'default' });
  }

  async pod(name: string): Promise<Pod> {
    return await this.client.get(pods, name, { namespace: 'default' });
  }

  async nodeOf(name: string): Promise<string | undefined> {
    return (await this.pod(name)).spec?.nodeName;
  }

  async messages(reason: string): Promise<string[]> {
    const { items } = await this.client.list(events);
    return items.filter((each) => each.reason === reason).map(({ message }) => message ?? '');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }
}

export const newCluster = (): Cluster<VirtualClock> => new Cluster(new VirtualClock());
