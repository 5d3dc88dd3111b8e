// Reloads, refused configurations and crashes of nginx or HAProxy.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { Agent, createServer, request, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { endpointSlices, ingresses } from '@naru/api';
import { start } from '@naru/ingress';
import {
  eventually,
  freePort,
  opensslCertificate,
  selfSignedCertificate,
  settle,
  testEnvironment,
} from '@naru/testkit';
import t from '@naru/testkit/tap';
import { CLOSING_FILE, RELAY_SOCKET } from '../../../packages/ingress/src/native/dialect.ts';
import { certificateOf } from '../../../packages/ingress/src/native/plan.ts';
import { ENDPOINT_GENERATIONS_MAX, OLD_GENERATIONS_MAX } from '../../../packages/ingress/src/native/proxy-process.ts';
import { nginx, rule } from '../../../packages/ingress/test/ingress-fixture.ts';
import { childrenOf, observedIngress, proxy } from './observed-ingress.ts';

const web = (host = 'web.test') => ({ rules: [rule(host, { '/': 'web' })] });

async function send(port: number, agent: Agent | false, method = 'GET'): Promise<IncomingMessage> {
  const outgoing = request({ host: '127.0.0.1', port, agent, method, headers: { host: 'web.test' } });
  const [response] = (await once(outgoing.end(method === 'GET' ? undefined : 'body'), 'response')) as [IncomingMessage];
  return response;
}

/** Sends requests on persistent connections without a pause, and retries none. */
function load(port: number) {
  const agent = new Agent({ keepAlive: true });
  const answers = new Set<string>();
  let stop = new AbortController();
  const begin = (): Promise<void>[] =>
    ['GET', 'GET', 'POST', 'POST', 'PUT', 'PUT'].map(async (method) => {
      while (!stop.signal.aborted) answers.add(await send(port, agent, method).then(text).catch(String));
    });
  let clients = begin();
  const pause = async (): Promise<void> => {
    stop.abort();
    await Promise.all(clients);
  };
  return {
    answers,
    /** Runs `action` at a moment without a request in flight. */
    async betweenRequests(action: () => Promise<void>): Promise<void> {
      await pause();
      await action();
      stop = new AbortController();
      clients = begin();
    },
    [Symbol.asyncDispose]: async () => await pause().then(() => agent.destroy()),
  };
}

/** Like a pod that shuts down gracefully, it refuses new connections and ends the others with a response. */
function newPod(name: string) {
  const server = createServer((incoming, response) => {
    response.shouldKeepAlive &&= server.listening;
    void text(incoming).then((body) =>
      response.end(body === (incoming.method === 'GET' ? '' : 'body') ? name : 'wrong body'),
    );
  });
  server.closeIdleConnections = () => undefined;
  return server;
}

await t.test('a rollout under load fails no request', async (t) => {
  await using fixture = await observedIngress({ accessLog: false, nativeProxy: { ...proxy, workers: 2 } });
  let pod = newPod('0');
  let port = await fixture.listen(pod);
  await fixture.service('web', [port]);
  await fixture.apply('web', web());
  const before = await fixture.reloads();
  await using traffic = load(fixture.ingress.httpPort);
  await eventually(() => traffic.answers.has('0'));
  for (const version of ['1', '2', '3', '4', '5', '6']) {
    const [old, slice] = [pod, `web-${port}`];
    pod = newPod(version);
    port = await fixture.listen(pod);
    await fixture.reloads();
    // The old pod stops before the proxy has the change. With a request in its accept queue, no proxy could save a POST.
    await traffic.betweenRequests(async () => {
      old.close();
      await fixture.endpoint('web', port);
      await fixture.client.delete(endpointSlices, slice, { namespace: 'default' });
      await (version > '3' ? fixture.apply(`other-${version}`, web(`${version}.test`)) : settle());
    });
    await eventually(() => traffic.answers.has(version));
    if (version === '3')
      t.equal((await fixture.reloads()) > before, proxy.name === 'nginx', 'only nginx reloads for endpoints');
  }
  await fixture.reloads();
  await traffic[Symbol.asyncDispose]();
  t.strictSame([...traffic.answers].sort(), ['0', '1', '2', '3', '4', '5', '6']);
});

