// The plan for Gateways and routes: request routing and statuses.
import { isDns1035Label, type Stored } from '@naru/api';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { planGateways, type GatewayInput, type GatewayPlan } from '../src/plan/gateway/attachment.ts';
import { serviceNamesOf } from '../src/plan/gateway/gateway-service.ts';
import { commonHostname } from '../src/plan/gateway/hostnames.ts';
import {
  gatewayController,
  type Gateway,
  type GatewayRoute,
  type HTTPRouteMatch,
  type RouteRule,
} from '../src/plan/gateway/objects.ts';
import type { KindedRoute } from '../src/plan/gateway/route-rules.ts';
import { compileFilters } from '../src/plan/gateway/rule-values.ts';
import { SharedPort } from '../src/plan/gateway/shared-port.ts';
import { gatewayStatus, routeStatus } from '../src/plan/gateway/status.ts';
import type { RequestAttributes } from '../src/plan/model/route.ts';
import { rewriteUrl, locationOf } from '../src/plan/request/filters.ts';
import { exact, prefix, reasons, ruleTo } from './gateway-fixtures.ts';

const apiVersion = 'gateway.networking.k8s.io/v1';
const OLD = '2025-01-01T00:00:00Z';
const NEW = '2026-01-01T00:00:00Z';
const http = { name: 'http', port: 80, protocol: 'HTTP' };

function newGateway(name: string, spec: Partial<Gateway['spec']> = {}, creationTimestamp = NEW): Stored<Gateway> {
  const metadata = { name, uid: name, namespace: 'default', creationTimestamp };
  return { apiVersion, kind: 'Gateway', metadata, spec: { gatewayClassName: 'naru', listeners: [http], ...spec } };
}

function newRoute(name: string, spec: GatewayRoute['spec'], creationTimestamp = NEW): KindedRoute {
  const metadata = { name, uid: name, namespace: 'default', creationTimestamp };
  const kind = 'HTTPRoute';
  return { kind, route: { apiVersion, kind, metadata, spec: { parentRefs: [{ name: 'web' }], ...spec } } };
}

function plan(routes: readonly KindedRoute[], change: Partial<GatewayInput> = {}): GatewayPlan {
  return planGateways({
    classes: [
      { apiVersion, kind: 'GatewayClass', metadata: { name: 'naru' }, spec: { controllerName: gatewayController } },
    ],
    gateways: [newGateway('web')],
    routes,
    policies: [],
    routeKinds: ['HTTPRoute', 'GRPCRoute'],
    ports: { HTTP: [80, 6448], HTTPS: [443, 6449] },
    sharedAddresses: ['127.0.0.1'],
    hasOwnAddresses: true,
    serviceOf: () => undefined,
    clusterRanges: undefined,
    labelsOf: () => ({}),
    grantsIn: () => [],
    hasCertificate: () => true,
    servicePort: () => ({}),
    ...change,
  });
}

const tableOf = ({ gateways }: GatewayPlan, random = (): number => 0): SharedPort =>
  new SharedPort(gateways.values(), 'HTTP', random);

const to = (name: string, weight = 1) => ({ name, port: 80, weight });
const rule = (service: string, match: HTTPRouteMatch): RouteRule => ({
  matches: [match],
  backendRefs: [to(service)],
});
const asked = (path: string, change: Partial<RequestAttributes> = {}): RequestAttributes => {
  const [before = '', query] = path.split('?');
  return {
    method: 'GET',
    host: 'h.example',
    path: before,
    query: query === undefined ? '' : `?${query}`,
    headers: {},
    isEncrypted: false,
    ...change,
  };
};

