// Trust bundles and pod certificates in projected volumes, with a real API server that restricts the node.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  clusterTrustBundles,
  events,
  formatTime,
  podCertificateRequests,
  pods,
  serviceAccounts,
  type Model,
  type PodCertificateRequest,
  type Stored,
} from '@naru/api';
import { encodePem, newCertificate, pemBlocks } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { ControlPlane } from './control-plane.ts';

const signingAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const { privateKey: signingKey } = await crypto.subtle.generateKey(signingAlgorithm, false, ['sign', 'verify']);

const plane = new ControlPlane();
t.teardown(async () => await plane[Symbol.asyncDispose]());
await plane.start();
const { rootDir } = await plane.startKubelet();
const { client } = plane;
const namespace = 'default';
const signerName = 'example.com/mesh';
await client.create(serviceAccounts, {
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: { name: 'default', namespace },
});

const HOUR_MS = 3_600_000;
const newCa = (name: string): string =>
  newCertificate({ subject: [{ CN: [name] }], isCa: true, notBeforeMs: Date.now(), notAfterMs: Date.now() + HOUR_MS })
    .cert;
const subjectsIn = (pem: string): string[] =>
  pemBlocks(pem)
    .map(({ bytes }) => new X509Certificate(bytes).subject)
    .toSorted();

/** @returns a reader of the files in the pod's volume */
async function createPod(name: string, sources: Model<'V1VolumeProjection'>[]): Promise<(path: string) => string> {
  const { metadata } = await client.create(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace },
    spec: {
      nodeName: 'node-1',
      automountServiceAccountToken: false,
      containers: [
        { name: 'c', image: 'host', command: ['sleep', '600'], volumeMounts: [{ name: 'v', mountPath: '/v' }] },
      ],
      volumes: [{ name: 'v', projected: { sources } }],
    },
  });
  return (path) => readFileSync(join(rootDir, 'pods', metadata.uid, 'volumes/kubernetes.io~projected/v', path), 'utf8');
}

const phaseOf = async (name: string) => (await client.get(pods, name, { namespace })).status?.phase;

async function untilEvent(pod: string, text: string): Promise<void> {
  const fieldSelector = `involvedObject.name=${pod}`;
  await eventually(async () =>
    (await client.list(events, { namespace, fieldSelector })).items.some(({ message }) => message?.includes(text)),
  );
}

async function createBundle(name: string, trustBundle: string, labels?: Record<string, string>): Promise<void> {
  await client.create(clusterTrustBundles, {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'ClusterTrustBundle',
    metadata: labels === undefined ? { name } : { name: `example.com:mesh:${name}`, labels },
    spec: { trustBundle, ...(labels && { signerName }) },
  });
}

await t.test('trust bundles are selected by name or by signer and labels, and follow changes', async (t) => {
  const [a, b, c] = [newCa('a'), newCa('b'), newCa('c')];
  await createBundle('live-1', a + b, { stage: 'live' });
  await createBundle('live-2', b, { stage: 'live' });
  await createBundle('old', c, { stage: 'old' });
  const read = await createPod('trust', [
    { clusterTrustBundle: { name: 'late', path: 'named' } },
    { clusterTrustBundle: { signerName, labelSelector: { matchLabels: { stage: 'live' } }, path: 'live' } },
    { clusterTrustBundle: { signerName, labelSelector: {}, path: 'all' } },
    { clusterTrustBundle: { signerName, optional: true, path: 'no-selector' } },
    { clusterTrustBundle: { name: 'absent', optional: true, path: 'optional' } },
  ]);
  await untilEvent('trust', '"late" not found');
  t.equal(await phaseOf('trust'), 'Pending');
  await createBundle('late', c);
  await eventually(async () => (await phaseOf('trust')) === 'Running');
  t.same(
    ['named', 'live', 'all', 'no-selector', 'optional'].map((path) => subjectsIn(read(path))),
    [['CN=c'], ['CN=a', 'CN=b'], ['CN=a', 'CN=b', 'CN=c'], [], []],
  );
  for (let i = 0; i < 120; i++) await createBundle(`more-${i}`, newCa(`more-${i}`), { stage: 'live' });
  await eventually(() => subjectsIn(read('live')).length === 122);
  await client.delete(clusterTrustBundles, 'example.com:mesh:old');
  await eventually(() => !subjectsIn(read('all')).includes('CN=c'));
});

