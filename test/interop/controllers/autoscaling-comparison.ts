/** From the same pods and metrics, both HorizontalPodAutoscaler controllers must derive the same replicas, statuses and events. */
import { writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { formatTime } from '@naru/api';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { componentMain } from '@naru/testkit';
import { endProgram, startProgram } from '../../../bench/program.ts';
import { ORACLE_VERSION, oracleProgram } from '../oracle.ts';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest } from '../differential/apiserver-under-test.ts';
import { contains, MERGE } from '../differential/crd-fixture.ts';
import { cases, type Case, type PodFact } from './autoscaling-cases.ts';

const POLL_MS = 1000;
const POLLS_MAX = 120;
/** A result is final after so many polls without a change, which span several sync periods and policy periods. */
const UNCHANGED_POLLS = 10;
const flags = [
  '--leader-elect=false',
  '--controllers=horizontal-pod-autoscaler-controller',
  '--horizontal-pod-autoscaler-sync-period=2s',
  '--horizontal-pod-autoscaler-downscale-stabilization=1s',
];
const upstreamFlags = [...flags, '--secure-port=0', '--feature-gates=HPAScaleToZero=true'];
const groups = ['metrics.k8s.io/v1beta1', 'custom.metrics.k8s.io/v1beta2', 'external.metrics.k8s.io/v1beta1'] as const;
const hpas = '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers';
const deployments = '/apis/apps/v1/namespaces/default/deployments';

const podName = (of: string, i: number): string => `${of}-${i}`;

/** The response of the metrics APIs. Resource metrics are selected by the case's label, and other metrics are named after the case. */
function answer(url: URL): unknown {
  const { pathname, searchParams } = url;
  const [, , group, version, ...path] = pathname.split('/');
  const apiVersion = `${group}/${version}`;
  if (path.length === 0) return { kind: 'APIResourceList', apiVersion: 'v1', groupVersion: apiVersion, resources: [] };
  const timestamp = formatTime(Date.now());
  if (group === 'metrics.k8s.io') {
    const name = (searchParams.get('labelSelector') ?? '').replace(/^app=/u, '');
    const items = (cases[name]?.pods ?? []).flatMap(({ cpu, memory = '1Mi', side }, i) => {
      if (cpu === undefined) return [];
      const containers = [{ name: 'app', usage: { cpu: `${cpu}m`, memory } }];
      if (side !== undefined) containers.push({ name: 'side', usage: { cpu: `${side}m`, memory: '1Mi' } });
      return [{ metadata: { name: podName(name, i), namespace: 'default' }, timestamp, window: '15s', containers }];
    });
    return { kind: 'PodMetricsList', apiVersion, metadata: {}, items };
  }
  const metricName = path.at(-1) ?? '';
  const { pods = [], values = [] } = cases[metricName] ?? {};
  if (group === 'external.metrics.k8s.io') {
    const items = values.map((value) => ({ metricName, metricLabels: {}, timestamp, value }));
    return { kind: 'ExternalMetricValueList', apiVersion, metadata: {}, items };
  }
  const metric = { name: metricName };
  const items =
    path[2] === 'pods'
      ? pods.flatMap(({ value }, i) => {
          const describedObject = {
            apiVersion: '/v1',
            kind: 'Pod',
            namespace: 'default',
            name: podName(metricName, i),
          };
          return value === undefined ? [] : [{ describedObject, metric, timestamp, value }];
        })
      : values.map((value) => ({ describedObject: { kind: path[2], name: path[3] }, metric, timestamp, value }));
  return { kind: 'MetricValueList', apiVersion, metadata: {}, items };
}

