// Hosts, paths, default backends and classes. These cover the scenarios of Kubernetes' Ingress conformance suite.
import { customResourceDefinitions, endpointSlices, ingressClasses, services, type IngressClass } from '@naru/api';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { settle } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { gatewayClasses, gateways, httpRoutes, referenceGrants } from '../src/plan/gateway/objects.ts';
import { IngressFixture, rule, to } from './ingress-fixture.ts';

/** The Service that answered, or else the status. */
async function served(fixture: IngressFixture, host: string, path = '/'): Promise<string | number> {
  const { seen, status } = await fixture.get(host, path);
  return seen?.service ?? status;
}

await t.test('an Ingress without rules takes every host, path and method', async (t) => {
  await using fixture = await IngressFixture.start();
  await fixture.service('all');
  await fixture.apply('all', { defaultBackend: to('all') });
  for (const [method, host, url] of [
    ['GET', 'shop', '/'],
    ['GET', 'shop', '/cart'],
    ['POST', 'blog.test', '/'],
    ['PUT', '127.0.0.1', '/post'],
    ['DELETE', 'blog.test', '/post'],
    ['PATCH', 'shop', '/cart'],
  ] as const)
    t.match(await fixture.get(host, url, { method, headers: { 'user-agent': 'probe/1' } }), {
      status: 200,
      headers: { 'content-length': /\d/u, 'content-type': /json/u, date: /GMT/u, server: /\w/u },
      seen: { service: 'all', method, url, headers: { 'user-agent': 'probe/1' } },
    });
});

await t.test('a default backend serves the hosts of its own Ingress', async (t) => {
  await using fixture = await IngressFixture.start();
  await fixture.service('v1', 1, 'a');
  await fixture.service('v2', 1, 'b');
  await fixture.service('api');
  await fixture.apply('a/own', { defaultBackend: to('v1'), rules: [rule('own-1.test', { '/x': 'v1' })] });
  await fixture.apply('b/own', {
    defaultBackend: to('v2'),
    rules: [rule('own-2.test', { '/x': 'v2' }), { host: 'bare.test' }],
  });
  await fixture.apply('none', { rules: [rule('none.test', { '/x': 'api' })] });
  const hosts = ['own-1.test', 'own-2.test', 'bare.test', 'none.test', 'unknown.test'];
  const all = async () => await Promise.all(hosts.map(async (host) => await served(fixture, host)));
  t.same(await all(), ['v1', 'v2', 'v2', 404, 'v1']);
  await fixture.apply('rest', { defaultBackend: to('api') });
  t.same(await all(), ['v1', 'v2', 'v2', 'api', 'api'], 'an Ingress without rules takes the remaining hosts');
});

