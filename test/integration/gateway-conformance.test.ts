// The behavior that Gateway API v1.6's core conformance tests for HTTP and gRPC require, with the ingress beside an embedded cluster.
// Each test is named after its upstream counterpart and has its own namespace. test/e2e/clients.test.ts covers the way through kube-proxy.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { slow } from '@naru/testkit/scale';
import type { AddressInfo } from 'node:net';
import {
  customResourceDefinitions,
  endpoints,
  endpointSlices,
  namespaces,
  pods,
  secrets,
  services,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { start as startEmbedded } from '@naru/embedded';
import { start as startIngress, type RunningIngress } from '@naru/ingress';
import { selfSignedCertificate, testEnvironment } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import {
  gatewayClasses,
  gatewayController,
  gateways,
  grpcRoutes,
  httpRoutes,
  referenceGrants,
  type Gateway,
  type GatewayRoute,
  type Listener,
  type ObjectReference,
  type ReferenceGrant,
  type RouteRule,
} from '../../packages/ingress/src/plan/gateway/objects.ts';
import {
  ask,
  call,
  definitionOf,
  exact,
  gatewayResources,
  prefix,
  reasons,
  ruleTo,
  startGrpcBackend,
  startHttpBackend,
  type Question,
  type TestBackend,
} from '../../packages/ingress/test/gateway-fixtures.ts';
import { underTest } from '../../packages/ingress/test/proxy-under-test.ts';

/** Nothing binds these ports: see `Scope.endpoint`. */
const HTTP_PORT = 8080;
const HTTPS_PORT = 8443;
const GROUP = 'gateway.networking.k8s.io';
/** Longer than the delays with which the ingress batches changes. */
const BATCHING_MS = 200;

await using cleanup = new AsyncDisposableStack();
const backends = new Map<string, TestBackend>();
for (const name of ['a', 'b', 'c']) {
  backends.set(name, cleanup.use(await startHttpBackend(name)));
  backends.set(`grpc-${name}`, cleanup.use(await startGrpcBackend(name)));
}
const cluster = cleanup.use(await startEmbedded({ nodes: 1, time: 'frozen', seed: 1 }, testEnvironment()));
const client = cleanup.use(new RestClient(cluster.api));
for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));

async function runIngress(): Promise<RunningIngress> {
  const address = { host: '127.0.0.1', port: 0 };
  const options = {
    api: cluster.api,
    http: address,
    https: address,
    publishAddress: address.host,
    podNetworkAddress: address.host,
    ingressClass: 'naru',
    timeoutMs: 60_000,
    accessLog: false,
    healthz: undefined,
    ...underTest,
  };
  return cleanup.use(await startIngress(options, testEnvironment(cluster.time.environmentOf('ingress'))));
}

/** Lets the cluster and the ingress act on all writes so far. */
async function converge(): Promise<void> {
  const reloads = await ingress.configured();
  await cluster.advance(BATCHING_MS);
  // nginx and HAProxy open a Gateway's ports in real time.
  if ((await ingress.configured()) > reloads) await converge();
}

await cluster.settle();
let ingress = await runIngress();
await converge();
const certificate = await selfSignedCertificate('shop.test', ['shop.test', 'blog.test', 'other.test']);

const http = (change: Partial<Listener> = {}): Listener => ({
  name: 'http',
  protocol: 'HTTP',
  port: HTTP_PORT,
  ...change,
});
const https = (ref: ObjectReference, change: Partial<Listener> = {}): Listener =>
  http({ name: 'https', protocol: 'HTTPS', port: HTTPS_PORT, tls: { certificateRefs: [ref] }, ...change });
const header = (name: string, value: string): { readonly name: string; readonly value: string } => ({ name, value });
const valid = { Accepted: 'True Accepted', ResolvedRefs: 'True ResolvedRefs' };
const served = { ...valid, Programmed: 'True Programmed' };

type Outcomes = readonly (readonly [Question, string | number])[];

/** One namespace, and assertions on its objects. */
class Scope {
  readonly namespace: string;
  readonly #t: Test;

  constructor(test: Test, namespace: string) {
    this.#t = test;
    this.namespace = namespace;
  }

