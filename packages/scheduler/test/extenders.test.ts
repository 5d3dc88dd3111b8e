// Extenders are HTTP servers on loopback that speak upstream's extender/v1. The sockets are real, so the clock is too.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { systemClock, type Clock } from '@naru/component';
import t, { type Test } from '@naru/testkit/tap';
import { parseConfig, type SchedulerConfig } from '../src/config/config.ts';
import { Cluster, unelected } from './cluster.ts';

interface Question {
  readonly Pod?: { readonly metadata: { readonly name: string } };
  readonly Nodes?: { readonly items: readonly { readonly metadata: { readonly name: string } }[] } | null;
  readonly NodeNames?: readonly string[] | null;
  readonly NodeNameToMetaVictims?: Readonly<Record<string, { readonly Pods: readonly { readonly UID: string }[] }>>;
  readonly PodName?: string;
  readonly Node?: string;
}
type Verb = (question: Question) => unknown;

/** Serves the verbs; a value that a verb throws becomes the response status. */
async function extender(t: Test, verbs: Readonly<Record<string, Verb>>): Promise<{ url: string; asked: string[] }> {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      const verb = request.url?.split('/').at(-1) ?? '';
      const question = JSON.parse(body) as Question;
      asked.push(`${verb} ${question.Pod?.metadata.name ?? question.PodName ?? ''}`);
      try {
        response.end(JSON.stringify(verbs[verb]?.(question)));
      } catch (error) {
        response.writeHead(Number((error as Error).message)).end();
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/scheduler`, asked };
}

function configOf(extenders: readonly object[]): SchedulerConfig {
  const head = { apiVersion: 'kubescheduler.config.k8s.io/v1', kind: 'KubeSchedulerConfiguration' };
  const { extenders: parsed, profiles } = parseConfig(
    JSON.stringify({ ...head, extenders: extenders.map((each) => ({ httpTimeout: '10m', ...each })) }),
  );
  return { ...unelected, podInitialBackoffMs: 20, podMaxBackoffMs: 100, extenders: parsed, profiles };
}

const boundNode = async (cluster: Cluster<Clock>, pod: string): Promise<string> =>
  await cluster.server.until(async () => (await cluster.nodeOf(pod)) ?? false);

const firstFailure = async (cluster: Cluster<Clock>): Promise<string> =>
  await cluster.server.until(async () => (await cluster.messages('FailedScheduling'))[0] ?? false);

await t.test("an event truncates an extender's long reason at 1,024 characters", async (t) => {
  await using cluster = new Cluster(systemClock);
  await cluster.createNode({ name: 'a' });
  const { url } = await extender(t, {
    filter: () => ({ Nodes: { metadata: {}, items: [] }, FailedNodes: { a: 'x'.repeat(2000) } }),
  });
  await cluster.scheduler(configOf([{ urlPrefix: url, filterVerb: 'filter' }]));
  await cluster.createPod({ name: 'p' });
  t.match(await firstFailure(cluster), /^0\/1 nodes are available: 1 x{993} \.\.\.$/u);
});

await t.test('an extender filters and scores nodes', async (t) => {
  await using cluster = new Cluster(systemClock);
  for (const name of ['a', 'b', 'c']) await cluster.createNode({ name });
  const { url, asked } = await extender(t, {
    filter: ({ Nodes }) => ({
      Nodes: { metadata: {}, items: Nodes?.items.filter(({ metadata }) => metadata.name !== 'a') },
      NodeNames: null,
      FailedNodes: { a: 'is full of sand' },
      Error: '',
    }),
    prioritize: () => [
      { Host: 'b', Score: 0 },
      { Host: 'c', Score: 10 },
    ],
  });
  await cluster.scheduler(
    configOf([{ urlPrefix: url, filterVerb: 'filter', prioritizeVerb: 'prioritize', weight: 10 }]),
  );
  for (const name of ['one', 'two', 'three']) await cluster.createPod({ name });
  for (const name of ['one', 'two', 'three']) t.equal(await boundNode(cluster, name), 'c');
  t.same(asked.slice(0, 2), ['filter one', 'prioritize one']);
});

await t.test('a pod that an extender rejects reports the reasons, and is retried when a node is added', async (t) => {
  await using cluster = new Cluster(systemClock);
  for (const name of ['a', 'b']) await cluster.createNode({ name });
  const { url } = await extender(t, {
    // As Python's programs write it.
    filter: ({ NodeNames }) => ({
      nodenames: NodeNames?.filter((name) => name === 'new'),
      failedNodes: { a: 'no GPU is free' },
      failedAndUnresolvableNodes: { b: 'has no GPU' },
    }),
  });
  await cluster.scheduler(
    configOf([
      {
        urlPrefix: url,
        filterVerb: 'filter',
        nodeCacheCapable: true,
        managedResources: [{ name: 'example.com/gpu', ignoredByScheduler: true }],
      },
    ]),
  );
  await cluster.createPod({ name: 'plain' });
  t.match(await boundNode(cluster, 'plain'), /[ab]/u, 'the extender is not called for pods without its resources');
  await cluster.createPod({ name: 'learner', requests: { 'example.com/gpu': '1' } });
  t.match(await firstFailure(cluster), /^0\/2 nodes are available: 1 has no GPU, 1 no GPU is free\. preemption: /u);
  await cluster.createNode({ name: 'new' });
  t.equal(await boundNode(cluster, 'learner'), 'new');
});

await t.test('a failing extender delays a pod only if it is not ignorable', async (t) => {
  await using cluster = new Cluster(systemClock);
  await cluster.createNode({ name: 'a' });
  let failures = 0;
  const broken = await extender(t, {
    filter: () => {
      throw new Error('500');
    },
  });
  const late = await extender(t, {
    filter: ({ Nodes }) => {
      if (failures++ < 2) throw new Error('503');
      return { Nodes };
    },
  });
  await cluster.scheduler(
    configOf([
      { urlPrefix: broken.url, filterVerb: 'filter', ignorable: true },
      { urlPrefix: late.url, filterVerb: 'filter' },
    ]),
  );
  await cluster.createPod({ name: 'patient' });
  t.equal(await boundNode(cluster, 'patient'), 'a');
  t.match(await firstFailure(cluster), /failed filter with extender at URL .*, code 503/u);
  t.same(broken.asked, ['filter patient'], 'ignorable extenders are called last');
});

await t.test('an extender binds pods and selects preemption victims', async (t) => {
  await using cluster = new Cluster(systemClock);
  for (const name of ['a', 'b']) await cluster.createNode({ name, allocatable: { cpu: '1' } });
  const { url, asked } = await extender(t, {
    preempt: ({ NodeNameToMetaVictims = {} }) => ({
      NodeNameToMetaVictims: { b: NodeNameToMetaVictims['b'] },
    }),
    bind: ({ PodName = '', Node = '' }) => {
      void cluster.bind(PodName, Node);
      return { Error: '' };
    },
  });
  await cluster.scheduler(
    configOf([{ urlPrefix: url, preemptVerb: 'preempt', bindVerb: 'bind', nodeCacheCapable: true }]),
  );
  // By itself the scheduler would evict the less important one.
  await cluster.createPod({
    name: 'low',
    priority: 1,
    requests: { cpu: '1' },
    spec: { nodeSelector: { 'kubernetes.io/hostname': 'a' } },
  });
  await cluster.createPod({
    name: 'mid',
    priority: 2,
    requests: { cpu: '1' },
    spec: { nodeSelector: { 'kubernetes.io/hostname': 'b' } },
  });
  t.same([await boundNode(cluster, 'low'), await boundNode(cluster, 'mid')], ['a', 'b']);
  await cluster.createPod({ name: 'high', priority: 100, requests: { cpu: '1' } });
  t.equal(await boundNode(cluster, 'high'), 'b');
  await t.rejects(cluster.pod('mid'), { code: 404 });
  t.same(cluster.bindings, [], 'the scheduler has bound nothing itself');
  t.ok(asked.includes('bind high'));
});