await t.test('hosts, paths, classes and balancing', async (t) => {
  await using fixture = await IngressFixture.start();
  for (const name of ['exact', 'prefix', 'deep', 'wild']) await fixture.service(name);

  await t.test('an exact host wins over a wildcard, which stands for one label', async (t) => {
    const host = 'www.shop.test';
    const { cert, key } = await newSelfSignedCertificate({ commonName: host, dnsNames: [host], nowMs: Date.now() });
    await fixture.secret('www', { 'tls.crt': cert, 'tls.key': key }, 'kubernetes.io/tls');
    await fixture.apply('a-wild', { rules: [rule('*.shop.test', { '/': 'wild', '/long/path': 'wild' })] });
    await fixture.apply('www', {
      tls: [{ hosts: [host], secretName: 'www' }],
      rules: [{ host, http: { paths: [{ path: '/', pathType: 'Prefix', backend: to('exact', 'http') }] } }],
    });
    const seen = { service: 'exact', headers: { host } };
    t.match(await fixture.get(host, '/', { tls: cert }), { seen });
    t.match(await fixture.get(host, '/long/path', { tls: cert }), { seen });
    t.match(await fixture.get('eu.shop.test'), { seen: { service: 'wild', headers: { host: 'eu.shop.test' } } });
    for (const other of ['a.eu.shop.test', 'shop.test', '.shop.test', 'www.other.test'])
      t.not(await served(fixture, other), 'wild', other);
  });

  await t.test('paths match by segment and case; the longest wins, and Exact wins a tie', async (t) => {
    await fixture.apply('paths', {
      rules: [
        rule('exact', { 'Exact /cart': 'exact', 'Exact /dir/': 'exact' }),
        rule('prefix', { '/cart': 'prefix', '/cart/items': 'deep', '/dir/sub/': 'deep', '/my%20files': 'deep' }),
        rule('mixed', { '/cart': 'prefix', 'Exact /cart': 'exact' }),
      ],
    });
    const cases = {
      exact: { '/cart': 'exact', '/cart/': 404, '/CART': 404, '/other': 404, '/dir/': 'exact', '/dir': 404 },
      prefix: {
        '/cart': 'prefix',
        '/cart/': 'prefix',
        '/CART': 404,
        '/carts': 404,
        '/cart/other': 'prefix',
        '/cart/items': 'deep',
        '/cart/items/1': 'deep',
        '/dir/sub': 'deep',
        '/dir/sub/': 'deep',
        '/my%20files/a': 'deep',
      },
      mixed: { '/cart': 'exact', '/cart/': 'prefix' },
    };
    for (const [host, paths] of Object.entries(cases))
      for (const [path, expected] of Object.entries(paths)) {
        const { seen, status } = await fixture.get(host, path);
        t.same(
          seen === undefined ? status : [seen.service, seen.url],
          expected === 404 ? 404 : [expected, path],
          host + path,
        );
      }
  });

  await t.test('requests are spread over all pods', async (t) => {
    await fixture.service('many', 10);
    await fixture.apply('many', { rules: [rule('many', { '/': 'many' })] });
    const pods = new Set<number | undefined>();
    for (let i = 0; i < 10; i++) pods.add((await fixture.get('many')).seen?.pod);
    t.equal(pods.size, 10);
  });

  await t.test('an unknown class is not served, and the command in its event makes it an alias', async (t) => {
    await fixture.apply('class', { ingressClassName: 'nginx', rules: [rule('class', { '/': 'exact' })] });
    t.equal(await served(fixture, 'class'), 404);
    const warning = await fixture.warning('class', 'IngressClassNotFound');
    const [, manifest = ''] = /echo '(.*)' \| kubectl create -f -$/u.exec(warning) ?? [];
    await fixture.client.create(ingressClasses, JSON.parse(manifest) as IngressClass & { metadata: { name: string } });
    await settle();
    t.equal(await served(fixture, 'class'), 'exact');
    await fixture.apply('quoted', { rules: [{ host: 'quoted' }] }, { 'kubernetes.io/ingress.class': "a'b" });
    t.notMatch(await fixture.warning('quoted', 'IngressClassNotFound'), 'echo', 'no command for an invalid name');
  });

  await t.test('a resource backend gets 503 and an event', async (t) => {
    const backend = { resource: { apiGroup: 'storage.test', kind: 'Bucket', name: 'icons' } };
    const bucket = { host: 'bucket', http: { paths: [{ path: '/icons', pathType: 'Prefix', backend }] } };
    await fixture.apply('bucket', { rules: [rule('bucket', { '/': 'prefix' }), bucket] });
    t.same([await served(fixture, 'bucket', '/icons/a'), await served(fixture, 'bucket')], [503, 'prefix']);
    t.match(await fixture.warning('bucket', 'UnsupportedBackend'), containing('spec.rules[1].http.paths[0].backend'));
  });

  await t.test('the Ingress that loses a path conflict gets an event', async (t) => {
    await fixture.apply('first', { rules: [rule('taken', { '/': 'exact' })] });
    await fixture.apply(
      'second',
      { rules: [rule('taken', { '/': 'prefix' })] },
      { 'nginx.ingress.kubernetes.io/use-regex': 'true' },
    );
    t.equal(await served(fixture, 'taken'), 'exact');
    t.match(await fixture.warning('second', 'PathConflict'), /is served by the older Ingress default\/first,/u);
    t.same(await fixture.warnings('first'), []);
  });

  await t.test('invalid endpoints are skipped and reported', async (t) => {
    const [port = 0] = await fixture.service('typo');
    const slices = [
      ['IPv4', '127.0.0.1', 80_800],
      ['IPv4', 'not an address', port],
      ['FQDN', 'db.invalid', port],
    ] as const;
    for (const [i, [addressType, address, slicePort]] of slices.entries())
      await fixture.client.create(endpointSlices, {
        apiVersion: 'discovery.k8s.io/v1',
        kind: 'EndpointSlice',
        metadata: { name: `bad-${i}`, namespace: 'default', labels: { 'kubernetes.io/service-name': 'typo' } },
        addressType,
        ports: [{ name: 'http', port: slicePort }],
        endpoints: [{ addresses: [address] }],
      });
    await fixture.apply('typo', { rules: [rule('typo', { '/': 'typo' })] });
    for (let i = 0; i < 4; i++) t.equal(await served(fixture, 'typo'), 'typo');
    t.match(
      await fixture.warning('typo', 'InvalidEndpoints'),
      containing('EndpointSlice bad-0 has the invalid port 80800'),
    );
  });
});

