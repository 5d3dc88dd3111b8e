import { createPublicKey, generateKeyPairSync, X509Certificate, type KeyObject } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  certificateSigningRequests,
  formatTime,
  nodes,
  signerNames,
  type CertificateSigningRequest,
  type Node,
  type Stored,
} from '@naru/api';
import {
  DynamicTls,
  newCertificateRequest,
  parseCertificateRequest,
  parseFlags,
  selfSign,
  UsageError,
  type AlternativeName,
  type RequestedCertificate,
} from '@naru/component';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { CsrApprovingController } from '../src/certificates/csr-approving-controller.ts';
import { CsrCleanerController } from '../src/certificates/csr-cleaner-controller.ts';
import { CsrSigningController } from '../src/certificates/csr-signing-controller.ts';
import { deletionMs, durationMs, recognize, signerRefusal, validity, withCondition } from '../src/certificates/plan.ts';
import { readSigningOptions, signingFlags } from '../src/certificates/signing-flags.ts';
import { Running } from './running.ts';

const HOUR = 3_600_000;
const ecdsa = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;

async function authority(key: KeyObject): Promise<{ cert: string; key: string }> {
  const period = { notBeforeMs: Date.parse('2025-01-01'), notAfterMs: Date.parse('2035-01-01') };
  const pem = key.export({ type: 'pkcs8', format: 'pem' }).toString();
  return await selfSign({ subject: [{ CN: ['the-ca'] }], isCa: true, ...period }, pem);
}

interface Wanted {
  readonly cn: string;
  readonly organizations?: readonly string[];
  readonly names?: readonly AlternativeName[];
}

async function requestPem({ cn, organizations = [], names }: Wanted): Promise<string> {
  const subject = [...organizations.map((each) => ({ O: [each] })), { CN: [cn] }];
  return (await newCertificateRequest(subject, names)).request;
}

function signingRequest(
  name: string,
  pem: string,
  signerName: string,
  spec: Partial<CertificateSigningRequest['spec']> = {},
): CertificateSigningRequest {
  return {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name },
    spec: { request: Buffer.from(pem).toString('base64'), signerName, usages: ['client auth'], ...spec },
  };
}

const approved = (request: CertificateSigningRequest): CertificateSigningRequest =>
  withCondition(request, { type: 'Approved', reason: 'Test', message: 'x' }, '2026-01-01T00:00:00Z');

await t.test('each signer accepts the same requests as upstream', async (t) => {
  const nothing = { dnsNames: [], ipAddresses: [], emailAddresses: [], uris: [] };
  const node = { commonName: 'system:node:a', organizations: ['system:nodes'], ...nothing };
  const client = ['digital signature', 'client auth'];
  const server = ['digital signature', 'key encipherment', 'server auth'];
  const serving: RequestedCertificate = { ...node, ipAddresses: ['10.0.0.1'] };
  for (const [signer, requested, usages, refusal] of [
    [signerNames.client, { ...node, commonName: 'joe', organizations: [] }, ['client auth'], undefined],
    [signerNames.client, node, ['client auth', 'server auth'], /usages did not match/u],
    [signerNames.client, node, ['digital signature'], /usages did not match/u],
    [signerNames.kubeletClient, node, client, undefined],
    [signerNames.kubeletClient, node, ['client auth'], /usages did not match/u],
    [signerNames.kubeletClient, { ...node, organizations: [] }, client, /organization is not system:nodes/u],
    [signerNames.kubeletClient, { ...node, commonName: 'a' }, client, /common name does not begin with/u],
    [signerNames.kubeletClient, { ...node, dnsNames: ['a'] }, client, /DNS subjectAltNames are not allowed/u],
    [signerNames.kubeletClient, serving, client, /IP subjectAltNames are not allowed/u],
    [signerNames.kubeletServing, serving, server, undefined],
    [signerNames.kubeletServing, node, server, /DNS or IP subjectAltName is required/u],
    [signerNames.kubeletServing, { ...serving, uris: ['x:y'] }, server, /URI subjectAltNames are not allowed/u],
    [signerNames.kubeletServing, { ...serving, emailAddresses: ['a@b'] }, server, /Email subjectAltNames/u],
    [signerNames.kubeletServing, serving, client, /usages did not match/u],
    [signerNames.legacyUnknown, serving, client, undefined],
  ] as const) {
    const answer = signerRefusal(signer, requested, usages);
    if (refusal === undefined) t.equal(answer, undefined, `${signer}: ${answer}`);
    else t.match(answer, refusal);
  }
  const own = signingRequest('a', '', signerNames.kubeletClient, { usages: client, username: 'system:node:a' });
  t.same(
    recognize(own, node, []).map(({ subresource }) => subresource),
    ['selfnodeclient', 'nodeclient'],
  );
  const others = { ...own, spec: { ...own.spec, username: 'system:bootstrap:x' } };
  t.same(
    recognize(others, node, []).map(({ subresource }) => subresource),
    ['nodeclient'],
  );
  t.same(recognize({ ...own, spec: { ...own.spec, signerName: signerNames.client } }, node, []), []);
});

