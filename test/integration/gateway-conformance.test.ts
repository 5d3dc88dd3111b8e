// The behavior that Gateway API v1.6's core conformance tests for HTTP and gRPC require, on a cluster of real processes. Each test
// is named after its upstream counterpart, has its own namespace, and sends its traffic to the address in the Gateway's status.
import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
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
import { loadKubeconfig, RestClient } from '@naru/client';
import { eventually, ProcessCluster, selfSignedCertificate } from '@naru/testkit';
import t, { type Test } from 'tap';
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
} from '../../packages/ingress/test/gateway-fixtures.ts';

const PORT_BASE = 18_300;
/** Listener ports that need no privileges. */
const HTTP_PORT = PORT_BASE + 98;
const HTTPS_PORT = PORT_BASE + 99;
const GROUP = 'gateway.networking.k8s.io';

const cluster = await ProcessCluster.start({
  root: join(import.meta.dirname, '..', '..'),
  portBase: PORT_BASE,
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    // The backends run in this process.
    '--extra-config=apiserver.allowed-loopback-cidrs=127.0.0.0/8',
    // Each Gateway takes a node port, which must not be one that another test uses.
    `--extra-config=apiserver.service-node-port-range=${PORT_BASE + 31}-${PORT_BASE + 97}`,
  ],
});
const client = new RestClient(await loadKubeconfig(cluster.kubeconfig));
const backends = new Map<string, Awaited<ReturnType<typeof startHttpBackend>>>();
for (const name of ['a', 'b', 'c']) {
  backends.set(name, await startHttpBackend(name));
  backends.set(`grpc-${name}`, await startGrpcBackend(name));
}
t.teardown(async () => {
  await client[Symbol.asyncDispose]();
  await cluster[Symbol.asyncDispose]();
  for (const backend of backends.values()) backend[Symbol.dispose]();
});
for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));
for (const resource of gatewayResources) await eventually(async () => await client.list(resource));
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

/** One namespace, and assertions that wait for the state of its objects. */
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

  /** Waits until the value has the expected fields. */
  async until(read: () => Promise<unknown>, expected: unknown, what: string): Promise<void> {
    const actual = await eventually(async () => {
      const value = pick(await read(), expected);
      deepStrictEqual(value, expected, `${what}: got ${JSON.stringify(value)}, expected ${JSON.stringify(expected)}`);
      return value;
    });
    this.#t.strictSame(actual, expected, what);
  }

  async gatewayIs(expected: object, name = 'web'): Promise<void> {
    await this.until(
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
    await this.until(read, expected, `listeners of ${name}`);
  }

  async routeIs(expected: readonly object[], name = 'route', resource = httpRoutes): Promise<void> {
    const read = async (): Promise<unknown> =>
      (await this.get(resource, name)).status?.parents.map(({ conditions }) => reasons(conditions));
    await this.until(read, expected, `route ${name}`);
  }

  /** HOST:PORT of a programmed Gateway, once kube-proxy forwards it. */
  async target(name = 'web', port = HTTP_PORT): Promise<string> {
    await this.gatewayIs({ Programmed: 'True Programmed' }, name);
    const target = `${(await this.get(gateways, name)).status?.addresses?.[0]?.value}:${port}`;
    await eventually(async () => await ask(target));
    return target;
  }

  async answers(outcomes: Outcomes, name = 'web', port = HTTP_PORT): Promise<void> {
    const target = await this.target(name, port);
    for (const [question, expected] of outcomes) {
      const { ca: _ca, ...shown } = question;
      await this.until(async () => (await ask(target, question)).outcome, expected, JSON.stringify(shown));
    }
  }

  async calls(outcomes: Outcomes): Promise<void> {
    const target = await this.target();
    for (const [question, expected] of outcomes)
      await this.until(async () => await call(target, question), [expected], JSON.stringify(question));
  }
}

/** The parts of a value that the expectation mentions. Arrays keep their length. */
function pick(value: unknown, expected: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(expected)) return value.map((each, i) => pick(each, expected[i]));
  if (typeof value !== 'object' || value === null || typeof expected !== 'object' || expected === null) return value;
  return Object.fromEntries(Object.entries(expected).map(([key, each]) => [key, pick(Reflect.get(value, key), each)]));
}

