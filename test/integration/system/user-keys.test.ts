// The components, started from their flags in this process, with keys that openssl made. They meet over mutual TLS. No CA file has
// a root: each holds an intermediate CA, and the peers send a further one.
import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, createServer, get, type RequestOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { certificateSigningRequests, nodes, pods, signerNames, validatingWebhookConfigurations } from '@naru/api';
import { program as apiserver } from '@naru/apiserver/program';
import { RestClient } from '@naru/client';
import { newKubeconfig, parseProgramFlags, type FlagTable, type MainOptions } from '@naru/component';
import { program as controllerManager } from '@naru/controller-manager/program';
import { program as kubelet } from '@naru/kubelet/program';
import { program as kvRaft } from '@naru/kv-raft/program';
import { program as metricsServer } from '@naru/metrics-server/program';
import { program as scheduler } from '@naru/scheduler/program';
import {
  eventually,
  freePorts,
  keyTypes,
  opensslAuthority,
  opensslCertificate,
  opensslKey,
  opensslRequest,
  testEnvironment,
  type OpensslCertificate,
  type OpensslKeyOptions,
} from '@naru/testkit';
import t from '@naru/testkit/tap';

await using stack = new AsyncDisposableStack();
const dir = mkdtempSync(join(tmpdir(), 'naru-user-keys-'));
stack.defer(() => rmSync(dir, { recursive: true }));
const stop = new AbortController();
stack.defer(() => stop.abort());

