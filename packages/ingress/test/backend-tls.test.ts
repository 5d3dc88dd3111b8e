// Verified TLS to backends, by `proxy-ssl-*` annotations and by BackendTLSPolicies.
import { createSecureServer, type SecureServerOptions } from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { configMaps, customResourceDefinitions, secrets, type Resource } from '@naru/api';
import { opensslAuthority, opensslCertificate, settle, type OpensslCertificate } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import {
  backendTlsPolicies,
  backendTlsPolicyVersions,
  gateways,
  grpcRoutes,
  httpRoutes,
  type BackendTLSPolicy,
} from '../src/plan/gateway/objects.ts';
import { apiVersion, definitionOf, gatewayResources, reasons, ruleTo } from './gateway-fixtures.ts';
import { IngressFixture, nginx, rule } from './ingress-fixture.ts';

const type = 'P-256';
const namespace = 'default';
const authority = opensslAuthority({ name: 'backends', type });
const stranger = opensslAuthority({ name: 'stranger', type });
const names = 'subjectAltName=DNS:pod.test,DNS:tls.default.svc,URI:spiffe://test/pod';
const podCertificate = (issuer: OpensslCertificate) =>
  opensslCertificate({ type, subject: '/CN=pod', extensions: [names] }, issuer);

const start = async () => await IngressFixture.start({ publishAddress: '127.0.0.1', ingressClass: 'naru' });
const fixture = await start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());

/** A Service whose pod describes the TLS connection of each request. */
async function tlsService(
  name: string,
  { chain, key }: OpensslCertificate,
  options: SecureServerOptions = {},
  of = fixture,
) {
  const server = createSecureServer(
    { cert: chain, key, allowHTTP1: true, ...options },
    ({ socket, httpVersion }, response) => {
      const { servername, authorized } = socket as TLSSocket;
      response.end(`${servername} ${httpVersion}${authorized ? ' authenticated' : ''}`);
    },
  );
  await of.service(name, [await of.listen(server)]);
}

const certificate = podCertificate(authority);
await tlsService('tls', certificate);
await fixture.service('plain');
await fixture.secret('ca', { 'ca.crt': `\uFEFF${authority.cert.replaceAll('\n', '\r\n')}` });
await fixture.secret('stranger', { 'ca.crt': stranger.cert });

const outcome = async (host: string, of = fixture): Promise<string | number> => {
  const { status, body } = await of.get(host);
  return status === 200 ? body : status;
};

async function expose(name: string, annotations: Record<string, string>, service = 'tls'): Promise<string | number> {
  await fixture.apply(
    name,
    { rules: [rule(name, { '/': service })] },
    nginx({ 'backend-protocol': 'HTTPS', ...annotations }),
  );
  return await outcome(name);
}

const verify = (secret: string, name = '') => ({
  'proxy-ssl-verify': 'on',
  'proxy-ssl-secret': `default/${secret}`,
  'proxy-ssl-name': name,
});

await t.test("proxy-ssl-verify checks the CA and the name, and reuses no other route's connection", async (t) => {
  await fixture.advanceUntil(async () => (await fixture.get('none')).status === 404);
  await fixture.apply(
    'unverified',
    { rules: [rule('unverified', { '/': 'tls' })] },
    nginx({ 'backend-protocol': 'HTTPS' }),
  );
  await fixture.advanceUntil(async () => (await outcome('unverified')) === 'unverified 1.1');
  t.equal(await expose('wrong-ca', { ...verify('stranger'), 'upstream-vhost': 'unverified' }), 502);
  t.equal(await expose('by-service', verify('ca')), 'by-service 1.1');
  t.equal(await expose('named', { ...verify('ca', 'pod.test'), 'proxy-ssl-server-name': 'on' }), 'pod.test 1.1');
  t.equal(await expose('pod.test', verify('ca', 'other.test')), 502, "the request's host does not count");
  t.equal(await expose('grpc', { ...verify('ca'), 'backend-protocol': 'GRPCS' }), 'grpc 2.0');
  t.equal(await expose('wrong-grpc', { ...verify('stranger'), 'backend-protocol': 'GRPCS' }), 502);
  t.equal(await expose('never-plain', { ...verify('ca'), 'backend-protocol': 'HTTP' }, 'plain'), 502);
  const signIn = { 'backend-protocol': 'HTTP', 'auth-url': 'http://$host/auth' };
  await fixture.apply(
    'auth',
    { rules: [rule('sign-in', { '/auth': 'tls' })] },
    nginx({ 'backend-protocol': 'HTTPS', ...verify('stranger') }),
  );
  t.equal(await expose('sign-in', signIn, 'plain'), 500, 'an authentication server behind such a rule');
});