await t.test('the most specific match wins, then the older route, then the first rule', async (t) => {
  const route = newRoute('new', {
    rules: [
      rule('root', prefix('/')),
      rule('long', prefix('/a/b')),
      rule('short', prefix('/a')),
      rule('exact', { path: { type: 'Exact', value: '/a/b' } }),
      rule('post', { ...prefix('/a'), method: 'POST' }),
      rule('header', { ...prefix('/a'), headers: [{ name: 'X-Version', value: '2' }] }),
      rule('query', { ...prefix('/a'), queryParams: [{ name: 'v', value: '2' }] }),
    ],
  });
  const old = newRoute('old', { rules: [rule('older', prefix('/same')), rule('second', prefix('/same'))] }, OLD);
  const young = newRoute('a-young', { rules: [rule('younger', prefix('/same'))] });
  const table = tableOf(plan([young, old, route]));
  const service = (request: RequestAttributes): string | undefined => table.match(request)?.backend?.service;
  t.equal(service(asked('/x')), 'root');
  t.equal(service(asked('/a/bc')), 'short', 'a prefix matches whole segments');
  t.equal(service(asked('/a/b/c')), 'long');
  t.equal(service(asked('/a/b')), 'exact');
  t.equal(service(asked('/a/%62')), 'exact', 'percent-encoded paths match too');
  t.equal(service(asked('/a', { method: 'POST', headers: { 'x-version': '2' } })), 'post');
  t.equal(service(asked('/a?v=2', { headers: { 'x-version': '2' } })), 'header');
  t.equal(service(asked('/a?v=2')), 'query');
  t.equal(service(asked('/same')), 'older');
  t.equal(new SharedPort(plan([route]).gateways.values(), 'HTTPS', () => 0).match(asked('/x')), undefined);
});

await t.test('requests are split among backends by weight', async (t) => {
  const rules = [{ backendRefs: [to('a', 1), to('never', 0), to('b', 3)] }];
  let at = 0;
  const table = tableOf(plan([newRoute('w', { rules })]), () => (at++ % 8) / 8);
  const counts: Record<string, number> = {};
  for (let i = 0; i < 8; i++) {
    const { service = '' } = table.match(asked('/'))?.backend ?? {};
    counts[service] = (counts[service] ?? 0) + 1;
  }
  t.same(counts, { a: 2, b: 6 });
});

await t.test('a wildcard hostname matches any number of labels, and the longest one wins', async (t) => {
  t.equal(commonHostname('', 'a.example'), 'a.example');
  t.equal(commonHostname('*.example', 'a.b.example'), 'a.b.example');
  t.equal(commonHostname('*.b.example', '*.example'), '*.b.example');
  t.equal(commonHostname('*.example', 'example'), undefined);
  t.equal(commonHostname('a.example', 'b.example'), undefined);
  const hostnames = ['*.example', '*.b.example', 'h.example'];
  const table = tableOf(plan(hostnames.map((each) => newRoute(each, { hostnames: [each], rules: [rule(each, {})] }))));
  const service = (host: string): string | undefined => table.match(asked('/', { host }))?.backend?.service;
  t.equal(service('H.example:8080'), 'h.example');
  t.equal(service('x.y.example'), '*.example');
  t.equal(service('x.y.b.example'), '*.b.example');
  t.equal(service('example'), undefined);
});

await t.test('URLRewrite replaces paths, and RequestRedirect builds the location', async (t) => {
  const replaced = (url: string, prefix: string, replacePrefixMatch: string): string =>
    rewriteUrl(url, { type: 'ReplacePrefixMatch', replacePrefixMatch }, prefix);
  t.equal(replaced('/foo/bar', '/foo', '/xyz'), '/xyz/bar');
  t.equal(replaced('/foo/bar?q', '/foo/', '/xyz/'), '/xyz/bar?q');
  t.equal(replaced('/foo', '/foo', '/xyz'), '/xyz');
  t.equal(replaced('/foo/', '/foo', '/xyz'), '/xyz/');
  t.equal(replaced('/foo/bar', '/foo', '/'), '/bar');
  t.equal(replaced('/foo', '/foo', '/'), '/');
  t.equal(replaced('/f%6fo/b%20r', '/foo', '/x'), '/x/b%20r');
  t.equal(rewriteUrl('/a?b', { type: 'ReplaceFullPath', replaceFullPath: '/c' }, '/'), '/c?b');
  const request = { host: 'h.example:8080', url: '/a?b', isEncrypted: false };
  t.equal(locationOf({ hostname: 'new.example' }, request, '/'), 'http://new.example:8080/a?b');
  t.equal(locationOf({ scheme: 'https' }, request, '/'), 'https://h.example/a?b');
  t.equal(locationOf({ port: 80 }, request, '/'), 'http://h.example/a?b');
  t.equal(locationOf({ scheme: 'https', port: 8443 }, request, '/'), 'https://h.example:8443/a?b');
});