let files = 0;
function file(content: string | object): string {
  const path = join(dir, `file-${++files}`);
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

type Flags = Readonly<Record<string, string | number | boolean>>;

async function run<T extends FlagTable>(program: MainOptions<T>, flags: Flags): Promise<void> {
  const { values, given } = parseProgramFlags(
    program,
    Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
  );
  stack.use(await program.start(values, testEnvironment({ signal: stop.signal }), given));
}

const root = opensslAuthority({ name: 'root', type: 'RSA', format: 'PKCS#1' });
const upper = opensslAuthority({ name: 'upper', type: 'P-384' }, root);
const lower = opensslAuthority({ name: 'lower', type: 'Ed25519' }, upper);
const frontProxyCa = opensslAuthority({ name: 'front-proxy', type: 'P-521' }, root);
const signingCa = opensslAuthority({ name: 'clients', type: 'P-384', format: 'SEC1 with parameters' }, root);

const hosts = ['127.0.0.1', 'metrics-server.kube-system.svc'];
const issue = (key: OpensslKeyOptions, issuer = lower): OpensslCertificate =>
  opensslCertificate({ ...key, subject: `/O=system:masters/CN=${key.type}`, hosts }, issuer);
const rsa = issue({ type: 'RSA', format: 'PKCS#1' });
const ecdsa = issue({ type: 'P-256', format: 'SEC1 with parameters' });
const p521 = issue({ type: 'P-521' });
const ed25519 = issue({ type: 'Ed25519' });

const caFile = file(upper.cert);
const clientCaFile = file(upper.cert + signingCa.cert + lower.cert);
const pair = (certFlag: string, keyFlag: string, { chain, key }: Pick<OpensslCertificate, 'chain' | 'key'>): Flags => ({
  [certFlag]: file(chain),
  [keyFlag]: file(key),
});
const serving = (identity: Pick<OpensslCertificate, 'chain' | 'key'>): Flags =>
  pair('tls-cert-file', 'tls-private-key-file', identity);
const tlsOf = ({ chain, key }: Pick<OpensslCertificate, 'chain' | 'key'>) => ({ ca: upper.cert, cert: chain, key });

const [apiPort = 0, managerPort = 0, kubeletPort = 0, ...storePorts] = await freePorts(7);
const urlOf = (port: number | undefined): string => `https://127.0.0.1:${port}`;
const kubeconfigOf = (identity: Pick<OpensslCertificate, 'chain' | 'key'>, server = urlOf(apiPort)): string =>
  file(newKubeconfig({ cluster: 'c', user: 'u' }, { server, tls: tlsOf(identity) }));

/** The token webhook, the admission webhook and the scheduler extender. It records the client certificate of each path. */
const callers = new Map<string, string | undefined>();
const hooks = stack.use(
  createServer({ ...tlsOf(rsa), ca: root.cert, requestCert: true, rejectUnauthorized: false, maxVersion: 'TLSv1.2' }),
);
hooks.on('request', (request: IncomingMessage, response) => {
  const socket = request.socket as TLSSocket;
  callers.set(
    request.url?.split('?')[0] ?? '',
    socket.authorized ? socket.getPeerX509Certificate()?.subject : undefined,
  );
  void json(request).then((body) => {
    const review = body as { readonly request?: { readonly uid: string } };
    const answers = {
      status: { authenticated: true, user: { username: 'jane', groups: ['system:masters'] } },
      response: { uid: review.request?.uid, allowed: true },
    };
    response
      .writeHead(200, { connection: 'close', 'content-type': 'application/json' })
      .end(JSON.stringify({ ...review, ...answers }));
  });
});
await once(hooks.listen(0, '127.0.0.1'), 'listening');
const hooksUrl = urlOf((hooks.address() as AddressInfo).port);

const storeFlags = (i: number): Flags => ({
  name: `m${i}`,
  'data-dir': join(dir, `m${i}`),
  'unsafe-no-fsync': true,
  'listen-client-urls': urlOf(storePorts[i]),
  'advertise-client-urls': urlOf(storePorts[i]),
  'listen-peer-urls': urlOf(storePorts[2 + i]),
  'initial-advertise-peer-urls': urlOf(storePorts[2 + i]),
  'initial-cluster': `m0=${urlOf(storePorts[2])},m1=${urlOf(storePorts[3])}`,
  'trusted-ca-file': caFile,
  'peer-trusted-ca-file': caFile,
  ...pair('cert-file', 'key-file', i === 0 ? rsa : p521),
  ...pair('peer-cert-file', 'peer-key-file', i === 0 ? ed25519 : ecdsa),
});
const apiserverFlags = {
  'bind-address': '127.0.0.1',
  'secure-port': apiPort,
  'authorization-mode': 'Node,RBAC',
  'allowed-loopback-cidrs': '127.0.0.0/8',
  'disable-admission-plugins': 'ServiceAccount',
  'etcd-servers': urlOf(storePorts[0]),
  'etcd-cafile': caFile,
  ...pair('etcd-certfile', 'etcd-keyfile', ed25519),
  ...serving(rsa),
  'client-ca-file': clientCaFile,
  'kubelet-preferred-address-types': 'InternalIP',
  'kubelet-certificate-authority': caFile,
  ...pair('kubelet-client-certificate', 'kubelet-client-key', rsa),
  'requestheader-client-ca-file': file(frontProxyCa.cert),
  ...pair('proxy-client-cert-file', 'proxy-client-key-file', issue({ type: 'RSA' }, frontProxyCa)),
  'authentication-token-webhook-config-file': kubeconfigOf(ed25519, `${hooksUrl}/token`),
};
const signerFlags = (name: string, { cert, key }: OpensslCertificate): Flags =>
  pair(`cluster-signing-${name}-cert-file`, `cluster-signing-${name}-key-file`, { chain: cert, key });
const managerFlags = {
  kubeconfig: kubeconfigOf(p521),
  'leader-elect': false,
  controllers: 'csrapproving,csrsigning',
  'healthz-bind-address': '',
  'bind-address': '127.0.0.1',
  'secure-port': managerPort,
  ...serving(ed25519),
  'client-ca-file': caFile,
  'authorization-kubeconfig': kubeconfigOf(p521),
};
const kubeletFlags = {
  kubeconfig: join(dir, 'kubelet.kubeconfig'),
  'bootstrap-kubeconfig': kubeconfigOf(rsa),
  'hostname-override': 'n1',
  'container-runtime': 'hollow',
  'pod-cidr': '10.1.0.0/24',
  'root-dir': join(dir, 'kubelet'),
  'node-ip': '127.0.0.1',
  port: kubeletPort,
  'healthz-bind-address': '',
  ...serving(p521),
  'client-ca-file': caFile,
};
const schedulerFlags = (tlsConfig: object): Flags => ({
  kubeconfig: kubeconfigOf(ed25519),
  'leader-elect': false,
  'healthz-bind-address': '',
  config: file({
    apiVersion: 'kubescheduler.config.k8s.io/v1',
    kind: 'KubeSchedulerConfiguration',
    extenders: [{ urlPrefix: hooksUrl, bindVerb: 'bind', enableHTTPS: true, tlsConfig }],
  }),
});
const metricsFlags = {
  kubeconfig: kubeconfigOf(ecdsa),
  'bind-address': '127.0.0.1',
  'secure-port': 0,
  'healthz-bind-address': '',
};

await t.test('a component does not start with a key or CA file that cannot work, and names the flag', async (t) => {
  const mismatched = { chain: rsa.chain, key: ecdsa.key };
  const encrypted = createPrivateKey(ecdsa.key).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'a',
  });
  const mismatch = 'the private key does not match the certificate';
  const unsupported = (type: string): string =>
    `unsupported key type ${type}: use RSA, ECDSA with P-256, P-384 or P-521, or Ed25519`;
  const refuses = async <T extends FlagTable>(
    program: MainOptions<T>,
    base: Flags,
    cases: readonly (readonly [Flags, string])[],
  ): Promise<void> => {
    for (const [flags, message] of cases)
      await t.rejects(run(program, { ...base, ...flags }), { message }, `${program.name} ${message}`);
  };
  await refuses(kvRaft, storeFlags(0), [
    [pair('peer-cert-file', 'peer-key-file', mismatched), `--peer-cert-file: ${mismatch}`],
    [{ 'trusted-ca-file': file('') }, '--trusted-ca-file: no certificate found'],
  ]);
  await refuses(apiserver, apiserverFlags, [
    [serving(mismatched), `--tls-cert-file: ${mismatch}`],
    [serving(issue({ type: 'secp256k1' })), `--tls-private-key-file: ${unsupported('secp256k1')}`],
    [serving(issue({ type: 'Ed448' })), `--tls-private-key-file: ${unsupported('ed448')}`],
    [{ 'etcd-keyfile': file(encrypted.toString()) }, '--etcd-keyfile: the private key is encrypted'],
    [{ 'kubelet-client-key': file(rsa.cert) }, '--kubelet-client-key: no valid private key found'],
    [{ 'proxy-client-cert-file': file(rsa.key) }, '--proxy-client-cert-file: no certificate found'],
  ]);
  const kubeconfig = kubeconfigOf(mismatched);
  await refuses(controllerManager, managerFlags, [
    [{ kubeconfig }, `--kubeconfig ${kubeconfig}: ${mismatch}`],
    [{ 'root-ca-file': file(root.key) }, '--root-ca-file: no certificate found'],
    [
      signerFlags('legacy-unknown', opensslAuthority({ name: 'ca', type: 'Ed448' })),
      `--cluster-signing-legacy-unknown-key-file: ${unsupported('ed448')}`,
    ],
    [
      { 'service-account-private-key-file': file(opensslKey({ type: 'Ed25519' })) },
      '--service-account-private-key-file: a service account key must be RSA or EC with curve P-256, P-384 or P-521',
    ],
  ]);
  await refuses(kubelet, kubeletFlags, [[serving(mismatched), `--tls-cert-file: ${mismatch}`]]);
  await refuses(metricsServer, metricsFlags, [[serving(mismatched), `--tls-cert-file: ${mismatch}`]]);
  await refuses(scheduler, {}, [
    [
      schedulerFlags({ certFile: file(rsa.chain), keyFile: file(ecdsa.key) }),
      `--config: tlsConfig of extender ${hooksUrl}: ${mismatch}`,
    ],
  ]);
});