async function serveMetrics(): Promise<Server> {
  const identity = await newSelfSignedCertificate({ commonName: 'metrics', dnsNames: ['metrics'], nowMs: Date.now() });
  const server = createServer(identity, ({ url = '/' }, response) => {
    response.writeHead(200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(answer(new URL(url, 'https://metrics'))));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}

function podOf(name: string, fact: PodFact, i: number): object {
  const { side, requests = true, whole, hasInit, isDeleted } = fact;
  const container = (called: string, cpu: string): object => ({
    name: called,
    image: 'i',
    ...(requests ? { resources: { requests: { cpu, memory: '1Gi' } } } : {}),
  });
  return {
    metadata: {
      name: podName(name, i),
      labels: { app: name },
      ...(isDeleted === undefined ? {} : { finalizers: ['naru.test/stays'] }),
    },
    spec: {
      nodeName: 'nowhere',
      containers: [container('app', '1'), ...(side === undefined ? [] : [container('side', '500m')])],
      ...(whole === undefined ? {} : { resources: { requests: whole } }),
      ...(hasInit === undefined
        ? {}
        : { initContainers: [container('init', '2'), { ...container('proxy', '500m'), restartPolicy: 'Always' }] }),
    },
  };
}

function statusOf({ phase = 'Running', ready = true, age = 3600, since = age - 1 }: PodFact): object {
  const ago = (seconds: number): string => formatTime(Date.now() - seconds * 1000);
  const condition = { type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: ago(since) };
  return { phase, startTime: ago(age), conditions: phase === 'Pending' ? [] : [condition] };
}

interface Autoscaler {
  readonly metadata: { readonly name: string };
  readonly status?: Readonly<Record<string, unknown>> & {
    readonly conditions?: readonly Readonly<Record<'type' | 'status' | 'reason' | 'message', string>>[];
  };
}

interface Event {
  readonly involvedObject: { readonly name: string };
  readonly type: string;
  readonly reason: string;
  readonly message: string;
}

/** An autoscaler's status and events, without times. */
interface Observed {
  readonly conditions: readonly string[];
  readonly events: readonly string[];
  readonly [field: string]: unknown;
}

interface NamedCase extends Case {
  readonly name: string;
}

async function write(
  server: ApiserverUnderTest,
  method: 'POST' | 'PATCH' | 'DELETE',
  path: string,
  body?: object,
): Promise<void> {
  const response = await server.ask({ name: path, method, path, body, ...(method === 'PATCH' ? { type: MERGE } : {}) });
  if (response.status >= 300) throw new Error(`${method} ${path}: ${JSON.stringify(response.body)}`);
}

async function registerMetrics(server: ApiserverUnderTest, port: number): Promise<void> {
  await write(server, 'POST', '/api/v1/namespaces/default/services', {
    metadata: { name: 'metrics' },
    spec: { type: 'ExternalName', externalName: '127.0.0.1' },
  });
  const path = '/apis/apiregistration.k8s.io/v1/apiservices';
  for (const each of groups) {
    const [group, version] = each.split('/');
    const name = `${version}.${group}`;
    await write(server, 'POST', path, {
      metadata: { name },
      spec: {
        group,
        version,
        service: { namespace: 'default', name: 'metrics', port },
        insecureSkipTLSVerify: true,
        groupPriorityMinimum: 100,
        versionPriority: 100,
      },
    });
    await server.ask({ name, method: 'GET', path: `${path}/${name}`, until: contains('"status":"True"') });
  }
}

async function create(
  server: ApiserverUnderTest,
  { name, pods, replicas = pods.length, spec, wasScaledToZero }: NamedCase,
): Promise<void> {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'app', image: 'i' }] } };
  await write(server, 'POST', deployments, {
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template },
  });
  await write(server, 'PATCH', `${deployments}/${name}/status`, { status: { replicas } });
  for (const [i, fact] of pods.entries()) {
    const path = '/api/v1/namespaces/default/pods';
    await write(server, 'POST', path, podOf(name, fact, i));
    await write(server, 'PATCH', `${path}/${podName(name, i)}/status`, { status: statusOf(fact) });
    if (fact.isDeleted === true) await write(server, 'DELETE', `${path}/${podName(name, i)}`);
  }
  await write(server, 'POST', hpas, {
    metadata: { name },
    spec: { scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name }, ...spec },
  });
  if (wasScaledToZero === undefined) return;
  const condition = { type: 'ScaledToZero', status: 'True', reason: 'ScaledToZero', message: 'before' };
  await write(server, 'PATCH', `${hpas}/${name}/status`, { status: { desiredReplicas: 0, conditions: [condition] } });
}