const serviceFor = (planned: GatewayPlan, path: string, change: Partial<RequestAttributes> = {}): string | undefined =>
  tableOf(planned).match(asked(path, change))?.backend?.service;
const conditionsOf = ({ parents }: GatewayPlan, name: string): Record<string, string> =>
  reasons(parents.get(`HTTPRoute default/${name}`)?.[0]?.findings);

await t.test('a request falls back to less specific route hostnames, but never to another listener', async (t) => {
  const wide = newRoute('wide', {
    parentRefs: [{ name: 'web', sectionName: 'http' }],
    hostnames: ['*.example'],
    rules: [ruleTo('wide')],
  });
  const narrow = newRoute('narrow', { hostnames: ['h.example'], rules: [ruleTo('narrow', prefix('/one'))] });
  t.equal(serviceFor(plan([wide, narrow]), '/one'), 'narrow');
  t.equal(serviceFor(plan([wide, narrow]), '/'), 'wide');
  const gateways = [newGateway('web', { listeners: [http, { ...http, name: 'own', hostname: 'h.example' }] })];
  t.equal(serviceFor(plan([wide, narrow], { gateways }), '/one'), 'narrow');
  t.equal(serviceFor(plan([wide, narrow], { gateways }), '/'), undefined);
  const older = newRoute('older', { hostnames: ['*.example'], rules: [ruleTo('older', prefix('/one'))] }, OLD);
  t.equal(serviceFor(plan([older, narrow], { gateways }), '/one'), 'narrow', 'the hostname as written breaks a tie');
});

await t.test('on the shared ports, a host belongs to one Gateway', async (t) => {
  const gateways = [newGateway('intruder'), newGateway('web', {}, OLD)];
  const parentRefs = [{ name: 'intruder' }];
  const planned = plan(
    [
      newRoute('mine', { hostnames: ['h.example', '*.wild.example'], rules: [ruleTo('mine', prefix('/app'))] }),
      newRoute(
        'thief',
        {
          parentRefs,
          hostnames: ['h.example', 'own.example', 'x.wild.example'],
          rules: [ruleTo('thief', prefix('/app/login'), prefix('/'))],
        },
        OLD,
      ),
    ],
    { gateways },
  );
  t.equal(serviceFor(planned, '/app/login'), 'mine');
  t.equal(serviceFor(planned, '/other'), undefined);
  t.equal(serviceFor(planned, '/app', { host: 'own.example' }), 'thief');
  t.equal(serviceFor(planned, '/app', { host: 'x.wild.example' }), 'thief', 'the more specific hostname');
  t.same(
    ['H.example:80', 'y.wild.example', 'none'].map((host) => tableOf(planned).hostnameFor(host)),
    ['h.example', '*.wild.example', undefined],
  );
});

await t.test('a header match needs the header, and only the first entry of a name counts', async (t) => {
  const withHeaders = (...pairs: (readonly [string, string])[]): GatewayPlan =>
    plan([newRoute('r', { rules: [ruleTo('a', { headers: pairs.map(([name, value]) => ({ name, value })) })] })]);
  t.equal(serviceFor(withHeaders(['x-a', 'undefined']), '/'), undefined);
  t.equal(serviceFor(withHeaders(['x-a', 'undefined']), '/', { headers: { 'x-a': 'undefined' } }), 'a');
  t.equal(serviceFor(withHeaders(['constructor', 'x']), '/'), undefined);
  t.equal(serviceFor(withHeaders(['X-A', '1'], ['x-a', '2']), '/', { headers: { 'x-a': '1' } }), 'a');
});

