// Which request goes where, as functions of objects.
import type { EndpointSlice, Ingress, IngressClass, Service, Stored } from '@naru/api';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ExternalNames } from '../src/external-names.ts';
import { isOwn, newIngressClass } from '../src/plan/ingress/ingress-class.ts';
import { RouteTable } from '../src/plan/ingress/route-table.ts';
import { endpointsOf } from '../src/plan/request/endpoints.ts';
import { locationOf, rewriteUrl } from '../src/plan/request/filters.ts';

type Spec = NonNullable<Ingress['spec']>;

function newIngress(name: string, spec: Spec, metadata: Partial<Ingress['metadata']> = {}): Stored<Ingress> {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata: { name, uid: name, namespace: 'default', creationTimestamp: '2026-01-01T00:00:00Z', ...metadata },
    spec,
  };
}

const to = (service: string, port: number | string = 80) => ({
  service: { name: service, port: typeof port === 'number' ? { number: port } : { name: port } },
});
const path = (pathType: string, at: string, service: string) => ({ pathType, path: at, backend: to(service) });

await t.test('paths are matched as the API describes them', (t) => {
  const cases: readonly [pathType: string, rule: string, request: string, matches: boolean][] = [
    ['Prefix', '/', '/anything/at/all', true],
    ['Exact', '/foo', '/foo', true],
    ['Exact', '/foo', '/bar', false],
    ['Exact', '/foo', '/foo/', false],
    ['Exact', '/foo/', '/foo', false],
    ['Prefix', '/foo', '/foo/', true],
    ['Prefix', '/foo/', '/foo', true],
    ['Prefix', '/foo/', '/foo/', true],
    ['Prefix', '/aaa/bb', '/aaa/bbb', false],
    ['Prefix', '/aaa/bbb', '/aaa/bbb', true],
    ['Prefix', '/aaa/bbb/', '/aaa/bbb', true],
    ['Prefix', '/aaa/bbb', '/aaa/bbb/ccc', true],
    ['Prefix', '/aaa/bbb', '/aaa/bbbxyz', false],
    ['Prefix', '/Foo', '/foo', false],
    ['ImplementationSpecific', '/foo', '/foo/bar', true],
    ['ImplementationSpecific', '/foo', '/foo.php', true],
    ['ImplementationSpecific', '/foo/', '/foo.php', false],
    ['Prefix', '/admin', '/public/../admin', true],
    ['Prefix', '/admin', '//admin', true],
    ['Prefix', '/admin', '/%61dmin', true],
    ['Prefix', '/a/b', '/a%2Fb', true],
  ];
  for (const [pathType, rule, request, matches] of cases) {
    const table = new RouteTable([newIngress('web', { rules: [{ http: { paths: [path(pathType, rule, 'web')] } }] })]);
    t.equal(table.match('any', request) !== undefined, matches, `${pathType} ${rule}: ${request}`);
  }
  t.end();
});

await t.test('the most specific host and path win, then the older Ingress', (t) => {
  const table = new RouteTable([
    newIngress(
      'young',
      {
        defaultBackend: to('young-default'),
        rules: [{ host: 'shop.example.org', http: { paths: [path('Prefix', '/', 'thief')] } }],
      },
      { creationTimestamp: '2026-02-01T00:00:00Z' },
    ),
    newIngress('old', {
      defaultBackend: to('default'),
      rules: [
        {
          host: 'shop.example.org',
          http: {
            paths: [path('Prefix', '/', 'shop'), path('Prefix', '/cart', 'cart'), path('Exact', '/cart', 'cart-home')],
          },
        },
        { host: '*.example.org', http: { paths: [path('Prefix', '/pages', 'pages')] } },
        { http: { paths: [path('Exact', '/health', 'health')] } },
      ],
    }),
  ]);
  const cases: readonly [host: string, path: string, service: string][] = [
    ['shop.example.org', '/', 'shop'],
    ['SHOP.example.org:8080', '/', 'shop'],
    ['shop.example.org.', '/cart/1', 'cart'],
    ['shop.example.org', '/cart', 'cart-home'],
    ['blog.example.org', '/pages/1', 'pages'],
    ['blog.example.org', '/health', 'default'],
    ['a.b.example.org', '/pages', 'default'],
    ['example.org', '/pages', 'default'],
    ['127.0.0.1:6448', '/health', 'health'],
    ['[::1]:80', '/health', 'health'],
  ];
  for (const [host, at, service] of cases) t.equal(table.match(host, at)?.backend?.service, service, `${host} ${at}`);
  t.end();
});