const client = stack.use(new RestClient({ server: urlOf(apiPort), tls: tlsOf(ecdsa) }));

async function fetchFrom(
  port: number,
  path: string,
  options: RequestOptions,
): Promise<{ status: number; body: string }> {
  const sent = get({ host: '127.0.0.1', port, path, agent: false, ...options, ca: root.cert });
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, body: await text(response) };
}

await t.test('the members of the store reach each other, and the API server reaches them', async (t) => {
  await Promise.all([0, 1].map(async (i) => await run(kvRaft, storeFlags(i))));
  await run(apiserver, apiserverFlags);
  await eventually(async () => await client.raw('GET', '/readyz'));
  t.equal((await fetchFrom(storePorts[1] ?? 0, '/health', { ...tlsOf(rsa), maxVersion: 'TLSv1.2' })).status, 200);
  await t.rejects(
    fetchFrom(storePorts[1] ?? 0, '/health', tlsOf(issue({ type: 'P-256' }, root))),
    /socket hang up|ECONNRESET|EPIPE/u,
  );
});

await t.test('requests with every type of key are signed by RSA, ECDSA and Ed25519 CAs', async (t) => {
  await run(controllerManager, {
    ...managerFlags,
    ...signerFlags('kube-apiserver-client', signingCa),
    ...signerFlags('kubelet-client', lower),
    ...signerFlags('kubelet-serving', root),
  });
  const sign = async (
    name: string,
    spec: { request: string; signerName: string; usages: string[] },
  ): Promise<string> => {
    const created = await client.create(certificateSigningRequests, {
      apiVersion: 'certificates.k8s.io/v1',
      kind: 'CertificateSigningRequest',
      metadata: { name },
      spec: { ...spec, request: btoa(spec.request) },
    });
    const status = { conditions: [{ type: 'Approved', status: 'True' }] };
    await client.update(certificateSigningRequests, { ...created, status }, { subresource: 'approval' });
    return atob(
      await eventually(async () => (await client.get(certificateSigningRequests, name)).status?.certificate ?? false),
    );
  };
  for (const type of keyTypes) {
    const { request, key } = opensslRequest({ type, subject: '/O=developers/CN=jane' });
    const cert = await sign(type, { request, signerName: signerNames.client, usages: ['client auth'] });
    t.equal((await fetchFrom(apiPort, '/api', { cert, key })).status, 200, type);
  }
  const { request } = opensslRequest({ type: 'Ed25519', subject: '/O=system:nodes/CN=system:node:n2', hosts });
  const usages = ['digital signature', 'server auth'];
  const cert = new X509Certificate(await sign('serving', { request, signerName: signerNames.kubeletServing, usages }));
  t.ok(cert.verify(new X509Certificate(root.cert).publicKey));
  t.equal(cert.subjectAltName, 'IP Address:127.0.0.1, DNS:metrics-server.kube-system.svc');

  await run(kubelet, kubeletFlags);
  await eventually(async () => await client.get(nodes, 'n1'));
  const issued = new X509Certificate(readFileSync(join(dir, 'kubelet/pki/kubelet-client-current.pem')));
  t.ok(issued.verify(new X509Certificate(lower.cert).publicKey), 'a kubelet bootstraps with an Ed25519 signer');
});