await t.test('an invalid rule fails its own requests, and the other rules are served', async (t) => {
  const setting = (name: string, value: string): RouteRule => ({
    filters: [{ type: 'ResponseHeaderModifier', responseHeaderModifier: { add: [{ name, value }] } }],
  });
  const invalid: readonly (readonly [RouteRule, RegExp])[] = [
    [setting('x-a', '1\r\nx-b: 2'), /x-a must be text without line breaks/u],
    [setting('x a', '1'), /not a valid header name/u],
    [setting('Content-Length', '1'), /frames the body/u],
    [{ filters: [{ type: 'ExtensionRef' }] }, /ExtensionRef/u],
    [{ backendRefs: [{ name: 'a', port: 80, weight: 0, filters: [{ type: 'RequestMirror' }] }] }, /RequestMirror/u],
    [{ filters: [{ type: 'URLRewrite', urlRewrite: { hostname: 'a\nb' } }] }, /not a valid hostname/u],
    [
      {
        filters: [
          { type: 'RequestRedirect', requestRedirect: { path: { type: 'ReplaceFullPath', replaceFullPath: '/\n' } } },
        ],
      },
      /replacement path/u,
    ],
    [{ filters: [{ type: 'RequestRedirect', requestRedirect: { statusCode: 99 } }] }, /status code 99/u],
    [{ timeouts: { request: 'soon' } }, /timeouts.request/u],
    [{ retry: {} }, /retry/u],
    [{ matches: [prefix('/bad'), { path: { type: 'RegularExpression', value: '/x(?!y)' } }] }, /not a valid RE2/u],
  ];
  for (const [change, message] of invalid) {
    const bad = { ...ruleTo('a', prefix('/bad')), ...change };
    const planned = plan([newRoute('part', { rules: [ruleTo('a'), bad] }), newRoute('whole', { rules: [bad] })]);
    t.match(conditionsOf(planned, 'part'), { Accepted: 'True Accepted', PartiallyInvalid: 'True UnsupportedValue' });
    const said = planned.parents.get('HTTPRoute default/part')?.[0]?.findings.at(-1)?.message;
    t.match(said, /^Dropped Rule spec.rules\[1\]: /u);
    t.match(said, message);
    t.same(conditionsOf(planned, 'whole'), { Accepted: 'False UnsupportedValue', ResolvedRefs: 'True ResolvedRefs' });
    t.equal(serviceFor(planned, '/'), 'a');
    t.same(tableOf(planned).match(asked('/bad')), { ingress: 'HTTPRoute default/part', backend: undefined });
  }
});

await t.test('a route without a valid rule fails its requests, and is not counted as attached', async (t) => {
  const guard = newRoute('guard', {
    rules: [{ ...ruleTo('a', prefix('/admin')), filters: [{ type: 'ExtensionRef' }] }],
  });
  const routes = [newRoute('site', { rules: [ruleTo('a')] }), guard];
  t.same([serviceFor(plan(routes), '/'), serviceFor(plan(routes), '/admin')], ['a', undefined]);
  t.equal(statusOf({}, {}, routes)?.listeners?.[0]?.attachedRoutes, 1);
});

await t.test('regular expressions match whole values, and an invalid one fails what it may have meant', async (t) => {
  const type = 'RegularExpression';
  const rules = [
    ruleTo('root'),
    ruleTo('path', { path: { type, value: '/(admin|metrics)' } }),
    ruleTo('longer', prefix('/a/longer/prefix')),
    ruleTo('short', { path: { type, value: '/a/.*' } }),
    ruleTo('header', { headers: [{ type, name: 'x-team', value: 'q.' }] }),
    ruleTo('query', { queryParams: [{ type, name: 'v', value: '[0-9]+' }] }),
    ruleTo('invalid', { path: { type, value: '/private/(?!help).*' } }),
    ruleTo('costly', { ...prefix('/costly'), queryParams: [{ type, name: 'q', value: '(.*a){300}b' }] }),
  ];
  const grpc = newRoute('grpc', { rules: [ruleTo('grpc', { method: { type, service: 'p[.].*', method: 'Get.*' } })] });
  const planned = plan([newRoute('r', { rules }), { ...grpc, kind: 'GRPCRoute' }]);
  const paths = {
    '/metrics': 'path',
    '/admins': 'root',
    '/a/x': 'short',
    '/a/longer/prefix': 'longer',
    '/?v=12': 'query',
    '/?v=1x': 'root',
    '/private/x': undefined,
  };
  for (const [path, service] of Object.entries(paths)) t.equal(serviceFor(planned, path), service, path);
  t.same(
    ['qa', 'qas'].map((team) => serviceFor(planned, '/', { headers: { 'x-team': team } })),
    ['header', 'root'],
  );
  const headers = { 'content-type': 'application/grpc' };
  t.same(
    ['/p.S/GetA', '/p.S/SetA'].map((path) => serviceFor(planned, path, { headers })),
    ['grpc', 'root'],
  );
  t.equal(tableOf(planned).match(asked(`/costly?q=${'a'.repeat(10_000)}`))?.refusal?.status, 414);
  t.equal(tableOf(plan([newRoute('r', { rules: rules.slice(0, 2) })])).pathsOf('h.example'), undefined);
});