if (proxy.name === 'nginx')
  await t.test('a reload lasts until its slowest worker has been replaced', async (t) => {
    await using fixture = await observedIngress({ nativeProxy: { ...proxy, workers: 2 } });
    await fixture.service('web', [await fixture.listen(newPod('pod'))]);
    await fixture.reloads();
    const { pid, dir } = await fixture.master();
    await eventually(async () => (await childrenOf(pid)).length === 2);
    const [slow = NaN, quick = NaN] = await childrenOf(pid);
    {
      process.kill(slow, 'SIGSTOP');
      using _ = { [Symbol.dispose]: () => void process.kill(slow, 'SIGCONT') };
      await fixture.apply('web', web());
      await eventually(() => !existsSync(`/proc/${quick}`));
      t.equal(await text(await send(fixture.ingress.httpPort, false)), 'pod');
      t.ok(existsSync(join(dir, CLOSING_FILE)), 'the slow worker will ask its clients to close their connections');
    }
    await fixture.reloads();
    t.notOk(existsSync(join(dir, CLOSING_FILE)));
  });

await t.test('during a rollout, a GET is retried if its pod closes the connection', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web', [await fixture.listen(newPod('pod'))]);
  await fixture.apply('web', web());
  await fixture.reloads();
  let dropped = 0;
  const stopping = createServer(({ socket }) => {
    dropped++;
    socket.end();
  });
  await fixture.endpoint('web', await fixture.listen(stopping));
  await fixture.reloads();
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  for (let i = 0; i < 6; i++) t.equal(await text(await send(fixture.ingress.httpPort, agent)), 'pod');
  t.ok(dropped > 1);
});

await t.test('a burst is coalesced, and an unrelated change reloads nothing', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  const before = await fixture.reloads();
  const create = async (name: string): Promise<unknown> =>
    await fixture.client.create(ingresses, {
      apiVersion: 'networking.k8s.io/v1',
      kind: 'Ingress',
      metadata: { name, namespace: 'default' },
      spec: web(name),
    });
  await Promise.all(Array.from({ length: 100 }, async (_, i) => await create(`web-${i}`)));
  const after = await fixture.reloads();
  t.ok(after > before && after <= before + 3, `${after - before} reloads`);
  await fixture.service('unused');
  t.equal(await fixture.reloads(), after);
});

await t.test('a connection from before a reload gets the new access rules', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.apply('web', web());
  await fixture.reloads();
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  await text(await send(fixture.ingress.httpPort, agent));
  await fixture.apply(
    'root',
    { rules: [rule('web.test', { 'Exact /': 'web' })] },
    nginx({ 'denylist-source-range': '127.0.0.1' }),
  );
  await fixture.reloads();
  // nginx closes an idle connection, and HAProxy serves one more request on it.
  if (proxy.name === 'nginx') await eventually(() => Object.keys(agent.freeSockets).length === 0);
  t.equal((await send(fixture.ingress.httpPort, agent)).resume().statusCode, 403);
});

await t.test('responses outlast reloads and a shutdown, but the number of old workers is bounded', async (t) => {
  await using fixture = await observedIngress();
  const open: ServerResponse[] = [];
  const pod = createServer((_, response) => {
    response.write('first');
    open.push(response);
  });
  await fixture.service('web', [await fixture.listen(pod)]);
  await fixture.apply('web', web());
  const bodies: Promise<string>[] = [];
  for (let i = 0; i < OLD_GENERATIONS_MAX + 3; i++) {
    await fixture.apply(`other-${i}`, web(`${i}.test`));
    await fixture.reloads();
    bodies.push(text(await send(fixture.ingress.httpPort, false)).catch(() => 'cut'));
  }
  const { pid, dir } = await fixture.master();
  await eventually(async () => (await childrenOf(pid)).length <= OLD_GENERATIONS_MAX + 1);
  for (const worker of await childrenOf(pid))
    t.notMatch(await readFile(`/proc/${worker}/status`, 'utf8'), /^Uid:\s0\s/mu);
  const stopped = fixture.ingress[Symbol.asyncDispose]();
  await eventually(
    async () =>
      await fixture.get('none.test').then(
        () => false,
        () => true,
      ),
  );
  for (const response of open) response.end(' last');
  t.strictSame(
    (await Promise.all(bodies)).slice(2),
    Array.from({ length: OLD_GENERATIONS_MAX + 1 }, () => 'first last'),
  );
  await stopped;
  t.strictSame([dir, `/proc/${pid}`].filter(existsSync), [], 'nothing is left');
});