  async init(): Promise<this> {
    await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: this.namespace } });
    return this;
  }

  async neighbor(): Promise<Scope> {
    return await new Scope(this.#t, `${this.namespace}-2`).init();
  }

  async create(resource: Resource, name: string, fields: object, labels: Record<string, string> = {}): Promise<void> {
    const { group, version, kind, namespaced } = resource;
    const metadata = { name, labels, ...(namespaced ? { namespace: this.namespace } : {}) };
    await client.create(resource, {
      apiVersion: group === '' ? version : `${group}/${version}`,
      kind,
      metadata,
      ...fields,
    });
  }

  async get<T extends KubeObject>(resource: Resource<T>, name: string): Promise<T> {
    return await client.get(resource, name, resource.namespaced ? { namespace: this.namespace } : {});
  }

  async patch(resource: Resource, name: string, spec: object): Promise<void> {
    await client.patch(resource, name, 'merge', { spec }, resource.namespaced ? { namespace: this.namespace } : {});
  }

  async slice(service: string, backend = service): Promise<void> {
    const fields = {
      addressType: 'IPv4',
      ports: [{ port: backends.get(backend)?.port }],
      endpoints: [{ addresses: ['127.0.0.1'] }],
    };
    await this.create(endpointSlices, service, fields, { 'kubernetes.io/service-name': service });
  }

  async backends(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      await this.create(services, name, { spec: { clusterIP: 'None', ports: [{ port: 80 }] } });
      await this.slice(name);
    }
  }

  async secret(name = 'tls', { cert, key } = certificate): Promise<void> {
    await this.create(secrets, name, { type: 'kubernetes.io/tls', stringData: { 'tls.crt': cert, 'tls.key': key } });
  }

  async grant(
    name: string,
    from: ReferenceGrant['spec']['from'][number],
    to: ReferenceGrant['spec']['to'][number],
  ): Promise<void> {
    await this.create(referenceGrants, name, { spec: { from: [from], to: [to] } });
  }

  async gateway(
    listeners: readonly Listener[] = [http()],
    name = 'web',
    more: Partial<Gateway['spec']> = {},
  ): Promise<void> {
    await this.create(gateways, name, { spec: { gatewayClassName: 'naru', listeners, ...more } });
    if (listeners.some(({ protocol }) => protocol === 'HTTPS')) await this.httpsOpened(name);
  }

  /** The ingress generates a key for each HTTPS port on another thread, which cluster time does not wait for. */
  async httpsOpened(name = 'web'): Promise<void> {
    await converge();
    const fieldSelector = `metadata.name=${name}`;
    for await (const { type, object } of client.watch(gateways, { namespace: this.namespace, fieldSelector }))
      if (type !== 'BOOKMARK' && object.status?.conditions?.[0]?.observedGeneration === object.metadata.generation)
        return;
  }

  async route(name: string, spec: GatewayRoute['spec'], resource = httpRoutes): Promise<void> {
    await this.create(resource, name, { spec: { parentRefs: [{ name: 'web' }], ...spec } });
  }

  /** The default Gateway with one route, and the Services that it names. */
  async serve(rules: readonly RouteRule[], resource = httpRoutes): Promise<void> {
    const names = new Set(rules.flatMap(({ backendRefs = [] }) => backendRefs.map(({ name }) => name)));
    await this.backends(...[...names].filter((name) => backends.has(name)));
    await this.gateway();
    await this.route('route', { rules }, resource);
  }

  /** Asserts that the value has the expected fields once the cluster has converged. */
  async shows(read: () => Promise<unknown>, expected: unknown, what: string): Promise<void> {
    await converge();
    this.#t.strictSame(pick(await read(), expected), expected, what);
  }

  async gatewayIs(expected: object, name = 'web'): Promise<void> {
    await this.shows(
      async () => reasons((await this.get(gateways, name)).status?.conditions),
      expected,
      `Gateway ${name}`,
    );
  }

  async listenersAre(expected: readonly object[], name = 'web'): Promise<void> {
    const read = async (): Promise<unknown> =>
      (await this.get(gateways, name)).status?.listeners?.map(({ conditions, supportedKinds, ...rest }) => ({
        ...rest,
        ...reasons(conditions),
        kinds: supportedKinds.map(({ kind }) => kind),
      }));
    await this.shows(read, expected, `listeners of ${name}`);
  }

  async routeIs(expected: readonly object[], name = 'route', resource = httpRoutes): Promise<void> {
    const read = async (): Promise<unknown> =>
      (await this.get(resource, name)).status?.parents.map(({ conditions }) => reasons(conditions));
    await this.shows(read, expected, `route ${name}`);
  }

  /** The address in a programmed Gateway's status. */
  async address(name = 'web'): Promise<string | undefined> {
    await this.gatewayIs({ Programmed: 'True Programmed' }, name);
    return (await this.get(gateways, name)).status?.addresses?.[0]?.value;
  }

  /** The HOST:PORT to which kube-proxy would forward a connection to a port of the Gateway's address. */
  async endpoint(name = 'web', port = HTTP_PORT): Promise<string | undefined> {
    const address = await this.address(name);
    const { namespace } = this;
    const service = (await client.list(services, { namespace })).items.find(
      ({ status }) => address !== undefined && status?.loadBalancer?.ingress?.[0]?.ip === address,
    );
    const portName = service?.spec?.ports?.find((each) => each.port === port)?.name;
    const labelSelector = `kubernetes.io/service-name=${service?.metadata.name}`;
    const [slice] = (await client.list(endpointSlices, { namespace, labelSelector })).items;
    const host = slice?.endpoints?.find(({ conditions }) => conditions?.ready !== false)?.addresses[0];
    const targetPort = slice?.ports?.find((each) => each.name === portName)?.port;
    return host === undefined || targetPort === undefined ? undefined : `${host}:${targetPort}`;
  }

  async target(name = 'web', port = HTTP_PORT): Promise<string> {
    const endpoint = await this.endpoint(name, port);
    if (endpoint === undefined) throw new Error(`port ${port} of Gateway ${name} has no endpoint`);
    return endpoint;
  }

  async answers(outcomes: Outcomes, name = 'web', port = HTTP_PORT): Promise<void> {
    const target = await this.target(name, port);
    for (const [question, expected] of outcomes) {
      const { ca: _ca, ...shown } = question;
      this.#t.equal((await ask(target, question)).outcome, expected, JSON.stringify(shown));
    }
  }

  async calls(outcomes: Outcomes): Promise<void> {
    const target = await this.target();
    for (const [question, expected] of outcomes)
      this.#t.strictSame(await call(target, question), [expected], JSON.stringify(question));
  }
}