await t.test("a kubelet's and a controller manager's ports authenticate a chain on every connection", async (t) => {
  for (const port of [kubeletPort, managerPort])
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const options = { ...tlsOf(rsa), maxVersion, agent: new Agent() };
      const status = async (): Promise<number> => (await fetchFrom(port, '/metrics', options)).status;
      t.same([await status(), await status()], [200, 200], maxVersion);
    }
});

await t.test('the API server calls a kubelet and an extension API server', async (t) => {
  t.same(await fetchFrom(apiPort, '/api/v1/nodes/n1/proxy/healthz', tlsOf(ecdsa)), { status: 200, body: 'ok' });
  const headers = { connection: 'Upgrade', upgrade: 'websocket' };
  const upgrade = await fetchFrom(apiPort, '/api/v1/nodes/n1/proxy/absent', { ...tlsOf(ecdsa), headers });
  t.same(upgrade, { status: 404, body: '404 page not found\n' }, "an upgrade request gets the kubelet's answer");
  await run(metricsServer, { ...metricsFlags, ...serving(ed25519), 'metric-resolution': '1s' });
  const path = '/apis/metrics.k8s.io/v1beta1/nodes/n1';
  const metrics = await eventually(async () => {
    const { status, body } = await fetchFrom(apiPort, path, tlsOf(ecdsa));
    assert.equal(status, 200, body);
    return JSON.parse(body) as unknown;
  });
  t.match(metrics, { kind: 'NodeMetrics' });
  const own = await fetchFrom(apiPort, '/metrics', tlsOf(ecdsa));
  t.match(own.body, /^apiserver_client_certificate_expiration_seconds_count [1-9]/mu);
});

await t.test('webhooks and a scheduler extender are called over TLS 1.2', async (t) => {
  t.equal((await fetchFrom(apiPort, '/api/v1/nodes', { headers: { authorization: 'Bearer opaque' } })).status, 200);
  t.equal(callers.get('/token'), 'O=system:masters\nCN=Ed25519');
  await client.create(validatingWebhookConfigurations, {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'pods' },
    webhooks: [
      {
        name: 'pods.example.com',
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
        clientConfig: { url: `${hooksUrl}/admit`, caBundle: btoa(frontProxyCa.cert + upper.cert) },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }],
      },
    ],
  });
  await run(scheduler, schedulerFlags({ caFile, certData: btoa(p521.chain), keyData: btoa(p521.key) }));
  await eventually(async () => {
    await client.create(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { generateName: 'web-', namespace: 'default' },
      spec: { containers: [{ name: 'web', image: 'web' }], tolerations: [{ operator: 'Exists' }] },
    });
    return callers.has('/admit');
  });
  await eventually(() => callers.has('/bind'));
  t.equal(callers.get('/bind'), 'O=system:masters\nCN=P-521');
});