await t.test("responses outlast any number of another Service's endpoint changes", async (t) => {
  await using fixture = await observedIngress();
  const open: ServerResponse[] = [];
  const pod = createServer(({ url }, response) => {
    response.write('first');
    if (url === '/') open.push(response);
    else response.end();
  });
  await fixture.service('web', [await fixture.listen(pod)]);
  const [port] = await fixture.service('other');
  await fixture.apply('web', { rules: [...web().rules, rule('other.test', { '/': 'other' })] });
  const bodies: Promise<string>[] = [];
  let replaced: Server | undefined;
  let last = 0;
  for (let i = 1; i < ENDPOINT_GENERATIONS_MAX + 3; i++) {
    replaced?.close();
    replaced = newPod(String(i));
    last = await fixture.listen(replaced);
    const ports = [{ name: 'http', port: last }];
    await fixture.client.patch(endpointSlices, `other-${port}`, 'merge', { ports }, { namespace: 'default' });
    await fixture.reloads();
    replaced = replaced.on('request', (_, response: ServerResponse) => (response.shouldKeepAlive = false));
    t.match(await fixture.get('other.test'), { body: String(i) });
    bodies.push(text(await send(fixture.ingress.httpPort, false)).catch(() => 'cut'));
  }
  let count = 0;
  const isNative = async (host: string): Promise<boolean> => {
    await fixture.get(host, `/${++count}`);
    return (await fixture.logged(`/${count}`))['proxy'] === proxy.name;
  };
  t.ok(await isNative('web.test'), 'the unchanged Service stays native');
  for (const response of open) response.end(' last');
  t.strictSame([...new Set(await Promise.all(bodies))], ['first last']);
  // nginx loads the endpoints that had to wait.
  const { dir } = await fixture.master();
  if (proxy.name === 'nginx')
    await eventually(async () => (await readFile(join(dir, 'nginx.conf'), 'utf8')).includes(`127.0.0.1:${last} `));
});

await t.test('the proxy gets new rules after its files are removed', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.apply('web', web());
  await fixture.reloads();
  await rm((await fixture.master()).dir, { recursive: true, force: true });
  const denied = nginx({ 'denylist-source-range': '127.0.0.1' });
  await fixture.apply('root', { rules: [rule('web.test', { 'Exact /': 'web' })] }, denied);
  t.match(await fixture.get('web.test'), { status: 403 });
  // The loss is also noticed without a change.
  const { dir } = await fixture.master();
  await rm(join(dir, RELAY_SOCKET));
  await eventually(() => !existsSync(dir));
  t.match(await fixture.get('web.test'), { status: 403 });
  t.equal(await fixture.readiness(), 'ok');
});

await t.test('a proxy that cannot be configured is not ready, and logs why', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.reloads();
  const pair = await selfSignedCertificate('web.test', ['web.test']);
  const obstacle = join((await fixture.master()).dir, certificateOf(pair).file);
  await mkdir(obstacle);
  await fixture.secret('web', { 'tls.crt': pair.cert, 'tls.key': pair.key }, 'kubernetes.io/tls');
  await fixture.apply('web', { ...web(), tls: [{ secretName: 'web' }] });
  await t.rejects(fixture.reloads(), { code: 'EISDIR' });
  t.match(await fixture.readiness(), /\[-\]proxy-configuration failed/u);
  t.match(
    fixture.logs.find(({ msg }) => msg === 'failed to configure the proxy'),
    { err: { code: 'EISDIR' } },
  );
  await rmdir(obstacle);
  await eventually(async () => (await fixture.readiness()) === 'ok');
  t.match(await fixture.get('web.test', '/', { tls: pair.cert }), { status: 200 });
});