await t.test('a Gateway with spec.addresses is not on the shared ports', async (t) => {
  const routes = [newRoute('r', { rules: [ruleTo('a')] })];
  for (const value of ['192.0.2.7', '127.0.0.1'])
    t.equal(
      serviceFor(plan(routes, { gateways: [newGateway('web', { addresses: [{ value }] })] }), '/'),
      undefined,
      value,
    );
  t.match(reasons(statusOf({ addresses: [{ value: '192.0.2.7' }] })?.conditions), { Programmed: 'True Programmed' });
  t.match(statusOf({ addresses: [{ value: '127.0.0.1' }] })?.listeners?.[0]?.conditions[0], {
    reason: 'PortUnavailable',
    message: /spec.addresses/u,
  });
});

await t.test("timeouts replace the proxy's, and fit into a timer", async (t) => {
  const transportOf = (timeouts: NonNullable<RouteRule['timeouts']>): unknown =>
    tableOf(plan([newRoute('r', { rules: [{ ...ruleTo('a'), timeouts }] })])).match(asked('/'))?.transport;
  t.match(transportOf({ request: '1h30m', backendRequest: '1s500ms' }), {
    requestTimeoutMs: 5_400_000,
    backendRequestTimeoutMs: 1500,
    readTimeoutMs: 0,
  });
  t.match(transportOf({ request: '0s' }), { requestTimeoutMs: 0, readTimeoutMs: 0 });
  t.match(transportOf({ request: '99999h' }), { requestTimeoutMs: 2 ** 31 - 1 });
  t.equal(transportOf({}), undefined);
});

await t.test('a GRPCRoute takes the gRPC requests of a host, and uses HTTP/2 to the backend', async (t) => {
  const grpc = newRoute('grpc', {
    rules: [
      ruleTo('any'),
      ruleTo('method', { method: { method: 'B' } }),
      ruleTo('service', { method: { service: '.p.S' } }),
      ruleTo('both', { method: { service: 'p.S', method: 'A' } }),
    ],
  });
  const routes = [
    newRoute('http', { rules: [ruleTo('http', exact('/p.S/A'))] }),
    { ...grpc, kind: 'GRPCRoute' as const },
  ];
  const headers = { 'content-type': 'application/grpc+proto' };
  t.same(
    ['/p.S/A', '/p.S/B', '/p.T/B', '/p.T/A'].map((path) => serviceFor(plan(routes), path, { headers })),
    ['both', 'service', 'method', 'any'],
  );
  t.equal(serviceFor(plan(routes), '/p.S/A'), 'http');
  const protocolFor = (appProtocol: string): unknown =>
    tableOf(plan(routes, { servicePort: () => ({ appProtocol }) })).match(asked('/p.S/A', { headers }))?.transport
      ?.protocol;
  t.same([protocolFor('http'), protocolFor('https')], ['h2c', 'h2']);
});

function statusOf(
  spec: Partial<Gateway['spec']>,
  change: Partial<GatewayInput> = {},
  routes: readonly KindedRoute[] = [],
): Gateway['status'] {
  const gateway = newGateway('web', spec);
  const planned = plan(routes, { gateways: [gateway], ...change }).gateways.get('default/web');
  if (planned === undefined) throw new Error('the Gateway is not planned');
  const own = planned.listeners.some(({ isDedicated }) => isDedicated)
    ? { address: '192.0.2.7', message: '' }
    : undefined;
  return gatewayStatus(gateway, planned, { own, published: ['127.0.0.1'] }, NEW);
}

