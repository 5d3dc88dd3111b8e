import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import {
  controllerRevisions,
  daemonSets,
  nodes,
  pods,
  type DaemonSet,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { DaemonSetController } from '../src/daemonset/daemon-set-controller.ts';
import { placementOn, targetNodeOf, templateForNode } from '../src/daemonset/plan/placement.ts';
import { planDaemonSet } from '../src/daemonset/plan.ts';
import { planStatus } from '../src/daemonset/plan/status.ts';
import { pod } from './pods.ts';
import { Running } from './running.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);
const HASH = 'controller-revision-hash';

await t.test('the DaemonSet plan', async (t) => {
  const daemonSet: Stored<DaemonSet> = {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: 'agent', uid: 'agent', namespace: 'default', generation: 1 },
    spec: {
      selector: { matchLabels: { app: 'agent' } },
      updateStrategy: { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: 1 } },
      template: { spec: { containers: [], nodeSelector: { os: 'linux' } } },
    },
  };
  const node = (name: string, spec: Node['spec'] = {}, os = 'linux'): Stored<Node> => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, uid: name, labels: { os } },
    spec,
  });
  const observe = (nodes: readonly Stored<Node>[], pods: readonly Stored<Pod>[]) => ({
    daemonSet,
    nodes,
    pods,
    hash: 'new',
    nowMs: NOW_MS,
    backoffLeftMs: () => 0,
  });
  const plan = (
    nodes: readonly Stored<Node>[],
    pods: readonly Stored<Pod>[] = [],
  ): { create: readonly string[]; remove: string[] } => {
    const { create, remove } = planDaemonSet(observe(nodes, pods));
    return { create, remove: remove.map(({ metadata }) => metadata.name ?? '') };
  };
  const daemon = (name: string, on: string, facts: Parameters<typeof pod>[1] = {}): Stored<Pod> =>
    pod(name, { node: on, labels: { [HASH]: 'new' }, ...facts });

  await t.test('creates a pod on each eligible node', (t) => {
    const cordoned = {
      unschedulable: true,
      taints: [{ key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }],
    };
    const mine = { taints: [{ key: 'own', effect: 'NoSchedule' }] };
    const drained = { taints: [{ key: 'own', effect: 'NoExecute' }] };
    t.same(
      plan([
        node('a'),
        node('windows', {}, 'windows'),
        node('cordoned', cordoned),
        node('tainted', mine),
        node('drained', drained),
      ]),
      { create: ['a', 'cordoned'], remove: [] },
    );
    t.same(plan([node('tainted', mine), node('drained', drained)], [daemon('p', 'tainted'), daemon('q', 'drained')]), {
      create: [],
      remove: ['q'],
    });
    t.end();
  });

  await t.test('has one pod per node, and replaces failed ones', (t) => {
    t.same(plan([node('a')], [daemon('p', 'a'), daemon('q', 'a')]).remove.length, 1);
    t.same(plan([node('a')], [daemon('p', 'a', { phase: 'Failed', ready: false })]), { create: [], remove: ['p'] });
    t.same(
      plan([node('a')], [daemon('p', 'a', { deleting: true })]),
      { create: [], remove: [] },
      'no replacement while the old pod terminates',
    );
    t.end();
  });

  await t.test('a rolling update respects maxUnavailable, but replaces unavailable pods at once', (t) => {
    const nodes = [node('a'), node('b'), node('c')];
    const old = { labels: { [HASH]: 'old' } };
    t.equal(plan(nodes, [daemon('p', 'a', old), daemon('q', 'b', old), daemon('r', 'c', old)]).remove.length, 1);
    t.same(plan(nodes, [daemon('p', 'a'), daemon('q', 'b', { ...old, ready: false }), daemon('r', 'c', old)]).remove, [
      'q',
    ]);
    t.same(
      plan(nodes, [daemon('p', 'a', { ready: false }), daemon('q', 'b', old), daemon('r', 'c', old)]).remove,
      [],
      'the update waits until the new pod is ready',
    );
    t.end();
  });

  await t.test('with maxSurge, the new pod is ready before the old one is deleted', (t) => {
    const surging: Stored<DaemonSet> = {
      ...daemonSet,
      spec: {
        ...(daemonSet.spec ?? { selector: {}, template: {} }),
        updateStrategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
      },
    };
    const nodes = [node('a'), node('b')];
    const planned = (pods: readonly Stored<Pod>[]): { create: readonly string[]; remove: unknown[] } => {
      const { create, remove } = planDaemonSet({ ...observe(nodes, pods), daemonSet: surging });
      return { create, remove: remove.map(({ metadata }) => metadata.name) };
    };
    const old = { labels: { [HASH]: 'old' } };
    const [p, q] = [daemon('p', 'a', old), daemon('q', 'b', old)];
    t.same(planned([p, q]), { create: ['a'], remove: [] });
    t.same(
      planned([p, q, daemon('p2', 'a', { ready: false })]),
      { create: [], remove: [] },
      'the old pod stays until the new one is ready',
    );
    t.same(planned([p, q, daemon('p2', 'a')]), { create: [], remove: ['p'] });
    t.same(planned([q, daemon('p2', 'a')]), { create: ['b'], remove: [] });
    t.same(
      planned([daemon('p', 'a', { ...old, ready: false }), q]).create,
      ['a', 'b'],
      'an unavailable pod does not count toward maxSurge',
    );
    t.same(planned([daemon('p2', 'a'), daemon('q', 'b', { ...old, deleting: true })]).create, ['b']);
    t.end();
  });

  const tainted = node('t', { taints: [{ key: 'own', effect: 'NoSchedule' }] });
  const outdated = (name: string, on: string, facts: Parameters<typeof pod>[1] = {}): Stored<Pod> =>
    daemon(name, on, { labels: { [HASH]: 'old' }, ...facts });
  const failed = { phase: 'Failed', ready: false };
  const surge = { maxSurge: 1, maxUnavailable: 0 };
  const [a, b] = [node('a'), node('b')];
  const cases: readonly {
    readonly title: string;
    readonly rollingUpdate?: { readonly maxSurge?: number | string; readonly maxUnavailable?: number };
    readonly nodes: readonly Stored<Node>[];
    readonly pods: readonly Stored<Pod>[];
    readonly backoffMs?: number;
    readonly create?: readonly string[];
    readonly remove?: readonly string[];
  }[] = [
    {
      title: 'replaces a terminal pod whose deletion is stuck',
      nodes: [a],
      pods: [daemon('p', 'a', { ...failed, deleting: true })],
      create: ['a'],
    },
    {
      title: 'keeps the pod with the lower name if two are equally old',
      nodes: [a],
      pods: [daemon('q', 'a'), daemon('p', 'a')],
      remove: ['q'],
    },
    {
      title: 'deletes one failed pod of a node at a time',
      nodes: [a],
      pods: [daemon('p', 'a', failed), daemon('q', 'a', failed)],
      remove: ['p'],
    },
    {
      title: 'updates no pod while another is missing',
      nodes: [a, b],
      pods: [outdated('p', 'a', { ready: false })],
      create: ['b'],
    },
    {
      title: 'deletes an outdated pod on a node with a NoSchedule taint',
      nodes: [a, tainted],
      pods: [daemon('p', 'a'), outdated('q', 't')],
      remove: ['q'],
    },
    {
      title: 'counts an unavailable pod on a tainted node toward maxUnavailable',
      nodes: [a, tainted],
      pods: [outdated('p', 'a'), daemon('q', 't', { ready: false })],
    },
    {
      title: 'counts a terminating pod on a deleted node toward maxUnavailable',
      nodes: [a],
      pods: [outdated('p', 'a'), outdated('q', 'gone', { deleting: true })],
    },
    {
      title: 'deletes an outdated failed pod in spite of the backoff',
      nodes: [a],
      pods: [outdated('p', 'a', failed)],
      backoffMs: 1000,
      remove: ['p'],
    },
    {
      title: 'takes a pod with the current template generation as updated',
      nodes: [a],
      pods: [daemon('p', 'a', { labels: { [HASH]: 'other', 'pod-template-generation': '7' } })],
    },
    {
      title: 'with maxSurge, deletes an outdated pod on a tainted node once the others are available',
      rollingUpdate: surge,
      nodes: [a, tainted],
      pods: [daemon('p', 'a'), outdated('q', 't')],
      remove: ['q'],
    },
    {
      title: 'with maxSurge, keeps an outdated pod on a tainted node while another is unavailable',
      rollingUpdate: surge,
      nodes: [a, tainted],
      pods: [daemon('p', 'a', { ready: false }), outdated('q', 't')],
    },
    {
      title: 'with maxSurge, deletes an unavailable outdated pod on a tainted node at once',
      rollingUpdate: surge,
      nodes: [a, tainted],
      pods: [daemon('p', 'a', { ready: false }), outdated('q', 't', { ready: false })],
      remove: ['q'],
    },
    {
      title: 'with maxSurge, waits for the removal of an outdated pod on a deleted node',
      rollingUpdate: surge,
      nodes: [a],
      pods: [outdated('p', 'a'), outdated('q', 'gone')],
    },
    {
      title: 'with maxSurge, creates no pod beside a failed one during the backoff',
      rollingUpdate: surge,
      nodes: [a],
      pods: [daemon('p', 'a', failed)],
      backoffMs: 1000,
    },
    {
      title: 'with a percentage as maxSurge, keeps the old and the new pod when no node is eligible any more',
      rollingUpdate: { maxSurge: '10%', maxUnavailable: 0 },
      nodes: [tainted],
      pods: [outdated('p', 't'), daemon('q', 't', { ready: false })],
    },
  ];
  for (const {
    title,
    rollingUpdate = { maxUnavailable: 1 },
    backoffMs = 0,
    create = [],
    remove = [],
    ...state
  } of cases)
    await t.test(title, (t) => {
      const planned = planDaemonSet({
        ...observe(state.nodes, state.pods),
        daemonSet: {
          ...daemonSet,
          metadata: { ...daemonSet.metadata, annotations: { 'deprecated.daemonset.template.generation': '7' } },
          spec: { selector: {}, template: {}, updateStrategy: { type: 'RollingUpdate', rollingUpdate } },
        },
        backoffLeftMs: () => backoffMs,
      });
      t.same([planned.create, planned.remove.map(({ metadata }) => metadata.name)], [create, remove]);
      t.end();
    });

  await t.test('counts scheduled, misscheduled, ready and available pods in the status', (t) => {
    t.match(
      planStatus(observe([node('a'), node('b'), node('w', {}, 'windows')], [daemon('p', 'a'), daemon('q', 'w')]), 1),
      {
        desiredNumberScheduled: 2,
        currentNumberScheduled: 1,
        numberMisscheduled: 1,
        numberReady: 1,
        updatedNumberScheduled: 1,
        numberAvailable: 1,
        numberUnavailable: 1,
      },
    );
    t.end();
  });

  await t.test('pins its pods to their nodes by node affinity', (t) => {
    const template = templateForNode(daemonSet, 'a', 'h');
    t.equal(targetNodeOf({ ...pod('x'), ...(template.spec === undefined ? {} : { spec: template.spec }) }), 'a');
    t.ok(template.spec?.tolerations?.some(({ key }) => key === 'node.kubernetes.io/unreachable'));
    t.equal(template.metadata?.labels?.[HASH], 'h');
    const key = 'node.kubernetes.io/not-ready';
    const brief = { key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 60 };
    const nodeSelectorTerms = [{ matchExpressions: [{ key: 'disk', operator: 'Exists' }] }];
    const affinity = { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } };
    const { metadata, spec } = templateForNode(
      {
        ...daemonSet,
        metadata: { ...daemonSet.metadata, annotations: { 'deprecated.daemonset.template.generation': '3' } },
        spec: { ...daemonSet.spec, template: { spec: { containers: [], tolerations: [brief], affinity } } },
      } as Stored<DaemonSet>,
      'a',
      'h',
    );
    t.strictSame(metadata?.labels, { 'pod-template-generation': '3', [HASH]: 'h' });
    t.strictSame(
      spec?.tolerations?.filter((each) => each.key === key),
      [{ key, operator: 'Exists', effect: 'NoExecute' }],
      'the pod tolerates an unready node without a time limit',
    );
    t.strictSame(spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms, [
      { matchFields: [{ key: 'metadata.name', operator: 'In', values: ['a'] }] },
    ]);
    t.end();
  });
});