async function requestOf(podName: string): Promise<Stored<PodCertificateRequest>> {
  return await eventually(async () => {
    const { items } = await client.list(podCertificateRequests, {
      namespace,
      fieldSelector: `spec.podName=${podName}`,
    });
    return items[0] ?? false;
  });
}

async function answer(request: Stored<PodCertificateRequest>, type: string, fields = {}): Promise<void> {
  const conditions = [
    { type, status: 'True', reason: 'Decided', message: 'by the test', lastTransitionTime: formatTime(Date.now()) },
  ];
  await client.update(
    podCertificateRequests,
    { ...request, status: { conditions, ...fields } },
    { subresource: 'status' },
  );
}

async function issue(request: Stored<PodCertificateRequest>): Promise<void> {
  const now = Math.floor(Date.now() / 1000) * 1000;
  const { publicKey } = new x509.Pkcs10CertificateRequest(Buffer.from(request.spec.stubPKCS10Request, 'base64'));
  const validity = { notBefore: new Date(now), notAfter: new Date(now + HOUR_MS) };
  const names = { subject: `CN=${request.spec.podName}`, issuer: 'CN=mesh' };
  const { rawData } = await x509.X509CertificateGenerator.create({
    ...names,
    ...validity,
    publicKey,
    signingKey,
    signingAlgorithm,
  });
  await answer(request, 'Issued', {
    certificateChain: encodePem({ type: 'CERTIFICATE', bytes: Buffer.from(rawData) }),
    notBefore: formatTime(now),
    beginRefreshAt: formatTime(now + HOUR_MS / 2),
    notAfter: formatTime(now + HOUR_MS),
  });
}

for (const keyType of ['ED25519', 'ECDSAP256', 'ECDSAP384', 'ECDSAP521', 'RSA3072'])
  await t.test(`a pod starts once a signer has certified its ${keyType} key`, async (t) => {
    const name = keyType.toLowerCase();
    const paths = { credentialBundlePath: 'both', keyPath: 'key', certificateChainPath: 'chain' };
    const userAnnotations = { 'example.com/role': 'web' };
    const read = await createPod(name, [{ podCertificate: { signerName, keyType, userAnnotations, ...paths } }]);
    const request = await requestOf(name);
    t.match(request, {
      metadata: { ownerReferences: [{ kind: 'Pod', name }] },
      spec: {
        signerName,
        nodeName: 'node-1',
        maxExpirationSeconds: 86_400,
        unverifiedUserAnnotations: userAnnotations,
      },
    });
    t.equal(await phaseOf(name), 'Pending');
    await issue(request);
    await eventually(async () => (await phaseOf(name)) === 'Running');
    t.ok(new X509Certificate(read('chain')).checkPrivateKey(createPrivateKey(read('key'))));
    t.equal(read('both'), read('key') + read('chain'));
  });

await t.test('a pod whose request is denied does not start', async (t) => {
  await createPod('denied', [{ podCertificate: { signerName, keyType: 'ED25519', credentialBundlePath: 'both' } }]);
  await answer(await requestOf('denied'), 'Denied');
  await untilEvent('denied', 'permanently denied: reason="Decided" message="by the test"');
  t.equal(await phaseOf('denied'), 'Pending');
});

await t.test('a node may request only what its pod mounts', async (t) => {
  const { apiVersion, kind, spec } = await requestOf('denied');
  const request = async (change: object) =>
    await plane.nodeClient.create(podCertificateRequests, {
      apiVersion,
      kind,
      metadata: { namespace, generateName: 'own-' },
      spec: { ...spec, ...change },
    });
  await t.resolves(request({}));
  for (const change of [{ signerName: 'example.com/other' }, { nodeName: 'node-2' }, { serviceAccountName: 'other' }])
    await t.rejects(request(change), { code: 403 }, JSON.stringify(change));
  await t.rejects(plane.nodeClient.list(podCertificateRequests, { namespace }), { code: 403 });
});
