import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { lstat, mkdtemp, readdir, readlink, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import t, { type Test } from '@naru/testkit/tap';
import { certificateSigningRequests, type CertificateSigningRequest } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { CertificateSigner, parseCertificateRequest, silentLogger } from '@naru/component';
import {
  FakeApiServer,
  FastForwardClock,
  selfSignedCertificate,
  settle,
  testEnvironment,
  VirtualClock,
} from '@naru/testkit';
import { Registry } from 'prom-client';
import { bootstrapIdentity } from '../src/certificate/bootstrap.ts';
import { CertificateManager } from '../src/certificate/certificate-manager.ts';
import { CertificateMetrics } from '../src/certificate/certificate-metrics.ts';
import { CertificateStore } from '../src/certificate/certificate-store.ts';

const DAY_MS = 86_400_000;
const signer = await CertificateSigner.load(await selfSignedCertificate('ca'));

/** An API server whose CertificateSigningRequests the test answers. */
class SigningApi implements AsyncDisposable {
  readonly server = new FakeApiServer();
  readonly client = new RestClient(this.server.access);
  readonly #events = new EventEmitter();
  #created = 0;
  #taken = 0;

  constructor() {
    this.server.reactor = ({ method }) => {
      if (method === 'POST') this.#events.emit('created', ++this.#created);
      return false;
    };
  }

  async requests(): Promise<readonly CertificateSigningRequest[]> {
    return (await this.client.list(certificateSigningRequests)).items;
  }

  /** Waits for the next request. `settle()` alone would not wait for its key to be generated. */
  async next(): Promise<CertificateSigningRequest> {
    if (this.#created === this.#taken++) await once(this.#events, 'created');
    await settle();
    const [newest] = (await this.requests()).toSorted(
      (a, b) => Number(b.metadata.resourceVersion) - Number(a.metadata.resourceVersion),
    );
    assert(newest !== undefined);
    return newest;
  }

  async answer(request: CertificateSigningRequest, status: CertificateSigningRequest['status']): Promise<void> {
    const { name = '' } = request.metadata;
    await this.client.patch(certificateSigningRequests, name, 'merge', { status }, { subresource: 'status' });
  }

  /** Signs the next request for 100 days. */
  async sign(nowMs: number): Promise<CertificateSigningRequest> {
    const request = await this.next();
    const validity = { notBeforeMs: nowMs, notAfterMs: nowMs + 100 * DAY_MS };
    const certificate = await signer.sign(parseCertificateRequest(request.spec.request), validity);
    await this.answer(request, { certificate: btoa(certificate) });
    return request;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client[Symbol.asyncDispose]();
    await this.server[Symbol.asyncDispose]();
  }
}

/** A running certificate manager on a virtual clock. */
class Rotation implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly api = new SigningApi();
  readonly registry = new Registry();
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  #rotations = 0;

  constructor(dir: string, purpose: 'client' | 'server', hosts: readonly string[] = []) {
    const manager = new CertificateManager({
      client: this.api.client,
      store: new CertificateStore(dir, `kubelet-${purpose}`),
      nodeName: 'node-1',
      purpose,
      hosts,
      metrics: new CertificateMetrics(this.registry, purpose, this.clock),
      clock: this.clock,
      logger: silentLogger(),
      random: () => 0.5,
      onRotated: async () => await Promise.resolve(this.#rotations++),
    });
    this.#running = manager.run(this.#stop.signal);
  }

  async issue(): Promise<CertificateSigningRequest> {
    const before = this.#rotations;
    const request = await this.api.sign(this.clock.now());
    await this.clock.advance(1000);
    assert.equal(this.#rotations, before + 1);
    return request;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#running;
    await this.api[Symbol.asyncDispose]();
  }
}

async function newDir(t: Test): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'naru-csr-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  return dir;
}

await t.test('a client certificate is requested at once, and rotated before it expires', async (t) => {
  const dir = await newDir(t);
  const current = join(dir, 'kubelet-client-current.pem');
  const store = new CertificateStore(dir, 'kubelet-client');
  {
    await using rotation = new Rotation(dir, 'client');
    t.match(await rotation.registry.metrics(), /^kubelet_certificate_manager_client_ttl_seconds \+Inf$/mu);
    const { spec } = await rotation.issue();
    t.match(spec, {
      signerName: 'kubernetes.io/kube-apiserver-client-kubelet',
      usages: ['digital signature', 'client auth'],
    });
    const first = await store.read();
    t.match(new X509Certificate(first?.cert ?? '').subject, /O=system:nodes\nCN=system:node:node-1/u);
    createSecureContext(first);
    t.ok((await lstat(current)).isSymbolicLink());
    t.match(await readlink(current), /^kubelet-client-2026-01-01-00-0\d-\d\d\.pem$/u);
    t.equal((await stat(current)).mode & 0o777, 0o600);

    // As on a suspended machine, the date moves while the timers stand still.
    rotation.clock.stepDate(79 * DAY_MS);
    await rotation.clock.advance(60_000);
    t.same(
      [(await rotation.api.requests()).length, rotation.clock.pending],
      [1, 1],
      'rotation waits for 80% of the lifetime',
    );
    t.match(await rotation.registry.metrics(), /_client_ttl_seconds 1814\d{3}$/mu, '21 days are left');
    rotation.clock.stepDate(DAY_MS);
    await rotation.clock.advance(60_000);
    await rotation.issue();
    t.not((await store.read())?.cert, first?.cert);
    t.equal((await readdir(dir)).length, 3);
  }
  await using again = new Rotation(dir, 'client');
  await again.clock.advance(10_000);
  t.same(
    [await again.api.requests(), again.clock.pending],
    [[], 1],
    'a restarted kubelet keeps the stored certificate',
  );
});

await t.test('a denied or unanswered request is followed by a new one', async (t) => {
  const dir = await newDir(t);
  await using rotation = new Rotation(dir, 'server', ['node-1', '10.0.0.1']);
  const condition = { status: 'True', reason: 'No', message: 'not now' };
  const denied = await rotation.api.next();
  t.match(denied.spec, { signerName: 'kubernetes.io/kubelet-serving', usages: ['digital signature', 'server auth'] });
  await rotation.api.answer(denied, { conditions: [{ type: 'Denied', ...condition }] });
  await rotation.clock.advance(10_000);
  await rotation.api.next();
  await rotation.clock.advance(16 * 60_000);
  await rotation.api.next();
  t.equal((await rotation.api.requests()).length, 3);
  t.match(await rotation.registry.metrics(), /^kubelet_server_expiration_renew_errors 2$/mu);
});

await t.test('a serving certificate is replaced when the node’s addresses change', async (t) => {
  const dir = await newDir(t);
  for (const address of ['10.0.0.1', '10.0.0.2']) {
    await using rotation = new Rotation(dir, 'server', ['node-1', address]);
    await rotation.issue();
    const pair = await new CertificateStore(dir, 'kubelet-server').read();
    t.equal(new X509Certificate(pair?.cert ?? '').subjectAltName, `DNS:node-1, IP Address:${address}`);
  }
});

await t.test('TLS bootstrapping requests a certificate and writes a kubeconfig', async (t) => {
  const dir = await newDir(t);
  await using api = new SigningApi();
  const { server } = api;
  const cluster = { server: await server.start() };
  const bootstrapKubeconfig = join(dir, 'bootstrap');
  const config = {
    clusters: [{ name: 'a', cluster }],
    users: [{ name: 'a', user: { token: 'abcdef.0123456789abcdef' } }],
    contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
    'current-context': 'a',
  };
  await writeFile(bootstrapKubeconfig, JSON.stringify(config));
  const clock = new FastForwardClock();
  const kubeconfig = join(dir, 'kubeconfig');
  const store = new CertificateStore(dir, 'kubelet-client');
  const bootstrap = async (): Promise<void> => {
    const files = { kubeconfig, bootstrapKubeconfig, store, nodeName: 'node-1' };
    await bootstrapIdentity({ ...testEnvironment({ clock }), ...files });
  };
  const issue = async (): Promise<unknown> => await Promise.all([bootstrap(), api.sign(clock.now())]);
  await issue();
  t.equal(
    server.requests.find(({ method }) => method === 'POST')?.headers['authorization'],
    'Bearer abcdef.0123456789abcdef',
  );
  const { tls, server: found } = await loadKubeconfig(kubeconfig);
  t.equal(found, cluster.server);
  t.match(new X509Certificate(tls.cert ?? '').subject, /CN=system:node:node-1/u);
  t.equal((await stat(kubeconfig)).mode & 0o777, 0o600);

  await bootstrap();
  t.equal((await api.requests()).length, 1, 'a valid certificate is kept');
  clock.skip(101 * DAY_MS);
  await issue();
  t.equal((await api.requests()).length, 2, 'an expired certificate is replaced');
});