await t.test("a serving certificate is approved only for the node's own names and addresses", (t) => {
  const nodeOf = (name: string, address: string): Stored<Node> => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, uid: name },
    status: { addresses: [{ type: 'InternalIP', address }] },
  });
  const usages = ['digital signature', 'server auth'];
  const isApproved = (names: readonly string[], username: string, ...nodes: readonly Stored<Node>[]): boolean => {
    const requested = {
      commonName: 'system:node:a',
      organizations: ['system:nodes'],
      emailAddresses: [],
      uris: [],
      dnsNames: names.filter((each) => !/^\d/u.test(each)),
      ipAddresses: names.filter((each) => /^\d/u.test(each)),
    };
    const request = signingRequest('a', '', signerNames.kubeletServing, { usages, username });
    return recognize(request, requested, nodes).some(({ subresource }) => subresource === 'selfnodeserver');
  };
  const [a, b] = [nodeOf('a', '10.0.0.1'), nodeOf('b', '10.0.0.2')];
  t.ok(isApproved(['a', '10.0.0.1'], 'system:node:a', a, b));
  t.notOk(isApproved(['a', '10.0.0.1'], 'system:node:a', b), 'the Node does not exist yet');
  t.notOk(isApproved(['a', '10.0.0.1'], 'system:node:b', a, b), 'another node is the requester');
  t.notOk(isApproved(['a', '10.0.0.2'], 'system:node:a', a, b), 'the address belongs to another node');
  t.notOk(isApproved(['a', '10.0.0.2'], 'system:node:a', nodeOf('a', '10.0.0.2'), b), 'two nodes claim the address');
  t.end();
});

await t.test("a certificate lasts for the requested duration, within the signer's limits", async (t) => {
  const request = (expirationSeconds?: number): CertificateSigningRequest =>
    signingRequest('a', '', signerNames.client, expirationSeconds === undefined ? {} : { expirationSeconds });
  t.equal(durationMs(request(), 24 * HOUR), 24 * HOUR);
  t.equal(durationMs(request(3600), 24 * HOUR), HOUR);
  t.equal(durationMs(request(1), 24 * HOUR), HOUR / 6);
  t.equal(durationMs(request(10 ** 9), 24 * HOUR), 24 * HOUR);
  const now = Date.UTC(2026, 0, 1);
  const early = now - 300_000;
  t.same(validity(HOUR, now, Infinity), { notBeforeMs: early, notAfterMs: now + HOUR });
  t.same(validity(24 * HOUR, now, Infinity), { notBeforeMs: early, notAfterMs: early + 24 * HOUR });
  t.same(validity(24 * HOUR, now, now + 5), { notBeforeMs: early, notAfterMs: now + 5 });
});

await t.test('finished and stale CertificateSigningRequests are deleted', async (t) => {
  const made = Date.UTC(2026, 0, 1);
  const base = signingRequest('a', '', signerNames.client);
  const request = { ...base, metadata: { ...base.metadata, creationTimestamp: formatTime(made) } };
  t.equal(deletionMs(request, undefined), made + 24 * HOUR, 'undecided');
  const yes = approved(request);
  t.equal(deletionMs(yes, undefined), Infinity, 'approved, but not issued');
  const issued = { ...yes, status: { ...yes.status, certificate: 'x' } };
  t.equal(deletionMs(issued, undefined), made + HOUR);
  t.equal(deletionMs(issued, made + 5), made + 5, 'a request is deleted when its certificate expires');
  t.equal(
    deletionMs(withCondition(yes, { type: 'Failed', reason: 'x', message: '' }, formatTime(made)), undefined),
    made + HOUR,
  );
});