await t.test('proxy-ssl-secret is followed as it appears and changes', async (t) => {
  t.equal(await expose('later', verify('later')), 503);
  t.match(await fixture.warning('later', 'InvalidBackendSecret'), containing('Secret default/later does not exist'));
  await fixture.secret('later', { 'ca.crt': authority.cert });
  await settle();
  t.equal(await outcome('later'), 'later 1.1');
  for (const [ca, expected] of [
    [stranger.cert, 502],
    ['text', 503],
  ] as const) {
    await fixture.client.patch(secrets, 'later', 'merge', { data: { 'ca.crt': btoa(ca) } }, { namespace });
    await settle();
    t.equal(await outcome('later'), expected);
  }
});

await t.test('the client certificate, the depth, the protocols and the ciphers apply', async (t) => {
  const client = opensslCertificate({ type: 'RSA', subject: '/CN=ingress' }, authority);
  await fixture.secret('client', { 'ca.crt': authority.cert, 'tls.crt': client.cert, 'tls.key': client.key });
  const upper = opensslAuthority({ name: 'upper', type }, authority);
  const options = { ca: authority.cert, requestCert: true, rejectUnauthorized: false, maxVersion: 'TLSv1.2' } as const;
  await tlsService('deep', podCertificate(opensslAuthority({ name: 'lower', type }, upper)), options);
  const deep = { ...verify('client', 'pod.test'), 'proxy-ssl-verify-depth': '2' };
  t.equal(await expose('deep', deep, 'deep'), 'deep 1.1 authenticated');
  t.equal(await expose('shallow', verify('client', 'pod.test'), 'deep'), 502);
  t.equal(await expose('newest', { ...deep, 'proxy-ssl-protocols': 'TLSv1.3' }, 'deep'), 502);
  t.equal(await expose('no-cipher', { ...deep, 'proxy-ssl-ciphers': 'NONSENSE' }, 'deep'), 502);
});

type Spec = BackendTLSPolicy['spec'];
const configMap = (name: string) => ({ group: '', kind: 'ConfigMap', name });

async function installGateway(of: IngressFixture, policies: Resource): Promise<void> {
  for (const each of [...gatewayResources, policies])
    await of.client.create(customResourceDefinitions, definitionOf(each));
  const spec = { gatewayClassName: 'naru', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] };
  await of.client.create(gateways, { apiVersion, kind: 'Gateway', metadata: { name: 'web', namespace }, spec });
  for (const [name, { cert }] of Object.entries({ ca: authority, stranger }))
    await of.client.create(configMaps, {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace },
      data: { 'ca.crt': cert },
    });
}

interface PolicyOptions extends Partial<Spec['validation']> {
  readonly service?: string;
  readonly sectionName?: string;
}

async function newPolicy(
  name: string,
  { service = name, sectionName, ...validation }: PolicyOptions,
  of = fixture,
  resource = backendTlsPolicies,
) {
  const spec = {
    targetRefs: [{ group: '', kind: 'Service', name: service, ...(sectionName && { sectionName }) }],
    validation: { hostname: 'pod.test', caCertificateRefs: [configMap('ca')], ...validation },
  };
  const metadata = { name, namespace };
  await of.client.create(resource, {
    apiVersion: `${resource.group}/${resource.version}`,
    kind: resource.kind,
    metadata,
    spec,
  });
}

async function newRoute(name: string, of = fixture, resource = httpRoutes): Promise<void> {
  const spec = { parentRefs: [{ name: 'web' }], hostnames: [name], rules: [ruleTo(name)] };
  await of.client.create(resource, { apiVersion, kind: resource.kind, metadata: { name, namespace }, spec });
}

const ancestorsOf = async (name: string, of = fixture, resource = backendTlsPolicies) =>
  (await of.client.get(resource, name, { namespace })).status?.ancestors;

/** Waits for the policy's status. @returns its Accepted and ResolvedRefs conditions */
async function conditionsOf(...policy: Parameters<typeof ancestorsOf>): Promise<string> {
  const [entry] = await (policy[1] ?? fixture).advanceUntil(async () => (await ancestorsOf(...policy)) ?? false);
  return Object.values(reasons(entry?.conditions)).join(', ');
}

