/** Starting and stopping a server whose port other servers can share. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { createServer } from 'node:http';
import type { Duplex } from 'node:stream';
import { eventually, freePort, TestAuthority } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { request } from 'undici';
import { LocalPeers } from '../src/server/local-peers.ts';
import { ApiFixture, etcdClientOf, startVirtualStore } from './api-fixture.ts';
import { StoreProxy } from './store-proxy.ts';

const host = '127.0.0.1';
const MAPS = '/api/v1/namespaces/default/configmaps';

async function statusOf(port: number, path: string): Promise<number> {
  const headers = { authorization: 'Bearer admin' };
  const { statusCode, body } = await request(`http://${host}:${port}${path}`, { headers, reset: true });
  await body.dump();
  return statusCode;
}

/** Starts a server whose requests to the store are held until `release`. Resolves once it answers on its metrics port. */
async function startHeld(test: Test, listenWhenReady: boolean) {
  const store = await startVirtualStore();
  const [port, metricsPort] = [await freePort(), await freePort()];
  let held: Duplex[] | undefined = [];
  const etcdConnect = (): Duplex => {
    const stream = store.connect?.() as Duplex;
    if (held?.push(stream) !== undefined) stream.cork();
    return stream;
  };
  const metricsAddress = { host, port: metricsPort };
  const starting = ApiFixture.start(store, { port, metricsAddress, etcdConnect, listenWhenReady });
  const release = async (): Promise<ApiFixture> => {
    for (const each of held ?? []) each.uncork();
    held = undefined;
    return await starting;
  };
  test.teardown(async () => {
    const stopped = (await release())[Symbol.asyncDispose]();
    await eventually(async () => (await statusOf(metricsPort, '/livez').catch(() => 0)) === 0);
    await store.clock.advance(1000);
    await stopped;
    await store[Symbol.asyncDispose]();
  });
  await eventually(async () => (await statusOf(metricsPort, '/livez')) === 200);
  return { port, release };
}

await t.test('a starting server listens at once, and holds API requests until it is ready', async (t) => {
  const { port, release } = await startHeld(t, false);
  const listed = statusOf(port, MAPS);
  t.equal(await statusOf(port, '/livez'), 200);
  await release();
  t.equal(await listed, 200);
});

await t.test('with --listen-when-ready, a server accepts no connection until it is ready', async (t) => {
  const { port, release } = await startHeld(t, true);
  await t.rejects(statusOf(port, '/livez'), { code: 'ECONNREFUSED' });
  await release();
  t.equal(await statusOf(port, '/readyz'), 200);
});

await t.test('a stopping server sends GOAWAY while it still serves requests', slow, async (t) => {
  await using store = await startVirtualStore();
  const authority = await TestAuthority.create('ca');
  const certificate = await authority.issue({ subject: [{ CN: ['apiserver'] }], hosts: [host] });
  const port = await freePort();
  const api = await ApiFixture.start(store, { port, tls: { certificate } });
  const session = connect(`https://${host}:${port}`, { ca: authority.cert });
  t.teardown(() => session.destroy());
  await once(session, 'remoteSettings');
  const stopped = api[Symbol.asyncDispose]();
  await t.resolves(eventually(() => session.closed));
  t.equal((await api.request('POST', MAPS, { body: { metadata: { name: 'late' } } })).status, 201);
  await store.clock.advance(1000);
  await stopped;
});

await t.test('a server that is behind the store leaves the port to another, unless it is the last', slow, async (t) => {
  await using store = await startVirtualStore();
  await using lagging = await new StoreProxy(store).listen();
  const port = await freePort();
  const api = await ApiFixture.start({ ...store, connect: lagging.connect }, { port });
  const other = createServer((_request, response) => void response.writeHead(204).end());
  const joinPort = async (): Promise<unknown> => await once(other.listen({ host, port, reusePort: true }), 'listening');
  /** Lets time pass until the port is served by the API server, which has most of its sockets, or by the other alone. */
  const untilServedBy = async (status: number): Promise<unknown> =>
    await eventually(async () => {
      await store.clock.advance(1000);
      const statuses = await Promise.all(Array.from({ length: 8 }, async () => await statusOf(port, '/livez')));
      return statuses.every((each) => each === status);
    });
  await using etcd = etcdClientOf(store);
  const leases = { key: Buffer.from('/registry/masterleases/'), rangeEnd: Buffer.from('/registry/masterleases0') };
  const untilEndpoints = async (count: number): Promise<unknown> =>
    await eventually(async () => (await etcd.range(leases)).kvs.length === count);
  await joinPort();
  lagging.hold();
  await api.request('POST', MAPS, { body: { metadata: { name: 'unseen' } } });
  await t.resolves(untilServedBy(204), 'it leaves');
  await t.resolves(untilEndpoints(0), 'it also leaves the kubernetes Service');
  await other[Symbol.asyncDispose]();
  await t.resolves(untilServedBy(200), 'it returns when the other has gone');
  await joinPort();
  await t.resolves(untilServedBy(204), 'it leaves again');
  lagging.release();
  await t.resolves(untilServedBy(200), 'it returns when it has caught up');
  await t.resolves(untilEndpoints(1));
  await other[Symbol.asyncDispose]();
  const stopped = api[Symbol.asyncDispose]();
  await eventually(async () => (await statusOf(port, '/livez').catch(() => 0)) === 0);
  await store.clock.advance(1000);
  await stopped;
});

await t.test('a server removes the endpoint of a killed server on its machine, before the lease expires', async (t) => {
  await using store = await startVirtualStore();
  await using etcd = etcdClientOf(store);
  const [local, remote] = [randomUUID(), randomUUID()];
  for (const [address, id] of [
    ['192.0.2.2', local],
    ['192.0.2.3', remote],
  ]) {
    const { id: lease } = await etcd.leaseGrant({ ttl: 3600 });
    const value = Buffer.from(JSON.stringify({ address, port: 6443 }));
    await etcd.put({ key: Buffer.from(`/registry/masterleases/${address}/${id}`), value, lease });
  }
  const [life, watched] = [new AbortController(), Promise.withResolvers<void>()];
  const _peer = new LocalPeers(local, watched.resolve, life.signal);
  const port = await freePort();
  const api = await ApiFixture.start(store, { port, advertiseAddress: '192.0.2.1' });
  const untilListed = async (wanted: string): Promise<void> =>
    await eventually(async () => {
      const { text } = await api.request('GET', '/api/v1/namespaces/default/endpoints/kubernetes');
      assert.equal(text.match(/192\.0\.2\.\d/gu)?.join(), wanted);
    });
  await t.resolves(untilListed('192.0.2.1,192.0.2.2,192.0.2.3'));
  await watched.promise;
  life.abort();
  await t.resolves(untilListed('192.0.2.1,192.0.2.3'), 'a server on another machine stays');
  const stopped = api[Symbol.asyncDispose]();
  await eventually(async () => (await statusOf(port, '/livez').catch(() => 0)) === 0);
  await store.clock.advance(1000);
  await stopped;
});