await t.test('TLS Secrets are looked up by host name', (t) => {
  const table = new RouteTable([
    newIngress('all', { rules: [{ host: 'a.org' }, { host: 'b.org' }], tls: [{ secretName: 'both' }] }),
    newIngress('one', { tls: [{ hosts: ['*.c.org'], secretName: 'wild' }, { hosts: ['d.org'] }] }),
  ]);
  const cases = { 'a.org': 'default/both', 'b.org': 'default/both', 'x.c.org': 'default/wild', 'd.org': undefined };
  for (const [host, secret] of Object.entries(cases)) t.equal(table.secretFor(host), secret, host);
  t.end();
});

await t.test('an Ingress belongs to the controller of its class', (t) => {
  const own = newIngressClass('naru');
  const other: IngressClass = { ...own, metadata: { name: 'nginx' }, spec: { controller: 'k8s.io/ingress-nginx' } };
  const plain: IngressClass = { ...own, metadata: { name: 'naru' } };
  const annotated = newIngress('old', {}, { annotations: { 'kubernetes.io/ingress.class': 'naru' } });
  t.ok(isOwn(newIngress('a', { ingressClassName: 'naru' }), [own, other]));
  t.notOk(isOwn(newIngress('a', { ingressClassName: 'nginx' }), [own, other]));
  t.notOk(isOwn(newIngress('a', { ingressClassName: 'naru' }), [other]), 'a missing IngressClass');
  t.ok(isOwn(newIngress('a', {}), [own, other]), 'without a class, the default IngressClass applies');
  t.notOk(isOwn(newIngress('a', {}), [plain, other]));
  t.ok(isOwn(annotated, [plain]));
  t.end();
});

await t.test('requests go to ready endpoints, and to terminating ones only if none is ready', (t) => {
  const service = (spec: Service['spec']): Service =>
    ({ apiVersion: 'v1', kind: 'Service', metadata: {}, spec }) as Service;
  const slice = (conditions: readonly object[]): EndpointSlice =>
    ({
      addressType: 'IPv4',
      ports: [
        { name: 'web', port: 8080 },
        { name: 'grpc', port: 9090 },
      ],
      endpoints: conditions.map((each, i) => ({ addresses: [`10.0.0.${i}`], conditions: each })),
    }) as unknown as EndpointSlice;
  const web = service({
    ports: [
      { name: 'web', port: 80 },
      { name: 'grpc', port: 81, appProtocol: 'kubernetes.io/h2c' },
    ],
    sessionAffinity: 'ClientIP',
  });
  const gone = { ready: false, serving: true, terminating: true };
  t.same(endpointsOf(web, [slice([{ ready: true }, gone])], 80), {
    protocol: 'http',
    addresses: ['10.0.0.0:8080'],
    isSticky: true,
  });
  t.match(endpointsOf(web, [slice([gone, { ready: false, serving: false }])], 'grpc'), {
    protocol: 'h2c',
    addresses: ['10.0.0.0:9090'],
  });
  t.equal(endpointsOf(web, [], 82), undefined, 'no such port');
  const external = service({ type: 'ExternalName', externalName: 'db.test.', ports: [{ port: 80, targetPort: 81 }] });
  t.same(endpointsOf(external, [], 80)?.external, [{ name: 'db.test', port: 81 }]);
  t.equal(endpointsOf(undefined, [], 80), undefined);
  t.end();
});

await t.test('an unreadable Ingress fails closed, and does not affect the others', (t) => {
  const spec = (host: string): Spec => ({ rules: [{ host, http: { paths: [path('Prefix', '/', 'web')] } }] });
  const annotations = { 'nginx.ingress.kubernetes.io/auth-type': 1 as never };
  const table = new RouteTable([
    newIngress('a', spec('a'), { annotations }),
    newIngress('b', { rules: [null as never] }),
    newIngress('c', spec('c')),
  ]);
  t.same(table.match('a', '/')?.protections, [{ isUnavailable: true }]);
  t.equal(table.match('c', '/')?.backend?.service, 'web');
  const reasons = table.ingresses.map((each) => table.warningsOf(each).map(({ reason }) => reason));
  t.same(reasons, [['InvalidIngress'], ['InvalidIngress'], []]);
  t.end();
});