await t.test('between an Ingress and an HTTPRoute, the more specific host wins', async (t) => {
  await using fixture = await IngressFixture.start({ publishAddress: '127.0.0.1', ingressClass: 'naru' });
  for (const { resource: plural, group, kind, version } of [gatewayClasses, gateways, httpRoutes, referenceGrants])
    await fixture.client.create(customResourceDefinitions, {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${plural}.${group}` },
      spec: {
        group,
        scope: 'Namespaced',
        names: { plural, kind },
        versions: [{ name: version, served: true, storage: true }],
      },
      status: { conditions: [{ type: 'Established', status: 'True' }] },
    });
  await fixture.service('route');
  await fixture.service('ingress');
  const common = { apiVersion: 'gateway.networking.k8s.io/v1', metadata: { name: 'web', namespace: 'default' } };
  const listeners = [{ name: 'http', port: 80, protocol: 'HTTP' }];
  await fixture.client.create(gateways, { ...common, kind: 'Gateway', spec: { gatewayClassName: 'naru', listeners } });
  await fixture.client.create(httpRoutes, {
    ...common,
    kind: 'HTTPRoute',
    spec: {
      parentRefs: [{ name: 'web' }],
      hostnames: ['app.x.test', 'tie.x.test', '*.x.test'],
      rules: [{ backendRefs: [{ name: 'route', port: 80 }] }],
    },
  });
  // The GatewayClass is created after a batching delay.
  await fixture.advanceUntil(async () => (await served(fixture, 'app.x.test')) === 'route');
  const rules = [rule('*.x.test', { '/only': 'ingress' }), rule('tie.x.test', { '/': 'ingress' })];
  await fixture.apply('web', { rules: [...rules, rule(undefined, { '/': 'ingress' })] });
  for (const [host, path, expected] of [
    ['app.x.test', '/', 'route'],
    ['APP.x.test:80', '/only', 'route'],
    ['tie.x.test', '/', 'ingress'],
    ['other.x.test', '/only', 'ingress'],
    ['other.x.test', '/', 404],
    ['a.b.x.test', '/', 'route'],
    ['y.test', '/', 'ingress'],
  ] as const)
    t.equal(await served(fixture, host, path), expected, host + path);
});

await t.test('ExternalName and FQDN backends', async (t) => {
  async function expose(fixture: IngressFixture, name: string, externalName: string, port: number): Promise<void> {
    const metadata = { name, namespace: 'default' };
    const spec = { type: 'ExternalName', externalName };
    await fixture.client.create(services, { apiVersion: 'v1', kind: 'Service', metadata, spec });
    await fixture.apply(name, { rules: [{ host: name }], defaultBackend: to(name, port) });
  }

  /** A Service with one pod, and a second one in an FQDN EndpointSlice. Returns the pods that answer. */
  async function podsBesideFqdn(fixture: IngressFixture): Promise<readonly unknown[]> {
    await fixture.service('fqdn');
    await fixture.client.create(endpointSlices, {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name: 'fqdn', namespace: 'default', labels: { 'kubernetes.io/service-name': 'fqdn' } },
      addressType: 'FQDN',
      ports: [{ name: 'http', port: await fixture.echo('fqdn', 1) }],
      endpoints: [{ addresses: ['localhost'] }],
    });
    await fixture.apply('fqdn', { rules: [rule('fqdn', { '/': 'fqdn' })] });
    const pods = [(await fixture.get('fqdn')).seen?.pod ?? -1, (await fixture.get('fqdn')).seen?.pod ?? -1];
    return pods.toSorted((a, b) => a - b);
  }

  await t.test('are refused without the flag', async (t) => {
    await using fixture = await IngressFixture.start();
    await expose(fixture, 'outside', 'localhost', await fixture.echo('outside'));
    t.equal(await served(fixture, 'outside'), 503);
    t.match(await fixture.warning('outside', 'InvalidEndpoints'), /--enable-external-name-services$/u);
    t.same(await podsBesideFqdn(fixture), [0, 0]);
  });

  await t.test('do not lead to loopback by default, but to Services of the cluster', async (t) => {
    await using fixture = await IngressFixture.start({ externalNames: { allowedCidrs: [] } });
    const port = await fixture.echo('outside');
    for (const [name, target] of Object.entries({ name: 'localhost', literal: '127.0.0.1', number: '2130706433' })) {
      await expose(fixture, name, target, port);
      t.match(await fixture.get(name), { status: 503, body: /--external-name-allowed-cidrs/u }, target);
    }
    await fixture.service('db', 1, 'other');
    await expose(fixture, 'inside', 'db.other.svc.cluster.local.', 80);
    t.equal(await served(fixture, 'inside'), 'db');
    await expose(fixture, 'loop', 'loop.default.svc.cluster.local', 80);
    t.equal(await served(fixture, 'loop'), 503);
    t.same(await podsBesideFqdn(fixture), [0, 0]);
  });

  await t.test('lead to an allowed range', async (t) => {
    const allowedCidrs = [{ family: 4, number: 0x7f00_0001n, prefixLength: 32 }] as const;
    await using fixture = await IngressFixture.start({ externalNames: { allowedCidrs } });
    await expose(fixture, 'outside', 'localhost', await fixture.echo('outside'));
    t.match(await fixture.get('outside'), { seen: { service: 'outside', headers: { host: 'outside' } } });
    t.same(await podsBesideFqdn(fixture), [0, 1]);
  });
});
