import { events, nodes, pods, type Node, type Pod } from '@naru/api';
import { RestClient } from '@naru/client';
import { type Component } from '@naru/component';
import { eventually, FakeApiServer, testEnvironment, type FakeReactor } from '@naru/testkit';
import { defaultConfig, type SchedulerConfig } from '../src/config/config.ts';
import { start } from '../src/server.ts';
import { newNode, newPod, type NodeShorthand, type PodShorthand } from './fixtures.ts';

export const quick: SchedulerConfig = {
  ...defaultConfig(),
  podInitialBackoffMs: 20,
  podMaxBackoffMs: 100,
  leaderElection: {
    ...defaultConfig().leaderElection,
    leaseDurationMs: 1500,
    renewDeadlineMs: 1000,
    retryPeriodMs: 100,
  },
};
export const unelected: SchedulerConfig = { ...quick, leaderElection: { ...quick.leaderElection, leaderElect: false } };

/** An API server with a `binding` subresource, and a client of it. */
export class Cluster implements AsyncDisposable {
  readonly server = new FakeApiServer();
  readonly bindings: { readonly pod: string; readonly node: string }[] = [];
  /** Asked before a binding is carried out: true when it was answered. */
  onBinding: FakeReactor = () => false;
  readonly #stack = new AsyncDisposableStack();
  #client: RestClient | undefined;

  get client(): RestClient {
    if (this.#client === undefined) throw new Error('not started');
    return this.#client;
  }

  async start(): Promise<void> {
    this.#stack.use(this.server);
    this.#client = this.#stack.use(new RestClient({ server: await this.server.start() }));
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
    return this.#stack.use(await start({ api: { server: this.server.url }, config }, testEnvironment()));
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

  async nodeOf(name: string): Promise<string> {
    return await eventually(async () => (await this.pod(name)).spec?.nodeName ?? false);
  }

  async messages(reason: string): Promise<string[]> {
    const { items } = await this.client.list(events);
    return items.filter((each) => each.reason === reason).map(({ message }) => message ?? '');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }
}

export async function newCluster(): Promise<Cluster> {
  const cluster = new Cluster();
  await cluster.start();
  return cluster;
}