/** The parts of a value that the expectation mentions. Arrays keep their length. */
function pick(value: unknown, expected: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(expected)) return value.map((each, i) => pick(each, expected[i]));
  if (typeof value !== 'object' || value === null || typeof expected !== 'object' || expected === null) return value;
  return Object.fromEntries(Object.entries(expected).map(([key, each]) => [key, pick(Reflect.get(value, key), each)]));
}

async function conforms(name: string, body: (scope: Scope, t: Test) => Promise<void>, options = {}): Promise<void> {
  await t.test(name, options, async (t) => await body(await new Scope(t, name.toLowerCase()).init(), t));
}

// First, so that the restarted ingress has no HTTPS listeners to open.
await t.test("a Gateway's address survives a restart of the ingress, and is released with the Gateway", async (t) => {
  const s = await new Scope(t, 'lifetime').init();
  await s.serve([ruleTo('a')]);
  const address = await s.address();
  await ingress[Symbol.asyncDispose]();
  ingress = await runIngress();
  await s.answers([[{}, 'a']]);
  t.equal(await s.address(), address);
  const { namespace } = s;
  await client.delete(gateways, 'web', { namespace });
  await s.routeIs([]);
  for (const resource of [services, endpointSlices] as Resource[])
    await s.shows(
      async () => (await client.list(resource, { namespace })).items.map(({ metadata }) => metadata.name),
      ['a'],
      resource.resource,
    );
});

await conforms('GatewayListenerUnsupportedProtocol', async (s) => {
  const odd = http({ name: 'odd', protocol: 'example.test/Odd', port: 1234 });
  const refused = { Accepted: 'False UnsupportedProtocol', kinds: [], attachedRoutes: 0 };
  await s.gateway([odd], 'none');
  await s.gateway([http(), odd], 'some');
  await s.gatewayIs({ Accepted: 'False ListenersNotValid' }, 'none');
  await s.listenersAre([refused], 'none');
  await s.gatewayIs({ Accepted: 'True ListenersNotValid' }, 'some');
  await s.listenersAre([{ ...valid, kinds: ['HTTPRoute', 'GRPCRoute'] }, refused], 'some');
});

await conforms('GatewayInvalidRouteKind', async (s) => {
  const allowing = (...kinds: string[]): Listener[] => [
    http({ allowedRoutes: { kinds: kinds.map((kind) => ({ kind })) } }),
  ];
  await s.gateway(allowing('Boat'), 'none');
  await s.gateway(allowing('Boat', 'HTTPRoute'), 'some');
  await s.listenersAre([{ ResolvedRefs: 'False InvalidRouteKinds', kinds: [] }], 'none');
  await s.listenersAre([{ ResolvedRefs: 'False InvalidRouteKinds', kinds: ['HTTPRoute'] }], 'some');
});

await conforms('GatewayInvalidTLSConfiguration', async (s) => {
  await s.secret();
  await s.secret('garbage', { cert: 'no certificate', key: 'no key' });
  const refs = [
    { name: 'missing' },
    { name: 'tls', group: 'odd.test' },
    { name: 'tls', kind: 'Boat' },
    { name: 'garbage' },
  ];
  await s.gateway([...refs, { name: 'tls' }].map((ref, i) => https(ref, { name: `l${i}`, hostname: `l${i}.test` })));
  await s.listenersAre([...refs.map(() => ({ ResolvedRefs: 'False InvalidCertificateRef' })), served]);
});

await conforms('GatewayInvalidParametersRef', async (s) => {
  await s.gateway([http()], 'web', {
    infrastructure: { parametersRef: { group: 'odd.test', kind: 'Boat', name: 'x' } },
  });
  await s.gatewayIs({ Accepted: 'False InvalidParameters' });
});

