import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { startCluster } from '@naru/naru';
import t from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });
const empty = await cluster.snapshot();

const objectOf = (kind: string, name: string, spec: object): object => ({
  apiVersion: 'cert-manager.io/v1',
  kind,
  metadata: { name },
  spec,
});
const certificate = (name: string, issuer: object, spec = {}): object =>
  objectOf('Certificate', name, { secretName: name, issuerRef: issuer, ...spec });
const selfSigned = objectOf('ClusterIssuer', 'self', { selfSigned: {} });
const root = certificate('root', { kind: 'ClusterIssuer', name: 'self' }, { isCA: true });
const leaf = (host: string): object => certificate('leaf', { name: 'ca' }, { dnsNames: [host] });

const webhook = {
  apiVersion: 'admissionregistration.k8s.io/v1',
  kind: 'MutatingWebhookConfiguration',
  metadata: { name: 'hook', annotations: { 'cert-manager.io/inject-ca-from': 'default/leaf' } },
  webhooks: [
    {
      name: 'a.example.com',
      admissionReviewVersions: ['v1'],
      sideEffects: 'None',
      clientConfig: { url: 'https://localhost' },
    },
  ],
};

const dataOf = async (name: string): Promise<Readonly<Record<string, string>>> =>
  (await cluster.get(`Secret/${name}`))['data'];
const parse = (base64 = ''): X509Certificate => new X509Certificate(Buffer.from(base64, 'base64'));

await t.test('a chain of issuers is followed, and its root is injected', async (t) => {
  await cluster.apply([
    webhook,
    leaf('one.svc'),
    objectOf('Issuer', 'ca', { ca: { secretName: 'root' } }),
    root,
    selfSigned,
  ]);
  const [issued, authority] = [await dataOf('leaf'), await dataOf('root')];
  t.ok(parse(issued['tls.crt']).verify(parse(authority['tls.crt']).publicKey));
  t.equal(parse(issued['tls.crt']).subjectAltName, 'DNS:one.svc');
  t.equal(
    (await cluster.get('MutatingWebhookConfiguration/hook'))['webhooks'][0].clientConfig.caBundle,
    authority['tls.crt'],
  );
  t.match((await cluster.get('Certificate/leaf')).status, { conditions: [{ type: 'Ready', status: 'True' }] });

  const snapshot = await cluster.snapshot();
  await cluster.apply(leaf('two.svc'));
  t.equal(parse((await dataOf('leaf'))['tls.crt']).subjectAltName, 'DNS:two.svc', 'a changed spec is issued again');
  await cluster.restore(snapshot);
  t.same(await dataOf('leaf'), issued, 'a restore issues nothing');
  await cluster.delete('Secret/leaf');
  await cluster.settle();
  t.not((await dataOf('leaf'))['tls.key'], issued['tls.key'], 'a deleted Secret is issued again');
});

await t.test('a Certificate that cannot be issued says why', async (t) => {
  await cluster.apply([
    objectOf('Issuer', 'acme', { acme: {} }),
    certificate('public', { name: 'acme' }),
    certificate('orphan', { name: 'absent' }),
    certificate('java', { name: 'ca' }, { keystores: {} }),
    certificate('second', { name: 'ca' }, { secretName: 'leaf' }),
  ]);
  const messageOf = async (name: string): Promise<string> =>
    (await cluster.get(`Certificate/${name}`)).status.conditions[0].message;
  t.match(await Promise.all(['public', 'orphan', 'java', 'second'].map(messageOf)), [
    /only selfSigned and ca issuers/u,
    /Issuer absent does not exist/u,
    /keystores is not supported/u,
    /belongs to the Certificate leaf/u,
  ]);
});

await t.test("nothing is issued for cert-manager's own CRDs", async (t) => {
  const definitions = (await cluster.list('CustomResourceDefinition')).map(
    ({ apiVersion, kind, metadata: { name }, spec }) => {
      spec.versions[0].schema.openAPIV3Schema.description = 'The real one';
      return { apiVersion, kind, metadata: { name }, spec };
    },
  );
  assert.equal(definitions.length, 3);
  await cluster.restore(empty);
  await cluster.apply([root, selfSigned, definitions]);
  await cluster.settle();
  t.same(await cluster.list('Secret'), []);
});