async function startController(side: Side, server: ApiserverUnderTest): Promise<AsyncDisposable> {
  const path = join(server.dir, 'kubeconfig');
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'test', cluster: { server: server.url, 'certificate-authority': join(server.dir, 'ca.crt') } }],
    users: [{ name: 'admin', user: { token: 'secret' } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
    'current-context': 'test',
  };
  await writeFile(path, JSON.stringify(kubeconfig));
  const command: readonly [string, ...string[]] =
    side === 'ours'
      ? [process.execPath, componentMain('controller-manager'), '--healthz-bind-address=127.0.0.1:0', ...flags]
      : [oracleProgram('kube-controller-manager'), ...upstreamFlags];
  const controller = startProgram([...command, `--kubeconfig=${path}`]);
  return { [Symbol.asyncDispose]: async () => await endProgram(controller, 'SIGKILL') };
}

async function snapshot(server: ApiserverUnderTest, requests: readonly NamedCase[]): Promise<Observed[]> {
  const list = async <T>(path: string): Promise<readonly T[]> =>
    (await server.ask({ name: path, method: 'GET', path, part: ['items'] })).body as readonly T[];
  const autoscalers = await list<Autoscaler>(hpas);
  const events = await list<Event>('/api/v1/namespaces/default/events');
  return requests.map(({ name }) => {
    const { status = {} } = autoscalers.find(({ metadata }) => metadata.name === name) ?? {};
    // The oracle's version does not report the observed generation yet.
    const { lastScaleTime, conditions = [], observedGeneration: _generation, ...rest } = status;
    const messages = events
      .filter(({ involvedObject }) => involvedObject.name === name)
      .map(({ type, reason, message }) => `${type} ${reason} ${message}`);
    return {
      ...rest,
      isScaled: lastScaleTime !== undefined,
      conditions: conditions.map((each) => `${each.type} ${each.status} ${each.reason} ${each.message}`),
      events: [...new Set(messages)].toSorted(),
    };
  });
}

/** Runs one side's controller on naru's API server. */
async function observe(side: Side, requests: readonly NamedCase[]): Promise<Observed[]> {
  await using stack = new AsyncDisposableStack();
  const metrics = stack.adopt(await serveMetrics(), (each) => each.close().closeAllConnections());
  const server = stack.use(await ApiserverUnderTest.start('ours'));
  await write(server, 'POST', '/api/v1/namespaces/default/serviceaccounts', { metadata: { name: 'default' } });
  await registerMetrics(server, (metrics.address() as AddressInfo).port);
  for (const each of requests) await create(server, each);
  stack.use(await startController(side, server));
  let observed: Observed[] = [];
  for (let polls = 0, unchanged = 0; unchanged < UNCHANGED_POLLS && polls < POLLS_MAX; polls++) {
    await delay(POLL_MS);
    const previous = observed;
    observed = await snapshot(server, requests);
    const isEvaluated = observed.every(({ conditions }) => conditions.some((each) => each.startsWith('AbleToScale')));
    unchanged = isEvaluated && isDeepStrictEqual(observed, previous) ? unchanged + 1 : 0;
  }
  return observed;
}

export const autoscalingComparison: Comparison<NamedCase, Observed> = {
  name: 'autoscaling',
  setup: [ORACLE_VERSION, upstreamFlags],
  requests: Object.entries(cases).map(([name, each]) => ({ name, ...each })),
  observe,
  check(t, exchanges) {
    // Upstream divides the metric by zero replicas, and reports the smallest integer as the average.
    const withoutOverflow = (observed: Observed): unknown =>
      JSON.parse(JSON.stringify(observed).replace('-9223372036854775808m', '0'));
    for (const { request, ours, upstream } of exchanges) t.same(ours, withoutOverflow(upstream), request.name);
  },
};