await conforms('GatewayModifyListeners', async (s, t) => {
  await s.secret();
  await s.serve([ruleTo('a')]);
  await s.target();
  const state = { ...served, attachedRoutes: 1 };
  await s.patch(gateways, 'web', { listeners: [http(), https({ name: 'tls' })] });
  await s.httpsOpened();
  await s.listenersAre([
    { name: 'http', ...state },
    { name: 'https', ...state },
  ]);
  await s.answers([[{ host: 'shop.test', ca: certificate.cert }, 'a']], 'web', HTTPS_PORT);
  await s.patch(gateways, 'web', { listeners: [https({ name: 'tls' })] });
  await s.listenersAre([{ name: 'https', ...state }]);
  t.equal(await s.endpoint(), undefined, 'the removed port has no endpoint');
});

/** Changes the spec, and asserts that every condition reports the new generation. */
async function bumpsGeneration(s: Scope, resource: Resource, name: string, spec: object): Promise<void> {
  const generations = async (): Promise<unknown> => [
    ...new Set(JSON.stringify(await s.get(resource, name)).match(/(?<="observedGeneration":)\d+/gu)),
  ];
  await s.shows(generations, ['1'], 'before');
  await s.patch(resource, name, spec);
  await s.shows(generations, ['2'], 'after');
}

await conforms('GatewayObservedGenerationBump', async (s) => {
  await s.gateway();
  await bumpsGeneration(s, gateways, 'web', { listeners: [http(), http({ name: 'more', hostname: 'more.test' })] });
});

await conforms('GatewayClassObservedGenerationBump', async (s) => {
  await s.get(gatewayClasses, 'naru');
  await s.create(gatewayClasses, 'second', { spec: { controllerName: gatewayController } });
  await bumpsGeneration(s, gatewayClasses, 'second', { description: 'changed' });
});

await conforms('HTTPRouteObservedGenerationBump', async (s) => {
  await s.serve([ruleTo('a')]);
  await bumpsGeneration(s, httpRoutes, 'route', { rules: [ruleTo('a', prefix('/new'))] });
});

type Grant = readonly [ReferenceGrant['spec']['from'][number], ReferenceGrant['spec']['to'][number]];

/** Creates grants in `far` that each differ from a valid one in one field, and a valid one in the wrong namespace. */
async function nearMisses(s: Scope, far: Scope, [from, to]: Grant): Promise<void> {
  const misses: Grant[] = [
    ...[{ group: 'odd.test' }, { kind: 'Boat' }, { namespace: 'default' }].map((each): Grant => [
      { ...from, ...each },
      to,
    ]),
    ...[{ group: 'odd.test' }, { kind: 'Boat' }, { name: 'another' }].map((each): Grant => [from, { ...to, ...each }]),
  ];
  for (const [i, miss] of misses.entries()) await far.grant(`miss-${i}`, ...miss);
  await s.grant('misplaced', from, to);
}

async function secretGrantCase(
  name: string,
  expected: object,
  grant: (s: Scope, far: Scope, grant: Grant) => Promise<void>,
): Promise<void> {
  await conforms(name, async (s) => {
    const far = await s.neighbor();
    await far.secret();
    await grant(s, far, [
      { group: GROUP, kind: 'Gateway', namespace: s.namespace },
      { group: '', kind: 'Secret' },
    ]);
    await s.gateway([https({ name: 'tls', namespace: far.namespace })]);
    await s.listenersAre([expected]);
  });
}

const notPermitted = { ResolvedRefs: 'False RefNotPermitted' };
await secretGrantCase('GatewaySecretMissingReferenceGrant', notPermitted, async () => undefined);
await secretGrantCase('GatewaySecretInvalidReferenceGrant', notPermitted, nearMisses);
await secretGrantCase(
  'GatewaySecretReferenceGrantAllInNamespace',
  served,
  async (_s, far, grant) => await far.grant('all', ...grant),
);
await secretGrantCase('GatewaySecretReferenceGrantSpecific', served, async (_s, far, [from, to]) => {
  await far.grant('one', from, { ...to, name: 'tls' });
});

const selecting = (namespace: string): Partial<Listener> => ({
  allowedRoutes: {
    namespaces: { from: 'Selector', selector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } } },
  },
});

await conforms('GatewayWithAttachedRoutes', async (s) => {
  await s.backends('a');
  await s.gateway([http({ hostname: 'shop.test', ...selecting(s.namespace) })]);
  await s.route('first', { rules: [ruleTo('a')] });
  await s.listenersAre([{ ...valid, attachedRoutes: 1 }]);
  await s.route('elsewhere', { hostnames: ['blog.test'], rules: [ruleTo('a')] });
  await s.route('second', { rules: [ruleTo('a')] });
  await s.listenersAre([{ ...valid, attachedRoutes: 2 }]);
  await s.gateway([https({ name: 'missing' })], 'broken');
  await s.route('broken', { parentRefs: [{ name: 'broken' }], rules: [ruleTo('missing')] });
  await s.listenersAre(
    [{ Programmed: 'False Invalid', ResolvedRefs: 'False InvalidCertificateRef', attachedRoutes: 1 }],
    'broken',
  );
  await s.routeIs([{ ResolvedRefs: 'False BackendNotFound' }], 'broken');
});