await t.test('approved requests are signed with ECDSA and RSA keys', async (t) => {
  for (const key of [ecdsa, rsa]) {
    const ca = await authority(key);
    const signers = new Map(Object.values(signerNames).map((signer) => [signer, new DynamicTls(ca)]));
    await using running = await Running.start((context) => [
      new CsrSigningController(context, { signers, durationMs: 24 * HOUR }),
    ]);
    const { client, clock } = running;
    const stateOf = async (name: string): Promise<CertificateSigningRequest> => {
      await settle();
      return await client.get(certificateSigningRequests, name);
    };
    const pem = await requestPem({ cn: 'joe', organizations: ['devs', 'ops'] });
    const usages = ['digital signature', 'client auth'];
    await client.create(
      certificateSigningRequests,
      approved(signingRequest('joe', pem, signerNames.client, { usages, expirationSeconds: 3600 })),
    );
    const text = Buffer.from((await stateOf('joe')).status?.certificate ?? '', 'base64').toString();
    const certificate = new X509Certificate(text);
    t.ok(certificate.verify(createPublicKey(ca.cert)), 'the certificate is signed by the CA');
    t.ok(certificate.checkIssued(new X509Certificate(ca.cert)));
    t.match(certificate.subject, /O=devs\nO=ops\nCN=joe/u);
    t.equal(certificate.ca, false);
    t.same(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2']);
    t.equal(Date.parse(certificate.validTo), clock.now() + HOUR);
    t.ok(
      certificate.publicKey.equals(
        createPublicKey({
          key: parseCertificateRequest(btoa(pem)).subject.publicKey,
          type: 'spki',
          format: 'der',
        }),
      ),
    );
    // A certificate that is for clients and nothing else says nothing of its key, or TLS would not take it.
    await client.create(certificateSigningRequests, approved(signingRequest('bare', pem, signerNames.client)));
    const bare = new X509Certificate(
      Buffer.from((await stateOf('bare')).status?.certificate ?? '', 'base64').toString(),
    );
    t.notOk(bare.raw.includes(Buffer.from('0603551d0f', 'hex')), 'no key usage extension (OID 2.5.29.15)');
    const names = [
      { type: 'dns', value: 'node-a' },
      { type: 'ip', value: '10.0.0.1' },
    ] as const;
    const node = await requestPem({ cn: 'system:node:a', organizations: ['system:nodes'], names: [...names] });
    const serving = { usages: ['digital signature', 'server auth'] };
    await client.create(
      certificateSigningRequests,
      approved(signingRequest('node', node, signerNames.kubeletServing, serving)),
    );
    const served = new X509Certificate(Buffer.from((await stateOf('node')).status?.certificate ?? '', 'base64'));
    t.equal(served.subjectAltName, 'DNS:node-a, IP Address:10.0.0.1');
    await client.create(
      certificateSigningRequests,
      approved(signingRequest('bad', pem, signerNames.kubeletServing, serving)),
    );
    t.match((await stateOf('bad')).status?.conditions?.[1], {
      type: 'Failed',
      reason: 'SignerValidationFailure',
      message: 'subject organization is not system:nodes',
    });
    await client.create(certificateSigningRequests, signingRequest('pending', pem, signerNames.client));
    t.equal((await stateOf('pending')).status?.certificate, undefined);
  }
});

await t.test(
  'a kubelet’s request is approved if its requester is authorized, and a stale one is deleted',
  async (t) => {
    await using running = await Running.start((context) => [
      new CsrApprovingController(context),
      new CsrCleanerController(context),
    ]);
    const { client, clock, server } = running;
    const allowed = new Set(['selfnodeclient']);
    server.reactor = ({ method, path, body }, response) => {
      if (method !== 'POST' || !path.endsWith('/subjectaccessreviews')) return false;
      const { spec } = body as { spec: { resourceAttributes: { subresource: string } } };
      const status = { allowed: allowed.has(spec.resourceAttributes.subresource) };
      response.writeHead(201, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ ...(body as object), status }));
      return true;
    };
    const pem = await requestPem({ cn: 'system:node:a', organizations: ['system:nodes'] });
    const usages = ['digital signature', 'client auth'];
    const create = async (name: string, username: string): Promise<void> => {
      const request = signingRequest(name, pem, signerNames.kubeletClient, { usages, username });
      const metadata = { ...request.metadata, creationTimestamp: formatTime(clock.now()) };
      await client.create(certificateSigningRequests, { ...request, metadata });
    };
    await create('own', 'system:node:a');
    await create('other', 'system:node:b');
    const reasonOf = async (name: string): Promise<string | undefined> =>
      (await client.get(certificateSigningRequests, name)).status?.conditions?.[0]?.reason;
    await settle();
    t.equal(await reasonOf('own'), 'AutoApproved');
    t.equal(await reasonOf('other'), undefined);

    allowed.add('selfnodeserver');
    const names = [{ type: 'dns', value: 'a' }] as const;
    const serving = await requestPem({ cn: 'system:node:a', organizations: ['system:nodes'], names: [...names] });
    const asServer = { usages: ['digital signature', 'server auth'], username: 'system:node:a' };
    await client.create(
      certificateSigningRequests,
      signingRequest('serving', serving, signerNames.kubeletServing, asServer),
    );
    // The request arrives before the Node.
    await settle();
    await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'a' }, status: { addresses: [] } });
    await settle();
    t.equal(await reasonOf('serving'), 'AutoApproved');

    const setAddress = async (name: string, address: string): Promise<unknown> =>
      await client.patch(
        nodes,
        name,
        'merge',
        { status: { addresses: [{ type: 'InternalIP', address }] } },
        { subresource: 'status' },
      );
    await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'b' } });
    await setAddress('b', '10.0.0.1');
    for (const [name, value, release] of [
      ['moved', '10.0.0.1', async () => await setAddress('b', '10.0.0.2')],
      ['deleted', '10.0.0.2', async () => await client.delete(nodes, 'b')],
    ] as const) {
      await setAddress('a', value);
      const taken = await requestPem({
        cn: 'system:node:a',
        organizations: ['system:nodes'],
        names: [{ type: 'ip', value }],
      });
      await client.create(
        certificateSigningRequests,
        signingRequest(name, taken, signerNames.kubeletServing, asServer),
      );
      await settle();
      t.equal(await reasonOf(name), undefined, 'another node still reports the address');
      await release();
      await settle();
      t.equal(await reasonOf(name), 'AutoApproved', `the other node was ${name}`);
    }

    allowed.add('nodeclient');
    await clock.advance(1000);
    t.equal(await reasonOf('other'), 'AutoApproved');
    allowed.clear();
    await create('forgotten', 'joe');
    await clock.advance(25 * HOUR);
    await t.rejects(client.get(certificateSigningRequests, 'forgotten'), { code: 404 });
  },
);