t.jobs = 6;
const running: Promise<unknown>[] = [];
function conforms(name: string, body: (scope: Scope, t: Test) => Promise<void>): void {
  running.push(t.test(name, async (t) => await body(await new Scope(t, name.toLowerCase()).init(), t)));
}

conforms('GatewayListenerUnsupportedProtocol', async (s) => {
  const odd = http({ name: 'odd', protocol: 'example.test/Odd', port: 1234 });
  const refused = { Accepted: 'False UnsupportedProtocol', kinds: [], attachedRoutes: 0 };
  await s.gateway([odd], 'none');
  await s.gateway([http(), odd], 'some');
  await s.gatewayIs({ Accepted: 'False ListenersNotValid' }, 'none');
  await s.listenersAre([refused], 'none');
  await s.gatewayIs({ Accepted: 'True ListenersNotValid' }, 'some');
  await s.listenersAre([{ ...valid, kinds: ['HTTPRoute', 'GRPCRoute'] }, refused], 'some');
});

conforms('GatewayInvalidRouteKind', async (s) => {
  const allowing = (...kinds: string[]): Listener[] => [
    http({ allowedRoutes: { kinds: kinds.map((kind) => ({ kind })) } }),
  ];
  await s.gateway(allowing('Boat'), 'none');
  await s.gateway(allowing('Boat', 'HTTPRoute'), 'some');
  await s.listenersAre([{ ResolvedRefs: 'False InvalidRouteKinds', kinds: [] }], 'none');
  await s.listenersAre([{ ResolvedRefs: 'False InvalidRouteKinds', kinds: ['HTTPRoute'] }], 'some');
});