await t.test('pods that a kubelet rejects are recreated with backoff', async (t) => {
  await using running = await Running.start((context) => [new DaemonSetController(context)]);
  const { client, clock } = running;
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' } });
  await client.create(daemonSets, {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: 'agent', namespace: 'default' },
    spec: {
      selector: { matchLabels: { app: 'agent' } },
      template: { metadata: { labels: { app: 'agent' } }, spec: { containers: [{ name: 'c', image: 'i' }] } },
    },
  });
  const uids = new Set<string>();
  const startMs = clock.now();
  while (clock.now() - startMs < 60_000) {
    for (const each of await running.pods()) {
      uids.add(each.metadata.uid ?? '');
      if (each.status?.phase !== 'Failed') await running.report(each, { phase: 'Failed', reason: 'OutOfcpu' });
    }
    await clock.advance(500);
  }
  t.ok(uids.size >= 4 && uids.size <= 9, `${uids.size} pods in a minute`);
  t.ok((await running.reasons('agent')).includes('FailedDaemonPod'));
});

await t.test('the DaemonSet controller', async (t) => {
  const namespace = 'default';
  const template = (image: string) => ({
    metadata: { labels: { app: 'agent' } },
    spec: { containers: [{ name: 'c', image }] },
  });
  async function start(spec: Partial<NonNullable<DaemonSet['spec']>> = {}): Promise<Running> {
    const running = await Running.start((context) => [new DaemonSetController(context)]);
    await running.client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n' } });
    await running.client.create(daemonSets, {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { name: 'agent', namespace, finalizers: ['example.com/a'] },
      spec: { selector: { matchLabels: { app: 'agent' } }, template: template('v1'), ...spec },
    });
    await settle();
    return running;
  }
  async function changeTemplate({ client }: Running, generation: number): Promise<void> {
    const patch = { metadata: { generation }, spec: { template: template(`v${generation}`) } };
    await client.patch(daemonSets, 'agent', 'merge', patch, { namespace });
    await settle();
  }
  const statusOf = async ({ client }: Running): Promise<DaemonSet['status']> =>
    (await client.get(daemonSets, 'agent', { namespace })).status;
  const revisionsOf = async ({ client }: Running): Promise<number[]> =>
    (await client.list(controllerRevisions)).items.map(({ revision }) => revision).sort((a, b) => a - b);

  await t.test('counts a revision that still has pods toward revisionHistoryLimit', async (t) => {
    await using running = await start({ revisionHistoryLimit: 2, updateStrategy: { type: 'OnDelete' } });
    for (const generation of [2, 3, 4]) await changeTemplate(running, generation);
    t.same(await revisionsOf(running), [1, 3, 4]);
  });

  await t.test('merges duplicate revisions without restarting their pods', async (t) => {
    await using running = await start();
    const uids = async (): Promise<string[]> => (await running.pods()).map(({ metadata }) => metadata.uid);
    const before = await uids();
    const [first] = (await running.client.list(controllerRevisions)).items;
    assert(first !== undefined);
    const metadata = { name: 'restored', namespace, labels: { app: 'agent', [HASH]: 'restored' } };
    await running.client.create(controllerRevisions, { ...first, metadata, revision: 5 });
    await settle();
    t.same(await revisionsOf(running), [5]);
    t.same(await uids(), before);
    t.equal((await running.pods())[0]?.metadata.labels?.[HASH], 'restored');
  });

  await t.test('does not count a duplicate revision toward revisionHistoryLimit', async (t) => {
    await using running = await start({ revisionHistoryLimit: 1 });
    await changeTemplate(running, 2);
    const latest = (await running.client.list(controllerRevisions)).items.find(({ revision }) => revision === 2);
    assert(latest !== undefined);
    const metadata = { name: 'restored', namespace, labels: { app: 'agent', [HASH]: 'restored' } };
    await running.client.create(controllerRevisions, { ...latest, metadata, revision: 5 });
    await settle();
    t.same(await revisionsOf(running), [1, 5]);
  });

  await t.test('updates the status while old revisions cannot be deleted', async (t) => {
    await using running = await start({ revisionHistoryLimit: 0 });
    running.server.reactor = ({ method, path }, response) =>
      method === 'DELETE' && path.includes('/controllerrevisions/') && response.writeHead(403).end().writableEnded;
    for (const generation of [2, 3]) await changeTemplate(running, generation);
    t.match(await statusOf(running), { observedGeneration: 3, updatedNumberScheduled: 1 });
  });

  await t.test('does not report a generation as observed while it waits for its pod watch', async (t) => {
    await using running = await start();
    running.server.reactor = ({ method, path }, response) =>
      method === 'GET' && path === '/api/v1/pods' && response.writeHead(500).end().writableEnded;
    running.server.endWatches();
    await running.clock.advance(5000);
    await changeTemplate(running, 2);
    await changeTemplate(running, 3);
    t.equal((await statusOf(running))?.observedGeneration, 2);
  });

  await t.test('leaves the status alone once the DaemonSet is being deleted', async (t) => {
    await using running = await start();
    const { client } = running;
    const before = await statusOf(running);
    await client.delete(daemonSets, 'agent', { namespace });
    await settle();
    for (const { metadata } of await running.pods()) await client.delete(pods, metadata.name, { namespace });
    await settle();
    t.same(await statusOf(running), before);
  });
});