await t.test('signing flags are read and checked', slow, async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-signing-'));
  t.teardown(async () => await rm(dir, { recursive: true, force: true }));
  const [cert, key, other] = [join(dir, 'ca.crt'), join(dir, 'ca.key'), join(dir, 'other.key')];
  const ca = await authority(ecdsa);
  await writeFile(cert, ca.cert);
  await writeFile(key, ca.key);
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeFile(other, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const read = async (...args: string[]): ReturnType<typeof readSigningOptions> =>
    await readSigningOptions(parseFlags(signingFlags, args));
  t.equal(await read(), undefined);
  const all = await read(`--cluster-signing-cert-file=${cert}`, `--cluster-signing-key-file=${key}`);
  t.equal(all?.signers.size, 4);
  t.equal(all?.durationMs, 365 * 24 * HOUR);
  const own = [
    `--cluster-signing-kubelet-serving-cert-file=${cert}`,
    `--cluster-signing-kubelet-serving-key-file=${key}`,
  ];
  t.same([...((await read(...own))?.signers.keys() ?? [])], [signerNames.kubeletServing]);
  await t.rejects(read(`--cluster-signing-cert-file=${cert}`), UsageError);
  await t.rejects(
    read(`--cluster-signing-cert-file=${cert}`, `--cluster-signing-key-file=${other}`),
    /private key does not match the certificate/u,
  );
  await t.rejects(
    read(`--cluster-signing-cert-file=${cert}`, `--cluster-signing-key-file=${key}`, ...own),
    /cannot specify --cluster-signing-/u,
  );
});