conforms('GatewayInvalidTLSConfiguration', async (s) => {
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

conforms('GatewayInvalidParametersRef', async (s) => {
  await s.gateway([http()], 'web', {
    infrastructure: { parametersRef: { group: 'odd.test', kind: 'Boat', name: 'x' } },
  });
  await s.gatewayIs({ Accepted: 'False InvalidParameters' });
});

conforms('GatewayModifyListeners', async (s) => {
  await s.secret();
  await s.serve([ruleTo('a')]);
  const target = await s.target();
  const state = { ...served, attachedRoutes: 1 };
  await s.patch(gateways, 'web', { listeners: [http(), https({ name: 'tls' })] });
  await s.listenersAre([
    { name: 'http', ...state },
    { name: 'https', ...state },
  ]);
  await s.answers([[{ host: 'shop.test', ca: certificate.cert }, 'a']], 'web', HTTPS_PORT);
  await s.patch(gateways, 'web', { listeners: [https({ name: 'tls' })] });
  await s.listenersAre([{ name: 'https', ...state }]);
  await s.until(async () => await ask(target).catch(() => 'closed'), 'closed', 'the removed port');
});

/** Changes the spec, and waits for every condition to report the new generation. */
async function bumpsGeneration(s: Scope, resource: Resource, name: string, spec: object): Promise<void> {
  const generations = async (): Promise<unknown> => [
    ...new Set(JSON.stringify(await s.get(resource, name)).match(/(?<="observedGeneration":)\d+/gu)),
  ];
  await s.until(generations, ['1'], 'before');
  await s.patch(resource, name, spec);
  await s.until(generations, ['2'], 'after');
}

conforms('GatewayObservedGenerationBump', async (s) => {
  await s.gateway();
  await bumpsGeneration(s, gateways, 'web', { listeners: [http(), http({ name: 'more', hostname: 'more.test' })] });
});

conforms('GatewayClassObservedGenerationBump', async (s) => {
  await eventually(async () => await s.get(gatewayClasses, 'naru'));
  await s.create(gatewayClasses, 'second', { spec: { controllerName: gatewayController } });
  await bumpsGeneration(s, gatewayClasses, 'second', { description: 'changed' });
});

conforms('HTTPRouteObservedGenerationBump', async (s) => {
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

function secretGrantCase(
  name: string,
  expected: object,
  grant: (s: Scope, far: Scope, grant: Grant) => Promise<void>,
): void {
  conforms(name, async (s) => {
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
secretGrantCase('GatewaySecretMissingReferenceGrant', notPermitted, async () => undefined);
secretGrantCase('GatewaySecretInvalidReferenceGrant', notPermitted, nearMisses);
secretGrantCase(
  'GatewaySecretReferenceGrantAllInNamespace',
  served,
  async (_s, far, grant) => await far.grant('all', ...grant),
);
secretGrantCase('GatewaySecretReferenceGrantSpecific', served, async (_s, far, [from, to]) => {
  await far.grant('one', from, { ...to, name: 'tls' });
});

const selecting = (namespace: string): Partial<Listener> => ({
  allowedRoutes: {
    namespaces: { from: 'Selector', selector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } } },
  },
});

conforms('GatewayWithAttachedRoutes', async (s) => {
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

conforms('HTTPRouteSimpleSameNamespace', async (s) => {
  await s.serve([ruleTo('a')]);
  await s.routeIs([valid]);
  await s.answers([[{}, 'a']]);
});

conforms('HTTPRouteCrossNamespace', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await s.gateway([http(selecting(far.namespace))]);
  await far.route('route', { parentRefs: [{ name: 'web', namespace: s.namespace }], rules: [ruleTo('a')] });
  await far.routeIs([valid]);
  await s.answers([[{}, 'a']]);
});

conforms('HTTPRouteInvalidCrossNamespaceParentRef', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await s.gateway();
  await far.route('route', { parentRefs: [{ name: 'web', namespace: s.namespace }], rules: [ruleTo('a')] });
  await far.routeIs([{ ...valid, Accepted: 'False NotAllowedByListeners' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

conforms('HTTPRouteDisallowedKind', async (s) => {
  await s.backends('a');
  await s.gateway([
    http({ protocol: 'TLS', tls: { mode: 'Passthrough' }, allowedRoutes: { kinds: [{ kind: 'TLSRoute' }] } }),
  ]);
  await s.route('route', { rules: [ruleTo('a')] });
  await s.routeIs([{ ...valid, Accepted: 'False NotAllowedByListeners' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

conforms('HTTPRouteInvalidParentRefNotMatchingSectionName', async (s) => {
  await s.gateway();
  await s.route('route', { parentRefs: [{ name: 'web', sectionName: 'other' }], rules: [ruleTo('a')] });
  await s.routeIs([{ Accepted: 'False NoMatchingParent' }]);
  await s.listenersAre([{ attachedRoutes: 0 }]);
});

const paths = (outcomes: Readonly<Record<string, string | number>>, question: Question = {}): Outcomes =>
  Object.entries(outcomes).map(([path, outcome]) => [{ ...question, path }, outcome]);
const hosts = (outcomes: Readonly<Record<string, string | number>>, question: Question = {}): Outcomes =>
  Object.entries(outcomes).map(([host, outcome]) => [{ ...question, host }, outcome]);

conforms('HTTPRouteExactPathMatching', async (s) => {
  await s.serve([ruleTo('a', exact('/cart')), ruleTo('b', exact('/pay'))]);
  await s.answers(paths({ '/cart': 'a', '/pay': 'b', '/': 404, '/cart/1': 404, '/pay/': 404, '/Pay': 404 }));
});

conforms('HTTPRouteMatching', async (s) => {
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

conforms('HTTPRoutePathMatchOrder', async (s) => {
  await s.serve([
    ruleTo('a', exact('/p'), prefix('/p/deep/er')),
    ruleTo('b', exact('/p/exact'), prefix('/p/deep/')),
    ruleTo('c', exact('/p/exact/one'), prefix('/p/')),
  ]);
  await s.answers(
    paths({ '/p': 'a', '/p/exact': 'b', '/p/exact/one': 'c', '/p/deep/er/x': 'a', '/p/deep/x': 'b', '/p/x': 'c' }),
  );
});

conforms('HTTPRouteMatchingAcrossRoutes', async (s) => {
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

conforms('HTTPRouteHeaderMatching', async (s) => {
  await s.serve(headerRules('a', 'b'));
  await s.answers(headerOutcomes(404));
});

conforms('HTTPRouteHostnameIntersection', async (s) => {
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

conforms('HTTPRouteListenerHostnameMatching', async (s) => {
  await listenerHostnames(s, httpRoutes, '');
  await s.answers(hosts({ ...byListener, 'blog.test': 404, 'no.test': 404 }));
});

conforms('HTTPRouteHTTPSListener', async (s) => {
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

conforms('HTTPRouteMultipleGateways', async (s, t) => {
  await s.serve([ruleTo('a')]);
  await s.backends('b', 'c');
  await s.gateway([http()], 'second');
  await s.route('second', { parentRefs: [{ name: 'second' }], rules: [ruleTo('b')] });
  await s.route('both', { parentRefs: [{ name: 'web' }, { name: 'second' }], rules: [ruleTo('c', prefix('/both'))] });
  await s.routeIs([valid, valid], 'both');
  t.not(await s.target(), await s.target('second'));
  await s.answers(paths({ '/': 'a', '/both': 'c' }));
  await s.answers(paths({ '/': 'b', '/both': 'c' }), 'second');
});

async function failsWith(s: Scope, reason: string, ref: ObjectReference): Promise<void> {
  await s.serve([{ backendRefs: [{ ...ref, port: 80 }] }]);
  await s.routeIs([{ Accepted: 'True Accepted', ResolvedRefs: `False ${reason}` }]);
  await s.answers([[{}, 500]]);
}

conforms('HTTPRouteInvalidBackendRefUnknownKind', async (s) => {
  await failsWith(s, 'InvalidKind', { group: 'odd.test', kind: 'Boat', name: 'a' });
});

conforms(
  'HTTPRouteInvalidNonExistentBackendRef',
  async (s) => await failsWith(s, 'BackendNotFound', { name: 'missing' }),
);

conforms('HTTPRouteInvalidCrossNamespaceBackendRef', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await failsWith(s, 'RefNotPermitted', { name: 'a', namespace: far.namespace });
});

const serviceGrant = ({ namespace }: Scope, name: string): Grant => [
  { group: GROUP, kind: 'HTTPRoute', namespace },
  { group: '', kind: 'Service', name },
];

conforms('HTTPRouteInvalidReferenceGrant', async (s) => {
  const far = await s.neighbor();
  await far.backends('a');
  await nearMisses(s, far, serviceGrant(s, 'a'));
  await failsWith(s, 'RefNotPermitted', { name: 'a', namespace: far.namespace });
});

conforms('HTTPRouteReferenceGrant', async (s) => {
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

conforms('HTTPRoutePartiallyInvalidViaInvalidReferenceGrant', async (s) => {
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

conforms('HTTPRouteNoBackendRefs', async (s) => {
  await s.serve([
    ruleTo('a', prefix('/a')),
    { matches: [prefix('/omitted')] },
    { matches: [prefix('/empty')], backendRefs: [] },
  ]);
  await s.routeIs([valid]);
  await s.answers(paths({ '/a': 'a', '/omitted': 500, '/empty': 500 }));
});

conforms('HTTPRouteRedirectHostAndStatus', async (s) => {
  const redirect = (path: string, more: object): RouteRule => ({
    matches: [prefix(path)],
    filters: [{ type: 'RequestRedirect', requestRedirect: { hostname: 'new.test', ...more } }],
  });
  await s.serve([redirect('/found', {}), redirect('/moved', { statusCode: 301 })]);
  const target = await s.target();
  for (const [path, outcome] of Object.entries({ '/found': 302, '/moved': 301 })) {
    const expected = { outcome, headers: { location: `http://new.test:${HTTP_PORT}${path}` } };
    await s.until(async () => await ask(target, { host: target, path }), expected, path);
  }
});

conforms('HTTPRouteRequestHeaderModifier', async (s) => {
  const requestHeaderModifier = {
    set: [header('X-Set', 'route')],
    add: [header('X-Add', 'route')],
    remove: ['X-Remove'],
  };
  await s.serve([{ ...ruleTo('a'), filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier }] }]);
  const target = await s.target();
  const seen = (headers: Record<string, string>) => async (): Promise<unknown> =>
    (await ask(target, { headers })).seen?.headers;
  await s.until(seen({}), { 'x-set': 'route', 'x-add': 'route' }, 'absent headers');
  await s.until(
    seen({ 'x-set': 'client', 'x-ADD': 'client', 'x-remove': 'client', 'x-keep': 'client' }),
    { 'x-set': 'route', 'x-add': 'client, route', 'x-remove': undefined, 'x-keep': 'client' },
    'present headers',
  );
});

conforms('HTTPRouteServiceTypes', async (s) => {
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
  await service('selector', { clusterIP: 'None', selector: { app: 'hello' } });
  const spec = { containers: [{ name: 'hello', image: 'naru.dev/hello:1' }] };
  await eventually(async () => await s.create(pods, 'hello', { spec }, { app: 'hello' }));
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

/** The tolerance is more than six standard deviations. */
function isWeighted(t: Test, outcomes: readonly unknown[]): void {
  t.same([...new Set(outcomes)].map(String).toSorted(), ['a', 'b']);
  const share = outcomes.filter((each) => each === 'a').length / SAMPLES;
  t.ok(Math.abs(share - 0.75) < 0.19, `share of a: ${share}`);
}

conforms('HTTPRouteWeight', async (s, t) => {
  await s.serve(weighted(''));
  await s.answers([
    [{}, 'a'],
    [{}, 'b'],
  ]);
  const target = await s.target();
  const outcomes: unknown[] = [];
  while (outcomes.length < SAMPLES) outcomes.push((await ask(target)).outcome);
  isWeighted(t, outcomes);
});

conforms('GRPCExactMethodMatching', async (s) => {
  const method = (name: string): object => ({ method: { service: 'test.One', method: name } });
  await s.serve([ruleTo('grpc-a', method('A')), ruleTo('grpc-b', method('B'))], grpcRoutes);
  await s.routeIs([valid], 'route', grpcRoutes);
  await s.calls(
    paths({ '/test.One/A': 'a', '/test.One/B': 'b', '/test.One/C': 'UNIMPLEMENTED', '/test.Two/A': 'UNIMPLEMENTED' }),
  );
});

conforms('GRPCRouteHeaderMatching', async (s) => {
  await s.serve(headerRules('grpc-a', 'grpc-b'), grpcRoutes);
  await s.calls(headerOutcomes('UNIMPLEMENTED'));
});

conforms('GRPCRouteListenerHostnameMatching', async (s) => {
  await listenerHostnames(s, grpcRoutes, 'grpc-');
  await s.calls(hosts({ ...byListener, 'blog.test': 'UNIMPLEMENTED', 'no.test': 'UNIMPLEMENTED' }));
});

conforms('GRPCRouteWeight', async (s, t) => {
  await s.serve(weighted('grpc-'), grpcRoutes);
  await s.calls([
    [{}, 'a'],
    [{}, 'b'],
  ]);
  isWeighted(t, await call(await s.target(), {}, SAMPLES));
});

await Promise.all(running);

await t.test("a Gateway's address survives a restart of the ingress, and is released with the Gateway", async (t) => {
  const s = await new Scope(t, 'lifetime').init();
  await s.serve([ruleTo('a')]);
  const target = await s.target();
  await cluster.naru('restart', 'ingress');
  await s.answers([[{}, 'a']]);
  t.equal(await s.target(), target);
  const nodePort = (await s.get(services, 'web-naru')).spec?.ports?.[0]?.nodePort;
  t.match((await s.get(gateways, 'web')).status?.conditions?.[1]?.message, `node port ${nodePort}`);
  await s.until(async () => (await ask(`127.0.0.1:${nodePort}`)).outcome, 'a', 'the node port');
  const { namespace } = s;
  await client.delete(gateways, 'web', { namespace });
  await s.routeIs([]);
  for (const resource of [services, endpointSlices] as Resource[])
    await s.until(
      async () => (await client.list(resource, { namespace })).items.map(({ metadata }) => metadata.name),
      ['a'],
      resource.resource,
    );
});