await t.test('under virtual time, a DaemonSet on many nodes needs no timer for its next step', async (t) => {
  await using running = await Running.start((context) => [new DaemonSetController(context)]);
  const { client } = running;
  const addNode = async (_: unknown, i: number): Promise<Node> =>
    await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: `n${i}`, labels: { n: `${i}` } } });
  await Promise.all(Array.from({ length: 100 }, addNode));
  await client.create(daemonSets, {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: 'agent', namespace: 'default' },
    spec: {
      selector: { matchLabels: { app: 'agent' } },
      template: {
        metadata: { labels: { app: 'agent' } },
        spec: { nodeSelector: { n: '0' }, containers: [{ name: 'c', image: 'i' }] },
      },
    },
  });
  await settle();
  for (const each of await running.pods()) await running.report(each, pod('ready').status ?? {});
  await settle();
  t.equal((await client.get(daemonSets, 'agent', { namespace: 'default' })).status?.numberReady, 1);
});

await t.test('only a daemon pod on the host network tolerates the network-unavailable taint', async (t) => {
  const taints = [{ key: 'node.kubernetes.io/network-unavailable', effect: 'NoSchedule' }];
  const placement = (fields: object) =>
    placementOn(
      {
        apiVersion: 'apps/v1',
        kind: 'DaemonSet',
        metadata: { name: 'd', uid: 'd' },
        spec: { selector: {}, template: { spec: { containers: [], ...fields } } },
      },
      { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n', uid: 'n' }, spec: { taints } },
    );
  t.same(placement({ hostNetwork: true }), { shouldRun: true, shouldContinueRunning: true });
  t.same(placement({}), { shouldRun: false, shouldContinueRunning: true });
});