await t.test('listeners report their conflicts, ports and routes', async (t) => {
  const tls = { protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'tls' }] } };
  const listeners = [
    { port: 81 },
    { port: 81, ...tls },
    { port: 82 },
    { port: 82 },
    { port: 6449 },
    { port: 70_000 },
    { port: 83 },
  ].map((each, i) => ({ ...http, name: `l${i}`, ...each }));
  const twice = newRoute('twice', { parentRefs: [{ name: 'web' }, { name: 'web', port: 83 }] });
  const status = statusOf({ listeners }, {}, [twice]);
  t.same(
    status?.listeners?.map(({ conditions }) => reasons(conditions)['Accepted']),
    [
      ...[
        'ProtocolConflict',
        'ProtocolConflict',
        'HostnameConflict',
        'HostnameConflict',
        'PortUnavailable',
        'PortUnavailable',
      ].map((each) => `False ${each}`),
      'True Accepted',
    ],
  );
  t.equal(status?.listeners?.at(-1)?.attachedRoutes, 1);
});

await t.test("a Gateway on the ingress's own port is published there", async (t) => {
  const addresses = (...args: Parameters<typeof statusOf>): unknown =>
    statusOf(...args)?.addresses?.map(({ value }) => value);
  const shared = { ...http, name: 'shared', port: 6448 };
  t.same(addresses({}), ['192.0.2.7']);
  t.same(addresses({ listeners: [shared] }), ['127.0.0.1']);
  t.same(addresses({ listeners: [http, shared] }), ['192.0.2.7', '127.0.0.1']);
  t.same(addresses({}, { hasOwnAddresses: false }), ['127.0.0.1']);
  t.match(reasons(statusOf({ addresses: [{ value: '192.0.2.8' }] })?.conditions), {
    Programmed: 'False AddressNotUsable',
  });
  t.match(reasons(statusOf({ addresses: [{ value: 'nowhere' }] })?.conditions), {
    Accepted: 'False UnsupportedAddress',
  });
});

await t.test(
  "a route's status loses stale entries and conditions, and keeps those of other controllers in place",
  async (t) => {
    const source = newRoute('r', {});
    const conditions = [{ type: 'PartiallyInvalid', status: 'True' }];
    const entry = (name: string, controllerName = gatewayController) => ({
      parentRef: { name },
      controllerName,
      conditions,
    });
    const foreign = entry('theirs', 'other.test/gateway');
    const route = { ...source.route, status: { parents: [entry('web'), entry('gone'), foreign] } };
    const { parents = [] } = routeStatus(route, plan([source]).parents.get('HTTPRoute default/r') ?? [], NEW) ?? {};
    t.same(
      parents.map(({ parentRef }) => parentRef.name),
      ['web', 'theirs'],
    );
    t.same(Object.keys(reasons(parents[0]?.conditions)), ['Accepted', 'ResolvedRefs']);
    t.same(routeStatus(route, [], NEW), { parents: [foreign] });
    t.equal(routeStatus(source.route, [], NEW), undefined);
  },
);

await t.test('every Gateway name gives a valid Service name', async (t) => {
  for (const name of ['web', '1st', 'a.b', 'x'.repeat(253)]) {
    const names = serviceNamesOf(newGateway(name));
    t.ok(names.length > 0 && names.every((each) => isDns1035Label(each).length === 0), name);
  }
});