const valid = 'True Accepted, True ResolvedRefs';

await t.test('a BackendTLSPolicy is applied, or its requests fail, and its status says which', async (t) => {
  await installGateway(fixture, backendTlsPolicies);
  const uri = (text: string) => ({ subjectAltNames: [{ type: 'URI', uri: text }] });
  const cases: Record<string, readonly [PolicyOptions, string | number, string]> = {
    right: [{}, 'pod.test 1.1', valid],
    name: [{ hostname: 'other.test' }, 502, valid],
    ca: [{ caCertificateRefs: [configMap('stranger')] }, 502, valid],
    both: [{ caCertificateRefs: [configMap('stranger'), configMap('ca')] }, 'pod.test 1.1', valid],
    system: [{ caCertificateRefs: [], wellKnownCACertificates: 'System' }, 502, valid],
    uri: [{ hostname: 'other.test', ...uri('spiffe://test/pod') }, 'other.test 1.1', valid],
    'wrong-uri': [uri('spiffe://test/po'), 502, valid],
    missing: [
      { caCertificateRefs: [configMap('missing')] },
      503,
      'False NoValidCACertificate, False InvalidCACertificateRef',
    ],
    partly: [
      { caCertificateRefs: [configMap('ca'), configMap('gone')] },
      503,
      'True Accepted, False InvalidCACertificateRef',
    ],
    kind: [
      { caCertificateRefs: [{ group: '', kind: 'Secret', name: 'ca' }] },
      503,
      'False NoValidCACertificate, False InvalidKind',
    ],
    empty: [{ caCertificateRefs: [] }, 503, 'False Invalid, True ResolvedRefs'],
    typo: [{ sectionName: 'htp' }, 503, 'False TargetNotFound, True ResolvedRefs'],
  };
  for (const [name, [options]] of Object.entries(cases)) {
    await tlsService(name, certificate);
    await newPolicy(name, options);
    await newRoute(name);
  }
  for (const [name, [, ...expected]] of Object.entries(cases)) {
    const conditions = await conditionsOf(name);
    t.same([await outcome(name), conditions], expected, name);
  }
  t.match(await ancestorsOf('right'), [{ ancestorRef: { kind: 'Gateway', namespace, name: 'web' } }]);

  await fixture.client.create(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'missing', namespace },
    data: { 'ca.crt': authority.cert },
  });
  await fixture.advanceUntil(async () => (await conditionsOf('missing')) === valid);
  t.equal(await outcome('missing'), 'pod.test 1.1');
  await fixture.client.delete(httpRoutes, 'missing', { namespace });
  await fixture.advanceUntil(async () => (await ancestorsOf('missing'))?.length === 0);
});

await t.test("the older policy wins, and a port's policy wins over the Service's", async (t) => {
  await newPolicy('right-too', { service: 'right', hostname: 'other.test' });
  t.same(
    [await conditionsOf('right-too'), await outcome('right')],
    ['False Conflicted, True ResolvedRefs', 'pod.test 1.1'],
  );
  await newPolicy('port', { service: 'name', sectionName: 'http' });
  t.same([await conditionsOf('port'), await outcome('name')], [valid, 'pod.test 1.1']);
});

await t.test('a pod without TLS gets no request, and a GRPCRoute uses HTTP/2', async (t) => {
  await newRoute('plain');
  await fixture.advanceUntil(async () => (await fixture.get('plain')).status === 200);
  await newPolicy('plain', {});
  t.same([await conditionsOf('plain'), await outcome('plain')], [valid, 502]);
  await tlsService('calls', certificate);
  await newPolicy('calls', {});
  await newRoute('calls', fixture, grpcRoutes);
  await conditionsOf('calls');
  const call = { method: 'POST', headers: { 'content-type': 'application/grpc' } };
  t.equal((await fixture.get('calls', '/a.B/C', call)).body, 'pod.test 2.0');
});

await t.test('a policy of an older Gateway API is applied too', async (t) => {
  await using old = await start();
  const resource = backendTlsPolicyVersions.at(-1) ?? backendTlsPolicies;
  await installGateway(old, resource);
  await tlsService('old', certificate, {}, old);
  await newPolicy('old', {}, old, resource);
  await newRoute('old', old);
  t.same(
    [resource.version, await conditionsOf('old', old, resource), await outcome('old', old)],
    ['v1alpha3', valid, 'pod.test 1.1'],
  );
});