await conforms('HTTPRouteSimpleSameNamespace', async (s) => {
  await s.serve([ruleTo('a')]);
  await s.routeIs([valid]);
  await s.answers([[{}, 'a']]);
});

await conforms('HTTPRouteCrossNamespace', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await s.gateway([http(selecting(far.namespace))]);
  await far.route('route', { parentRefs: [{ name: 'web', namespace: s.namespace }], rules: [ruleTo('a')] });
  await far.routeIs([valid]);
  await s.answers([[{}, 'a']]);
});

await conforms('HTTPRouteInvalidCrossNamespaceParentRef', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await s.gateway();
  await far.route('route', { parentRefs: [{ name: 'web', namespace: s.namespace }], rules: [ruleTo('a')] });
  await far.routeIs([{ ...valid, Accepted: 'False NotAllowedByListeners' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

await conforms('HTTPRouteDisallowedKind', async (s) => {
  await s.backends('a');
  await s.gateway([
    http({ protocol: 'TLS', tls: { mode: 'Passthrough' }, allowedRoutes: { kinds: [{ kind: 'TLSRoute' }] } }),
  ]);
  await s.route('route', { rules: [ruleTo('a')] });
  await s.routeIs([{ ...valid, Accepted: 'False NotAllowedByListeners' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

await conforms('HTTPRouteInvalidParentRefNotMatchingSectionName', async (s) => {
  await s.gateway();
  await s.route('route', { parentRefs: [{ name: 'web', sectionName: 'other' }], rules: [ruleTo('a')] });
  await s.routeIs([{ Accepted: 'False NoMatchingParent' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

const paths = (outcomes: Readonly<Record<string, string | number>>, question: Question = {}): Outcomes =>
  Object.entries(outcomes).map(([path, outcome]) => [{ ...question, path }, outcome]);
const hosts = (outcomes: Readonly<Record<string, string | number>>, question: Question = {}): Outcomes =>
  Object.entries(outcomes).map(([host, outcome]) => [{ ...question, host }, outcome]);

await conforms('HTTPRouteExactPathMatching', async (s) => {
  await s.serve([ruleTo('a', exact('/cart')), ruleTo('b', exact('/pay'))]);
  await s.answers(paths({ '/cart': 'a', '/pay': 'b', '/': 404, '/cart/1': 404, '/pay/': 404, '/Pay': 404 }));
});

await conforms('HTTPRouteMatching', async (s) => {
  await s.serve([
    ruleTo('a', prefix('/'), { headers: [header('track', 'stable')] }),
    ruleTo('b', prefix('/next'), { headers: [header('track', 'next')] }),
  ]);
  await s.answers([
    ...paths({ '/': 'a', '/x': 'a', '/next': 'b', '/next/': 'b', '/next/x': 'b', '/nextx': 'a', '/x/next': 'a' }),
    [{ headers: { Track: 'stable' } }, 'a'],
    [{ headers: { Track: 'next' } }, 'b'],
  ]);
});

await conforms('HTTPRoutePathMatchOrder', async (s) => {
  await s.serve([
    ruleTo('a', exact('/p'), prefix('/p/deep/er')),
    ruleTo('b', exact('/p/exact'), prefix('/p/deep/')),
    ruleTo('c', exact('/p/exact/one'), prefix('/p/')),
  ]);
  await s.answers(
    paths({ '/p': 'a', '/p/exact': 'b', '/p/exact/one': 'c', '/p/deep/er/x': 'a', '/p/deep/x': 'b', '/p/x': 'c' }),
  );
});

await conforms('HTTPRouteMatchingAcrossRoutes', async (s) => {
  await s.backends('a', 'b');
  await s.gateway();
  await s.route('one', {
    hostnames: ['shop.test', 'blog.test'],
    rules: [ruleTo('a', prefix('/'), { headers: [header('track', 'stable')] })],
  });
  await s.route('two', {
    hostnames: ['shop.test'],
    rules: [ruleTo('b', prefix('/next'), { headers: [header('track', 'next')] })],
  });
  await s.answers([
    ...paths({ '/next': 'b', '/next/x': 'b', '/': 'a', '/x': 'a' }, { host: 'shop.test' }),
    ...paths({ '/next': 'a', '/x': 'a' }, { host: 'blog.test' }),
    ...hosts({ 'shop.test': 'b', 'blog.test': 'a' }, { headers: { Track: 'next' } }),
  ]);
});

function headerRules(a: string, b: string): RouteRule[] {
  return [
    ruleTo(a, { headers: [header('track', '1')] }),
    ruleTo(b, { headers: [header('track', '2')] }),
    ruleTo(a, { headers: [header('track', '2'), header('zone', 'mid')] }),
    ruleTo(a, { headers: [header('zone', 'north')] }, { headers: [header('zone', 'south')] }),
    ruleTo(b, { headers: [header('zone', 'east')] }, { headers: [header('zone', 'west')] }),
  ];
}

function headerOutcomes(unmatched: string | number): Outcomes {
  return [
    [{ headers: { Track: '1' } }, 'a'],
    [{ headers: { Track: '2' } }, 'b'],
    [{ headers: { Track: '2', Zone: 'mid' } }, 'a'],
    [{ headers: { Track: '2', Zone: 'north' } }, 'b'],
    [{ headers: { Other: '1' } }, unmatched],
    ...Object.entries({ north: 'a', south: 'a', east: 'b', west: 'b', mid: unmatched }).map(
      ([Zone, outcome]) => [{ headers: { Zone } }, outcome] as const,
    ),
  ];
}

await conforms('HTTPRouteHeaderMatching', async (s) => {
  await s.serve(headerRules('a', 'b'));
  await s.answers(headerOutcomes(404));
});

await conforms('HTTPRouteHostnameIntersection', async (s) => {
  await s.backends('a');
  await s.gateway(
    ['www.shop.test', '*.blog.test', '*.wiki.test'].map((hostname, i) => http({ name: `l${i}`, hostname })),
  );
  const routes = {
    same: ['no.test', '*.no.test', 'www.shop.test'],
    inside: ['no.test', 'blog.test', 'x.blog.test', 'x.y.blog.test'],
    around: ['no.test', '*.shop.test'],
    wild: ['*.wiki.test'],
    apart: ['no.test', 'blog.test'],
  };
  for (const [name, hostnames] of Object.entries(routes))
    await s.route(name, { hostnames, rules: [ruleTo('a', prefix(`/${name}`))] });
  await s.routeIs([{ Accepted: 'False NoMatchingListenerHostname' }], 'apart');
  await s.listenersAre([{ attachedRoutes: 2 }, { attachedRoutes: 1 }, { attachedRoutes: 1 }]);
  await s.answers([
    ...hosts(
      { 'www.shop.test': 'a', 'www.shop.test:1234': 'a', 'no.test': 404, 'x.no.test': 404, 'x.blog.test': 404 },
      { path: '/same' },
    ),
    ...hosts({ 'x.blog.test': 'a', 'x.y.blog.test': 'a', 'blog.test': 404, 'www.shop.test': 404 }, { path: '/inside' }),
    ...hosts({ 'www.shop.test': 'a', 'x.shop.test': 404, 'no.test': 404 }, { path: '/around' }),
    ...hosts({ 'x.wiki.test': 'a', 'x.y.wiki.test': 'a', 'wiki.test': 404, 'x.blog.test': 404 }, { path: '/wild' }),
    ...hosts({ 'no.test': 404, 'blog.test': 404, 'www.shop.test': 404 }, { path: '/apart' }),
  ]);
});

/** Listeners with overlapping hostnames, and routes that select them by name. */
async function listenerHostnames(s: Scope, resource: typeof httpRoutes, backendPrefix: string): Promise<void> {
  await s.gateway(
    ['shop.test', 'www.shop.test', '*.shop.test', '*.blog.test'].map((hostname, i) =>
      http({ name: `l${i}`, hostname }),
    ),
  );
  for (const [name, sections] of Object.entries({ a: ['l0'], b: ['l1'], c: ['l2', 'l3'] })) {
    await s.backends(backendPrefix + name);
    const parentRefs = sections.map((sectionName) => ({ name: 'web', sectionName }));
    await s.route(name, { parentRefs, rules: [ruleTo(backendPrefix + name)] }, resource);
    await s.routeIs(
      sections.map(() => valid),
      name,
      resource,
    );
  }
}

const byListener = {
  'shop.test': 'a',
  'www.shop.test': 'b',
  'x.shop.test': 'c',
  'x.y.shop.test': 'c',
  'x.y.blog.test': 'c',
};

await conforms('HTTPRouteListenerHostnameMatching', async (s) => {
  await listenerHostnames(s, httpRoutes, '');
  await s.answers(hosts({ ...byListener, 'blog.test': 404, 'no.test': 404 }));
});

await conforms('HTTPRouteHTTPSListener', async (s) => {
  await s.backends('a', 'b');
  await s.secret();
  await s.gateway([https({ name: 'tls' }), https({ name: 'tls' }, { name: 'blog', hostname: 'blog.test' })]);
  await s.route('shop', { hostnames: ['shop.test'], rules: [ruleTo('a')] });
  await s.route('blog', { parentRefs: [{ name: 'web', sectionName: 'blog' }], rules: [ruleTo('b')] });
  await s.answers(
    hosts({ 'shop.test': 'a', 'blog.test': 'b', 'other.test': 404 }, { ca: certificate.cert }),
    'web',
    HTTPS_PORT,
  );
});

await conforms('HTTPRouteMultipleGateways', async (s, t) => {
  await s.serve([ruleTo('a')]);
  await s.backends('b', 'c');
  await s.gateway([http()], 'second');
  await s.route('second', { parentRefs: [{ name: 'second' }], rules: [ruleTo('b')] });
  await s.route('both', { parentRefs: [{ name: 'web' }, { name: 'second' }], rules: [ruleTo('c', prefix('/both'))] });
  await s.routeIs([valid, valid], 'both');
  t.not(await s.address(), await s.address('second'));
  await s.answers(paths({ '/': 'a', '/both': 'c' }));
  await s.answers(paths({ '/': 'b', '/both': 'c' }), 'second');
});

async function failsWith(s: Scope, reason: string, ref: ObjectReference): Promise<void> {
  await s.serve([{ backendRefs: [{ ...ref, port: 80 }] }]);
  await s.routeIs([{ Accepted: 'True Accepted', ResolvedRefs: `False ${reason}` }]);
  await s.answers([[{}, 500]]);
}

await conforms('HTTPRouteInvalidBackendRefUnknownKind', async (s) => {
  await failsWith(s, 'InvalidKind', { group: 'odd.test', kind: 'Boat', name: 'a' });
});

await conforms(
  'HTTPRouteInvalidNonExistentBackendRef',
  async (s) => await failsWith(s, 'BackendNotFound', { name: 'missing' }),
);

await conforms('HTTPRouteInvalidCrossNamespaceBackendRef', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await failsWith(s, 'RefNotPermitted', { name: 'a', namespace: far.namespace });
});

const serviceGrant = ({ namespace }: Scope, name: string): Grant => [
  { group: GROUP, kind: 'HTTPRoute', namespace },
  { group: '', kind: 'Service', name },
];

await conforms('HTTPRouteInvalidReferenceGrant', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await nearMisses(s, far, serviceGrant(s, 'a'));
  await failsWith(s, 'RefNotPermitted', { name: 'a', namespace: far.namespace });
});

await conforms('HTTPRouteReferenceGrant', async (s) => {
  const far = await s.neighbor();
  const { namespace } = far;
  await far.backends('a');
  await far.grant('grant', ...serviceGrant(s, 'a'));
  await s.gateway();
  await s.route('route', { rules: [{ backendRefs: [{ name: 'a', namespace, port: 80 }] }] });
  await s.routeIs([valid]);
  await s.answers([[{}, 'a']]);
  await client.delete(referenceGrants, 'grant', { namespace });
  await s.answers([[{}, 500]]);
});

await conforms('HTTPRoutePartiallyInvalidViaInvalidReferenceGrant', async (s) => {
  const far = await s.neighbor();
  await far.backends('a', 'b');
  await far.grant('grant', ...serviceGrant(s, 'a'));
  await s.gateway();
  const rule = (name: string, path: string): RouteRule => ({
    matches: [prefix(path)],
    backendRefs: [{ name, namespace: far.namespace, port: 80 }],
  });
  await s.route('route', { rules: [rule('b', '/b'), rule('a', '/')] });
  await s.routeIs([{ ...valid, ...notPermitted }]);
  await s.answers(paths({ '/': 'a', '/b': 500 }));
});

await conforms('HTTPRouteNoBackendRefs', async (s) => {
  await s.serve([
    ruleTo('a', prefix('/a')),
    { matches: [prefix('/omitted')] },
    { matches: [prefix('/empty')], backendRefs: [] },
  ]);
  await s.routeIs([valid]);
  await s.answers(paths({ '/a': 'a', '/omitted': 500, '/empty': 500 }));
});

await conforms('HTTPRouteRedirectHostAndStatus', async (s) => {
  const redirect = (path: string, more: object): RouteRule => ({
    matches: [prefix(path)],
    filters: [{ type: 'RequestRedirect', requestRedirect: { hostname: 'new.test', ...more } }],
  });
  await s.serve([redirect('/found', {}), redirect('/moved', { statusCode: 301 })]);
  const target = await s.target();
  for (const [path, outcome] of Object.entries({ '/found': 302, '/moved': 301 })) {
    const expected = { outcome, headers: { location: `http://new.test:${HTTP_PORT}${path}` } };
    await s.shows(async () => await ask(target, { host: `old.test:${HTTP_PORT}`, path }), expected, path);
  }
});

await conforms('HTTPRouteRequestHeaderModifier', async (s) => {
  const requestHeaderModifier = {
    set: [header('X-Set', 'route')],
    add: [header('X-Add', 'route')],
    remove: ['X-Remove'],
  };
  await s.serve([{ ...ruleTo('a'), filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier }] }]);
  const target = await s.target();
  const seen = (headers: Record<string, string>) => async (): Promise<unknown> =>
    (await ask(target, { headers })).seen?.headers;
  await s.shows(seen({}), { 'x-set': 'route', 'x-add': 'route' }, 'absent headers');
  await s.shows(
    seen({ 'x-set': 'client', 'x-ADD': 'client', 'x-remove': 'client', 'x-keep': 'client' }),
    { 'x-set': 'route', 'x-add': 'client, route', 'x-remove': undefined, 'x-keep': 'client' },
    'present headers',
  );
});

await conforms('HTTPRouteServiceTypes', async (s) => {
  const rules: RouteRule[] = [];
  const service = async (name: string, spec: object): Promise<void> => {
    await s.create(services, name, { spec: { ports: [{ port: 80, targetPort: 8080 }], ...spec } });
    rules.push(ruleTo(name, exact(`/${name}`)));
  };
  for (const [type, spec] of Object.entries({ normal: {}, headless: { clusterIP: 'None' } })) {
    await service(`${type}-slice`, spec);
    await s.slice(`${type}-slice`, 'a');
    await service(`${type}-endpoints`, spec);
    const subsets = [{ addresses: [{ ip: '127.0.0.1' }], ports: [{ port: backends.get('b')?.port }] }];
    await s.create(endpoints, `${type}-endpoints`, { subsets });
  }
  await cluster.settle();
  await s.create(pods, 'hello', { spec: { containers: [{ name: 'hello', image: 'hello' }] } }, { app: 'hello' });
  await cluster.settle();
  // A hollow pod has an address, but no server.
  await using server = createServer((_request, response) => response.setHeader('connection', 'close').end());
  await once(server.listen(0, (await s.get(pods, 'hello')).status?.podIP ?? '127.0.0.1'), 'listening');
  const ports = [{ port: 80, targetPort: (server.address() as AddressInfo).port }];
  await service('selector', { clusterIP: 'None', selector: { app: 'hello' }, ports });
  await s.serve(rules);
  await s.answers(
    paths({
      '/normal-slice': 'a',
      '/headless-slice': 'a',
      '/normal-endpoints': 'b',
      '/headless-endpoints': 'b',
      '/selector': 200,
    }),
  );
});

const weighted = (backendPrefix: string): RouteRule[] => [
  {
    backendRefs: Object.entries({ a: 75, b: 25, c: 0 }).map(([name, weight]) => ({
      name: backendPrefix + name,
      port: 80,
      weight,
    })),
  },
];
const SAMPLES = 200;

/** The tolerance is more than six standard deviations, so the result does not depend on the seed. */
function isWeighted(t: Test, outcomes: readonly unknown[]): void {
  t.same([...new Set(outcomes)].map(String).toSorted(), ['a', 'b']);
  const share = outcomes.filter((each) => each === 'a').length / SAMPLES;
  t.ok(Math.abs(share - 0.75) < 0.19, `share of a: ${share}`);
}

await conforms(
  'HTTPRouteWeight',
  async (s, t) => {
    await s.serve(weighted(''));
    const target = await s.target();
    const outcomes: unknown[] = [];
    while (outcomes.length < SAMPLES) outcomes.push((await ask(target)).outcome);
    isWeighted(t, outcomes);
  },
  slow,
);

await conforms('GRPCExactMethodMatching', async (s) => {
  const method = (name: string): object => ({ method: { service: 'test.One', method: name } });
  await s.serve([ruleTo('grpc-a', method('A')), ruleTo('grpc-b', method('B'))], grpcRoutes);
  await s.routeIs([valid], 'route', grpcRoutes);
  await s.calls(
    paths({ '/test.One/A': 'a', '/test.One/B': 'b', '/test.One/C': 'UNIMPLEMENTED', '/test.Two/A': 'UNIMPLEMENTED' }),
  );
});

await conforms(
  'GRPCRouteHeaderMatching',
  async (s) => {
    await s.serve(headerRules('grpc-a', 'grpc-b'), grpcRoutes);
    await s.calls(headerOutcomes('UNIMPLEMENTED'));
  },
  slow,
);

await conforms(
  'GRPCRouteListenerHostnameMatching',
  async (s) => {
    await listenerHostnames(s, grpcRoutes, 'grpc-');
    await s.calls(hosts({ ...byListener, 'blog.test': 'UNIMPLEMENTED', 'no.test': 'UNIMPLEMENTED' }));
  },
  slow,
);

await conforms(
  'GRPCRouteWeight',
  async (s, t) => {
    await s.serve(weighted('grpc-'), grpcRoutes);
    isWeighted(t, await call(await s.target(), {}, SAMPLES));
  },
  slow,
);