await t.test('a malformed field in one object does not affect the routes of another', async (t) => {
  const filters = [
    { type: 'RequestHeaderModifier', requestHeaderModifier: { set: [{ name: 'a', value: 'b' }], remove: ['c'] } },
    {
      type: 'RequestRedirect',
      requestRedirect: {
        scheme: 'https',
        port: 1,
        hostname: 'a',
        path: { type: 'ReplaceFullPath', replaceFullPath: '/' },
      },
    },
  ];
  const pair = [{ name: 'a', value: 'b' }];
  const rules = [
    {
      matches: [{ ...prefix('/'), headers: pair, queryParams: pair }],
      filters,
      timeouts: { request: '1s' },
      backendRefs: [{ name: 'a', namespace: 'far', port: 80, weight: 1 }],
    },
  ];
  const allowedRoutes = {
    kinds: [{ kind: 'HTTPRoute' }],
    namespaces: { from: 'Selector', selector: { matchLabels: {} } },
  };
  const listeners = [
    { ...http, hostname: 'odd.example', allowedRoutes },
    { name: 's', port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 's' }] } },
  ];
  const specs = {
    gateway: newGateway('odd', { listeners, addresses: [{ value: '192.0.2.1' }] }).spec,
    route: { parentRefs: [{ name: 'odd', port: 80 }, { name: 'web' }], hostnames: ['odd.example'], rules },
    grpc: {
      parentRefs: [{ name: 'web' }],
      hostnames: ['odd.example'],
      rules: [ruleTo('a', { method: { service: 's', method: 'm' } })],
    },
    grant: {
      from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'default' }],
      to: [{ group: '', kind: 'Service' }],
    },
  };
  const places = (value: unknown): (readonly [object, string])[] =>
    typeof value === 'object' && value !== null
      ? Object.entries(value).flatMap(([key, each]) => [[value, key] as const, ...places(each)])
      : [];
  const junk = fc.oneof(
    fc.constantFrom<unknown>(undefined, null, '', -1, [], {}, [null], { toString: 1 }),
    fc.jsonValue({ maxDepth: 2 }),
  );
  const property = fc.property(fc.nat(), junk, (at, value) => {
    const odd = structuredClone(specs);
    const all = places(odd);
    const [parent = {}, key = ''] = all[at % all.length] ?? [];
    Reflect.set(parent, key, value);
    const withSpec = (name: string, spec: GatewayRoute['spec']): KindedRoute['route'] => ({
      ...newRoute(name, {}, OLD).route,
      spec,
    });
    const planned = plan(
      [
        { kind: 'HTTPRoute', route: withSpec('odd', odd.route) },
        { kind: 'GRPCRoute', route: withSpec('odd', odd.grpc) },
        newRoute('good', { hostnames: ['h.example'], rules: [ruleTo('good')] }),
      ],
      {
        gateways: [newGateway('web', {}, OLD), { ...newGateway('odd'), spec: odd.gateway }],
        grantsIn: () => [{ apiVersion, kind: 'ReferenceGrant', metadata: {}, spec: odd.grant }],
      },
    );
    new SharedPort(planned.gateways.values(), 'HTTPS', () => 0).secretFor('odd.example');
    serviceFor(planned, '/s/m?a=b', { host: 'odd.example', headers: { a: 'b', 'content-type': 'application/grpc' } });
    return serviceFor(planned, '/') === 'good';
  });
  t.doesNotThrow(() => fc.assert(property, propertyRuns(3000)));
});

await t.test('a redirect filter needs the scheme http or https, a valid port and a redirect status', async (t) => {
  const compile = (requestRedirect: object) => compileFilters([{ type: 'RequestRedirect', requestRedirect }], '');
  for (const scheme of ['http', 'https']) t.match(compile({ scheme }), { redirect: { scheme, statusCode: 302 } });
  t.throws(() => compile({ scheme: 'ftp' }), { message: 'redirect scheme ftp is not supported' });
  t.throws(() => compile({ port: 65_536 }), { message: 'redirect port 65536 is invalid' });
  t.throws(() => compile({ statusCode: 200 }), { message: 'redirect status code 200 is not supported' });
});

await t.test("an invalid choice of proxy is named in the route's Accepted condition", async (t) => {
  const { kind, route } = newRoute('typo', {});
  const metadata = { ...route.metadata, annotations: { 'naru.dev/ingress-proxy': 'builtin' } };
  const [parents] = plan([{ kind, route: { ...route, metadata } }]).parents.values();
  t.match(parents?.[0]?.findings[0], { type: 'Accepted', status: 'True', message: /must be built-in/u });
});