await t.test("a prefix rewrite keeps the client's encoding", (t) => {
  const prefix = (replacePrefixMatch: string) => ({ type: 'ReplacePrefixMatch', replacePrefixMatch });
  t.equal(rewriteUrl('/api/a%20b%2Cc%25?d=%20', prefix('/v2'), '/api'), '/v2/a%20b%2Cc%25?d=%20');
  t.equal(rewriteUrl('/%61pi', prefix('/'), '/api'), '/');
  t.equal(rewriteUrl('/api/', prefix('/한%20'), '/api/'), '/%ED%95%9C%20/');
  t.end();
});

await t.test('a redirect to another scheme uses the port that serves it', (t) => {
  const request = { host: 'a.test:8080', url: '/x', isEncrypted: false };
  const ports = { http: 8080, https: 8443 };
  t.equal(locationOf({ scheme: 'https' }, { ...request, ports }, ''), 'https://a.test:8443/x');
  t.equal(locationOf({ scheme: 'https' }, request, ''), 'https://a.test/x');
  t.equal(locationOf({ scheme: 'https', port: 443 }, { ...request, ports }, ''), 'https://a.test/x');
  t.equal(
    locationOf({ scheme: 'http' }, { ...request, host: 'a.test', isEncrypted: true, ports }, ''),
    'http://a.test:8080/x',
  );
  t.end();
});

await t.test('external names are cached, refreshed, and checked after each lookup', async (t) => {
  const clock = new VirtualClock();
  const answers = [
    ['192.0.2.1', '169.254.0.1', '2001:db8::1'],
    ['127.0.0.2', '::1', '::ffff:127.0.0.1', '0.0.0.0', '::', 'fe80::1', '169.254.0.1'],
  ];
  const resolve = async () => await Promise.resolve(answers.shift() ?? new Promise<never>(() => undefined));
  const names = new ExternalNames({ allowedCidrs: [], resolve }, clock);
  const endpoints = {
    protocol: 'http',
    addresses: [],
    isSticky: false,
    external: [{ name: 'db.test', port: 81 }],
  } as const;
  for (let i = 0; i < 2; i++) t.same((await names.resolve(endpoints)).addresses, ['192.0.2.1:81']);
  await clock.advance(30_000);
  t.same((await names.resolve(endpoints)).addresses, ['192.0.2.1:81'], 'the cached address is used during a refresh');
  await clock.advance(1);
  t.same((await names.resolve(endpoints)).addresses, []);
  const hanging = names.resolve({ ...endpoints });
  await clock.advance(5000);
  t.match(await hanging, { problem: 'timed out resolving db.test' });
});

await t.test('of the TLS entries without hosts, only the first with a Secret is expanded', async (t) => {
  const tls = [{}, { hosts: ['a'], secretName: 'own' }, { secretName: 'first' }, { secretName: 'second' }];
  const table = new RouteTable([newIngress('web', { rules: [{ host: 'a' }, { host: 'b' }], tls })]);
  t.strictSame([table.secretFor('a'), table.secretFor('b')], ['default/own', 'default/first']);
  t.equal(table.ingresses[0]?.tls.length, 3);
});

await t.test("an affinity cookie has its rule's path, unless a semicolon in it would end the attribute", async (t) => {
  const cookiePathOf = (path: string): string | undefined => {
    const backend = { service: { name: 's', port: { number: 80 } } };
    const annotations = { 'nginx.ingress.kubernetes.io/affinity': 'cookie' };
    const table = new RouteTable([
      {
        apiVersion: 'networking.k8s.io/v1',
        kind: 'Ingress',
        metadata: { name: 'i', namespace: 'ns', uid: 'i', annotations },
        spec: { rules: [{ host: 'a.example', http: { paths: [{ path, pathType: 'Exact', backend }] } }] },
      },
    ]);
    return table.match('a.example', path)?.affinity?.path;
  };
  t.equal(cookiePathOf('/app'), '/app');
  t.equal(cookiePathOf('/app;Secure'), '/');
});