await t.test('a refused certificate affects only its host', async (t) => {
  // At this security level, the proxy refuses a 2048-bit RSA key, which Node accepts.
  const dir = t.testdir({
    'openssl.cnf': 'openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\nCipherString=DEFAULT:@SECLEVEL=3\n',
  });
  const program = join(dir, proxy.name);
  await writeFile(program, `#!/bin/sh\nOPENSSL_CONF='${dir}/openssl.cnf' exec '${proxy.program}' "$@"\n`, {
    mode: 0o755,
  });
  await using fixture = await observedIngress({ accessLog: false, nativeProxy: { ...proxy, program } });
  await fixture.service('web', [await fixture.listen(newPod('pod'))]);
  await fixture.apply('web', web());
  await fixture.reloads();
  await using traffic = load(fixture.ingress.httpPort);
  const good = await selfSignedCertificate('good.test', ['good.test']);
  const bad = opensslCertificate({ type: 'RSA', subject: '/CN=bad.test' });
  for (const [name, { cert, key }] of Object.entries({ bad, good })) {
    await fixture.secret(name, { 'tls.crt': cert, 'tls.key': key }, 'kubernetes.io/tls');
    await fixture.apply(name, { ...web(`${name}.test`), tls: [{ secretName: name }] });
  }
  t.match(await fixture.get('good.test', '/', { tls: good.cert }), { body: 'pod' });
  t.match(await fixture.get('bad.test', '/', { tls: true }), { body: 'pod' }, 'with the default certificate');
  t.strictSame(
    (await fixture.metric('naru_ingress_host_native')).filter((each) => !each.endsWith('reason=""} 1')),
    [
      '{listener="http",host="bad.test",reason="redirect"} 0',
      '{listener="http",host="good.test",reason="redirect"} 0',
      '{listener="https",host="bad.test",reason="certificate refused"} 1',
    ],
  );
  await traffic[Symbol.asyncDispose]();
  t.strictSame([...traffic.answers], ['pod']);
});

await t.test('a killed worker or master is replaced', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web', [await fixture.listen(newPod('pod'))]);
  await fixture.apply('web', web());
  for (const killsMaster of [false, true]) {
    await fixture.reloads();
    const { pid } = await fixture.master();
    await eventually(async () => (await childrenOf(pid)).length === 1);
    const [worker = NaN] = await childrenOf(pid);
    process.kill(killsMaster ? pid : worker, 'SIGKILL');
    await eventually(() => !existsSync(`/proc/${worker}/cwd`));
    t.equal(await eventually(async () => await text(await send(fixture.ingress.httpPort, false))), 'pod');
  }
});

await t.test('a second ingress shares the ports only with --reuse-port, and takes them over', async (t) => {
  const http = { host: '127.0.0.1', port: await freePort() };
  await using first = await observedIngress({ http, reusePort: true });
  await first.service('web');
  await first.apply('web', web());
  const unset = { https: undefined, healthz: undefined, publishAddress: undefined, ingressClass: undefined };
  const options = { ...unset, api: first.api.access, http, timeoutMs: 60_000, accessLog: false, nativeProxy: proxy };
  await t.rejects(start(options, testEnvironment()), { code: 'EADDRINUSE' });
  await using _second = await start({ ...options, reusePort: true }, testEnvironment());
  await first.ingress[Symbol.asyncDispose]();
  t.match(await first.get('web.test'), { status: 200 });
});

await t.test('a missing or old program fails the start', async (t) => {
  const program = join(t.testdir(), 'proxy');
  await t.rejects(observedIngress({ nativeProxy: { ...proxy, program } }), /was not found; install /u);
  await writeFile(program, '#!/bin/sh\necho nginx version: nginx/1.18.0\n', { mode: 0o755 });
  await t.rejects(observedIngress({ nativeProxy: { ...proxy, program } }), /has version 1\.18\.0; install /u);
});
