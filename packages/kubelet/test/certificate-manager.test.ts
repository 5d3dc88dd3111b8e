import { X509Certificate } from 'node:crypto';
import { lstat, mkdtemp, readdir, readlink, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import t, { type Test } from 'tap';
import { certificateSigningRequests, type CertificateSigningRequest } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { CertificateSigner, parseCertificateRequest, silentLogger } from '@naru/component';
import { eventually, FakeApiServer, selfSignedCertificate, VirtualClock } from '@naru/testkit';
import { bootstrapIdentity } from '../src/certificate/bootstrap.ts';
import { CertificateManager } from '../src/certificate/certificate-manager.ts';
import { CertificateStore } from '../src/certificate/certificate-store.ts';

const DAY_MS = 86_400_000;
const signer = await CertificateSigner.load(await selfSignedCertificate('ca'));

/** What the signer of the controller manager makes of a request. */
async function sign({ spec }: CertificateSigningRequest, nowMs: number): Promise<string> {
  const request = await parseCertificateRequest(spec.request);
  return btoa(await signer.sign(request, { notBeforeMs: nowMs, notAfterMs: nowMs + 100 * DAY_MS }));
}

class Rotation implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly server: FakeApiServer;
  readonly stop = new AbortController();
  rotations = 0;
  readonly #client: RestClient;
  readonly #running: Promise<void>;

  static async start(t: Test, purpose: 'client' | 'server') {
    const dir = await mkdtemp(join(tmpdir(), 'naru-csr-'));
    t.teardown(async () => await rm(dir, { recursive: true }));
    return { dir, open: async (...hosts: readonly string[]) => await Rotation.#open(dir, purpose, hosts) };
  }

  static async #open(dir: string, purpose: 'client' | 'server', hosts: readonly string[]): Promise<Rotation> {
    const server = new FakeApiServer();
    return new Rotation(server, await server.start(), { dir, purpose, hosts });
  }

  private constructor(
    server: FakeApiServer,
    url: string,
    { dir, purpose, hosts }: { dir: string; purpose: 'client' | 'server'; hosts: readonly string[] },
  ) {
    this.server = server;
    this.#client = new RestClient({ server: url });
    const manager = new CertificateManager({
      client: this.#client,
      store: new CertificateStore(dir, `kubelet-${purpose}`),
      nodeName: 'node-1',
      purpose,
      hosts,
      clock: this.clock,
      logger: silentLogger(),
      random: () => 0.5,
      onRotated: async () => await Promise.resolve(this.rotations++),
    });
    this.#running = manager.run(this.stop.signal);
  }

  async requests(): Promise<readonly CertificateSigningRequest[]> {
    return (await this.#client.list(certificateSigningRequests)).items;
  }

  /** The request that waits for an answer. */
  async next(): Promise<CertificateSigningRequest> {
    return await eventually(async () => {
      const found = (await this.requests()).find(
        ({ status }) => status?.certificate === undefined && !status?.conditions,
      );
      if (found === undefined) throw new Error('nothing is asked for');
      return found;
    });
  }

  async answer(request: CertificateSigningRequest, status: CertificateSigningRequest['status']): Promise<void> {
    const { name = '' } = request.metadata;
    await this.#client.patch(certificateSigningRequests, name, 'merge', { status }, { subresource: 'status' });
  }

  async issue(): Promise<CertificateSigningRequest> {
    const request = await this.next();
    const before = this.rotations;
    await this.answer(request, { certificate: await sign(request, this.clock.now()) });
    await this.until(() => this.rotations > before);
    return request;
  }

  async until(fn: () => boolean): Promise<void> {
    await eventually(async () => {
      await this.clock.advance(1000);
      return fn();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop.abort();
    await this.#running;
    await this.#client[Symbol.asyncDispose]();
    await this.server[Symbol.asyncDispose]();
  }
}

await t.test('a client certificate is asked for at once, and again before it ends', async (t) => {
  const { dir, open } = await Rotation.start(t, 'client');
  const current = join(dir, 'kubelet-client-current.pem');
  const store = new CertificateStore(dir, 'kubelet-client');
  {
    await using rotation = await open();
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

    await rotation.clock.advance(79 * DAY_MS);
    t.equal((await rotation.requests()).length, 1, 'four fifths of its life are not over');
    await rotation.clock.advance(1 * DAY_MS);
    await rotation.issue();
    t.not((await store.read())?.cert, first?.cert);
    t.equal((await readdir(dir)).length, 3);
  }
  await using again = await open();
  await again.clock.advance(10_000);
  t.same(await again.requests(), [], 'who starts again has one');
});

await t.test('a request that is refused or forgotten is followed by another', async (t) => {
  const { open } = await Rotation.start(t, 'server');
  await using rotation = await open('node-1', '10.0.0.1');
  const condition = { status: 'True', reason: 'No', message: 'not now' };
  const denied = await rotation.next();
  t.match(denied.spec, { signerName: 'kubernetes.io/kubelet-serving', usages: ['digital signature', 'server auth'] });
  await rotation.answer(denied, { conditions: [{ type: 'Denied', ...condition }] });
  await rotation.until(() => rotation.server.requests.filter(({ method }) => method === 'POST').length === 2);
  await rotation.clock.advance(16 * 60_000);
  await rotation.until(() => rotation.server.requests.filter(({ method }) => method === 'POST').length === 3);
});

await t.test('a serving certificate is for the addresses that the node has now', async (t) => {
  const { dir, open } = await Rotation.start(t, 'server');
  for (const address of ['10.0.0.1', '10.0.0.2']) {
    await using rotation = await open('node-1', address);
    await rotation.issue();
    const pair = await new CertificateStore(dir, 'kubelet-server').read();
    t.equal(new X509Certificate(pair?.cert ?? '').subjectAltName, `DNS:node-1, IP Address:${address}`);
  }
});

await t.test('a node without an identity gets one by its bootstrap kubeconfig', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-bootstrap-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  await using server = new FakeApiServer();
  const cluster = { server: await server.start() };
  const bootstrapKubeconfig = join(dir, 'bootstrap');
  const config = {
    clusters: [{ name: 'a', cluster }],
    users: [{ name: 'a', user: { token: 'abcdef.0123456789abcdef' } }],
    contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
    'current-context': 'a',
  };
  await writeFile(bootstrapKubeconfig, JSON.stringify(config));
  const clock = new VirtualClock();
  const kubeconfig = join(dir, 'kubeconfig');
  const store = new CertificateStore(dir, 'kubelet-client');
  const bootstrap = async (): Promise<void> => {
    const { signal } = new AbortController();
    const files = { kubeconfig, bootstrapKubeconfig, store, nodeName: 'node-1' };
    await bootstrapIdentity({ ...files, clock, random: Math.random, signal, logger: silentLogger() });
  };
  await using client = new RestClient(cluster);
  const issue = async (): Promise<void> => {
    let isDone = false;
    const running = bootstrap().then(() => (isDone = true));
    await eventually(async () => {
      await clock.advance(1000);
      for (const request of (await client.list(certificateSigningRequests)).items) {
        if (request.status?.certificate !== undefined) continue;
        const status = { certificate: await sign(request, clock.now()) };
        const { name } = request.metadata;
        await client.patch(certificateSigningRequests, name, 'merge', { status }, { subresource: 'status' });
      }
      return isDone;
    });
    await running;
  };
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
  t.equal((await client.list(certificateSigningRequests)).items.length, 1, 'it has one');
  await clock.advance(101 * DAY_MS);
  await issue();
  t.equal((await client.list(certificateSigningRequests)).items.length, 2, 'another where that has ended');
});
