// Each fault alone. The "operator" is a client that the test drives, so every request is the test's own.
import { on, once } from 'node:events';
import { connect } from 'node:http2';
import { configMaps, secrets, serviceAccounts, type ConfigMap, type KubeObject, type Resource } from '@naru/api';
import { loadKubeconfig, RestClient, type RestClientOptions } from '@naru/client';
import { decodeBody, watchFormatOf } from '@naru/embedded';
import { startCluster, type Fault, type Identity, type RunningOperator } from '@naru/naru';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { WebSocket } from 'ws';

await using cluster = await startCluster({ nodes: 0 });
const clean = await cluster.snapshot();
const inDefault = { namespace: 'default' };
const PROTOBUF = 'application/vnd.kubernetes.protobuf';

const configMap = (name: string, data: Record<string, string> = {}): ConfigMap => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, labels: { test: 'yes' } },
  data,
});
const namesOf = (objects: readonly KubeObject[]): unknown[] => objects.map(({ metadata }) => metadata?.name);
const stored = async (): Promise<unknown[]> => namesOf(await cluster.list('ConfigMap', { labelSelector: 'test' }));

interface Driven {
  readonly operator: RunningOperator;
  /** The client and the settings of the latest start. */
  readonly client: RestClient;
  readonly access: Awaited<ReturnType<typeof loadKubeconfig>>;
  readonly log: readonly string[];
}

async function drive(t: Test, options: Partial<RestClientOptions> = {}, identity?: Identity): Promise<Driven> {
  await cluster.restore(clean);
  const driven = { log: [] as string[] };
  const operator = await cluster.runOperator({
    identity,
    async operator({ kubeconfigPath }) {
      driven.log.push('start');
      const access = await loadKubeconfig(kubeconfigPath);
      const client = new RestClient({ ...access, ...options });
      t.teardown(async () => await client[Symbol.asyncDispose]());
      await client.raw('GET', '/version');
      Object.assign(driven, { client, access });
      return { stop: () => driven.log.push('stop') };
    },
  });
  t.teardown(async () => await operator.stop());
  return Object.assign(driven, { operator }) as never;
}

/** Opens a watch on the test's objects, from now on. */
async function watch(client: RestClient, resource: Resource): Promise<() => Promise<string>> {
  const options = { ...inDefault, labelSelector: 'test' };
  const { resourceVersion = '' } = (await client.list(resource, options)).metadata;
  const events = client.watch(resource, { ...options, resourceVersion })[Symbol.asyncIterator]();
  return async () => {
    const next = await events.next();
    return next.done === true ? 'end' : `${next.value.type} ${next.value.object.metadata.name}`;
  };
}

for (const [protocol, options] of [
  ['HTTP/2', {}],
  ['HTTP/1.1', { leavesFailingServer: true }],
] as const) {
  await t.test(`${protocol}: a refused write has no effect, and only the matching one is refused`, async (t) => {
    const { operator, client } = await drive(t, options);
    const fault = await operator.inject({ type: 'refuse', target: 'cm', verb: 'create', occurrence: 2 });
    await client.create(configMaps, configMap('a'), inDefault);
    await client.patch(configMaps, 'a', 'merge', { data: { x: '1' } }, inDefault);
    await t.rejects(client.create(configMaps, configMap('b'), inDefault), { code: 500, reason: 'InternalError' });
    await client.create(configMaps, configMap('c'), inDefault);
    t.equal(await fault.triggered(), 'creating ConfigMap/b was refused with 500');
    t.strictSame(await stored(), ['a', 'c']);
  });

  await t.test(`${protocol}: a write whose response is lost is applied`, async (t) => {
    const { operator, client } = await drive(t, options);
    const fault = await operator.inject({ type: 'lose-response', target: 'ConfigMap/a' });
    const error: unknown = await client.create(configMaps, configMap('a'), inDefault).catch((each: unknown) => each);
    t.match(error, Error);
    t.notHas(error, { name: 'StatusError' });
    t.equal(await fault.triggered(), 'the response to creating ConfigMap/a was lost');
    t.strictSame(await stored(), ['a']);
    await t.rejects(client.create(configMaps, configMap('a'), inDefault), { code: 409, reason: 'AlreadyExists' });
  });

  await t.test(`${protocol}: one watch lags behind another, and then delivers every event`, async (t) => {
    const { operator, client } = await drive(t, options);
    const [nextConfigMap, nextSecret] = [await watch(client, configMaps), await watch(client, secrets)];
    const fault = await operator.inject({ type: 'lag-watch', target: 'ConfigMap' });
    const order: string[] = [];
    const first = nextConfigMap().then((event) => order.push(event));
    await cluster.apply([configMap('a'), configMap('b'), { ...configMap('s'), kind: 'Secret' }]);
    t.equal(await fault.triggered(), 'the ConfigMap watch lagged behind the others, from the event ADDED ConfigMap/a');
    order.push(await nextSecret());
    await fault.release();
    await first;
    t.strictSame([...order, await nextConfigMap()], ['ADDED s', 'ADDED a', 'ADDED b']);
  });
}

await t.test('only the matching read fails', async (t) => {
  const { operator, client } = await drive(t);
  const fault = await operator.inject({ type: 'fail-read', verb: 'get' });
  await client.create(configMaps, configMap('a'), inDefault);
  await client.list(configMaps, inDefault);
  await client.raw('GET', '/version');
  await t.rejects(client.get(configMaps, 'a', inDefault), { code: 500 });
  t.equal(await fault.triggered(), 'getting ConfigMap/a failed with 500');
  await client.get(configMaps, 'a', inDefault);
});

await t.test('a paused operator gets no response or event, and its requests wait', async (t) => {
  const { operator, client } = await drive(t);
  const next = await watch(client, configMaps);
  const fault = await operator.inject({ type: 'pause' });
  const received: unknown[] = [];
  const pending = [next(), client.create(configMaps, configMap('a'), inDefault)].map(async (each) =>
    received.push(await each),
  );
  t.equal(await fault.triggered(), 'paused after creating ConfigMap/a, until the cluster had reacted');
  const second = client.create(configMaps, configMap('b'), inDefault);
  await cluster.settle();
  t.strictSame([received, await stored()], [[], ['a']]);
  await fault.release();
  await Promise.all([...pending, second]);
  t.ok(received.includes('ADDED a'));
  t.strictSame(await stored(), ['a', 'b']);
});

await t.test('429 comes with Retry-After', slow, async (t) => {
  const { operator, client } = await drive(t);
  await operator.inject({ type: 'refuse', code: 429 });
  await t.rejects(client.create(configMaps, configMap('a'), inDefault), {
    code: 429,
    status: { details: { retryAfterSeconds: 1 } },
  });
});

await t.test('a conflict comes with a real change, and only for a write with a resourceVersion', async (t) => {
  const { operator, client } = await drive(t);
  const fault = await operator.inject({ type: 'refuse', code: 409 });
  await client.create(configMaps, configMap('a'), inDefault);
  const before = await client.patch(configMaps, 'a', 'merge', { data: { x: '1' } }, inDefault);
  const next = await watch(client, configMaps);
  await t.rejects(client.update(configMaps, { ...before, data: {} }, inDefault), { code: 409, reason: 'Conflict' });
  t.match(await fault.triggered(), /^updating ConfigMap\/a failed with 409/u);
  t.equal(await next(), 'MODIFIED a');
  const after = await cluster.get('ConfigMap/a');
  t.strictSame([after.metadata.labels, after['data']], [before.metadata.labels, before.data]);
});

await t.test('a stopped operator can make no further request, and a new one starts', async (t) => {
  const driven = await drive(t);
  const { operator, client: old } = driven;
  const fault = await operator.inject({ type: 'restart', target: 'ConfigMap/a' });
  await t.rejects(old.create(configMaps, configMap('a'), inDefault), { code: 'UND_ERR_SOCKET' });
  await t.rejects(old.create(configMaps, configMap('b'), inDefault), { code: 'ECONNREFUSED' });
  t.equal(await fault.triggered(), 'stopped after creating ConfigMap/a');
  t.strictSame(driven.log, ['start', 'stop', 'start']);
  await driven.client.create(configMaps, configMap('c'), inDefault);
  t.strictSame(await stored(), ['a', 'c']);
});

await t.test('a restart ends although large responses are in flight', slow, async (t) => {
  const { operator, client } = await drive(t);
  const fault = await operator.inject({ type: 'restart' });
  const data = { x: 'x'.repeat(100_000) };
  const writes = ['a', 'b', 'c'].map(async (name) => await client.create(configMaps, configMap(name, data), inDefault));
  await Promise.allSettled(writes);
  t.match(await fault.triggered(), /^stopped after creating ConfigMap\/[abc]$/u);
});

await t.test('an expired watch never shows the missed events', async (t) => {
  const { operator, client } = await drive(t);
  const next = await watch(client, configMaps);
  const fault = await operator.inject({ type: 'expire-watch', target: 'ConfigMap/b' });
  const [seen] = await cluster.apply([configMap('a'), configMap('b')]);
  t.equal(await next(), 'ADDED a');
  await cluster.delete('ConfigMap/b');
  await fault.triggered();
  await fault.release();
  await t.rejects(next(), { code: 410, reason: 'Expired' });
  const again = client.watch(configMaps, { resourceVersion: seen?.metadata.resourceVersion ?? '' });
  await t.rejects(
    Array.fromAsync(again),
    { code: 410, reason: 'Expired' },
    'a new watch from that revision does not show them either',
  );
});

await t.test(
  'after a restart, only a list with resourceVersion=0 is stale, and its watch catches up',
  slow,
  async (t) => {
    const driven = await drive(t);
    const list = async (resourceVersion: string): ReturnType<typeof driven.client.list<ConfigMap>> =>
      await driven.client.list(configMaps, { labelSelector: 'test', resourceVersion, limit: 500 });
    await cluster.apply(configMap('old'));
    const fault = await driven.operator.inject({ type: 'stale-list' });
    await cluster.apply(configMap('new'));
    await cluster.settle();
    t.strictSame(namesOf((await list('0')).items), ['new', 'old']);
    await driven.operator.restart();
    t.strictSame(namesOf((await list('')).items), ['new', 'old']);
    const { items, metadata } = await list('0');
    t.strictSame(namesOf(items), ['old']);
    t.equal(await fault.triggered(), 'restarted, and first listed an older state');
    await fault.release();
    for await (const event of driven.client.watch(configMaps, { resourceVersion: metadata.resourceVersion ?? '' })) {
      t.match(event, { type: 'ADDED', object: { metadata: { name: 'new' } } });
      break;
    }
    t.strictSame(namesOf((await list('0')).items), ['new', 'old']);
  },
);

await t.test(
  'after a restart, a streaming list fails once, and the list that replaces it is stale',
  slow,
  async (t) => {
    const driven = await drive(t);
    const selection = { labelSelector: 'test' };
    const firstStreamed = async (): Promise<string | undefined> => {
      const events = driven.client.watch(configMaps, { ...selection, resourceVersion: '', sendInitialEvents: true });
      for await (const { object } of events) return object.metadata.name;
      return undefined;
    };
    const fault = await driven.operator.inject({ type: 'stale-list' });
    await cluster.apply(configMap('new'));
    t.equal(await firstStreamed(), 'new');
    await driven.operator.restart();
    await t.rejects(firstStreamed(), { code: 500 });
    t.equal(await firstStreamed(), 'new', 'a client without a fallback gets the current state');
    t.strictSame((await driven.client.list(configMaps, { ...selection, resourceVersion: '0' })).items, []);
    t.equal(await fault.triggered(), 'restarted, and first listed an older state');
  },
);

await t.test('protobuf writes and watch events trigger faults, and the 410 is protobuf too', slow, async (t) => {
  const { operator, access } = await drive(t);
  const session = connect(access.server, access.tls);
  t.teardown(() => session.destroy());
  const path = '/api/v1/namespaces/default/configmaps';
  const authorization = `Bearer ${access.bearerToken}`;
  const stream = session.request({ ':path': `${path}?watch=true&labelSelector=test`, accept: PROTOBUF, authorization });
  await once(stream, 'response');
  const expiry = await operator.inject({ type: 'expire-watch', target: 'ConfigMap/b' });
  await operator.inject({ type: 'refuse', target: 'ConfigMap/refused' });
  const format = watchFormatOf(PROTOBUF);
  const codes: unknown[] = [];
  for (const name of ['a', 'refused', 'b']) {
    const frame = format.write('ADDED', { ...configMap(name) });
    const body = frame.subarray(frame.indexOf('k8s\0'));
    t.match(decodeBody(body), { metadata: { name } });
    const request = session
      .request({ ':method': 'POST', ':path': path, 'content-type': PROTOBUF, authorization })
      .end(body);
    codes.push(((await once(request.resume(), 'response')) as [Record<string, unknown>])[0][':status']);
  }
  t.strictSame(codes, [201, 500, 201]);
  await expiry.triggered();
  await expiry.release();
  const bytes = Buffer.concat((await stream.toArray()) as Buffer[]);
  const first = format.read(bytes);
  t.match(first, { type: 'ADDED', object: { kind: 'ConfigMap', metadata: { name: 'a' } } });
  t.equal(format.read(bytes.subarray(0, (first?.length ?? 0) - 1)), undefined);
  t.match(format.read(bytes.subarray(first?.length)), { type: 'ERROR', object: { kind: 'Status', code: 410 } });
});

/** Opens a watch over WebSocket, with the token as a subprotocol. `next` gives the type and name or code of an event. */
async function watchSocket({ access }: Driven, query: string): Promise<() => Promise<string>> {
  const token = `base64url.bearer.authorization.k8s.io.${Buffer.from(access.bearerToken ?? '').toString('base64url')}`;
  const url = `${access.server}/api/v1/configmaps?watch=true&labelSelector=test&${query}`;
  const socket = new WebSocket(url, [token, 'any'], { ca: access.tls.ca, origin: access.server });
  const messages = on(socket, 'message', { close: ['close'] });
  await once(socket, 'open');
  return async () => {
    const { done, value } = (await messages.next()) as IteratorResult<[Buffer], undefined>;
    if (done === true) return 'end';
    const { type, object } = JSON.parse(String(value[0])) as { type: string; object: ConfigMap & { code?: number } };
    return `${type} ${object.code ?? object.metadata?.name}`;
  };
}

await t.test('a watch over WebSocket lags, expires, and ends with a restart', slow, async (t) => {
  const driven = await drive(t);
  const { operator } = driven;
  const next = await watchSocket(driven, '');
  const lag = await operator.inject({ type: 'lag-watch', target: 'ConfigMap' });
  const order: string[] = [];
  const first = next().then((event) => order.push(event));
  const [seen] = await cluster.apply([configMap('a'), configMap('b')]);
  order.push(await lag.triggered().then(() => 'held'));
  await lag.release();
  await first;
  t.strictSame([...order, await next()], ['held', 'ADDED a', 'ADDED b']);

  const expiry = await operator.inject({ type: 'expire-watch', target: 'ConfigMap' });
  await cluster.delete('ConfigMap/b');
  await expiry.triggered();
  await expiry.release();
  t.strictSame([await next(), await next()], ['ERROR 410', 'end']);
  const resumed = await watchSocket(driven, `resourceVersion=${seen?.metadata.resourceVersion}`);
  t.strictSame([await resumed(), await resumed()], ['ERROR 410', 'end']);

  const open = await watchSocket(driven, '');
  t.equal(await open(), 'ADDED a');
  await operator.inject({ type: 'stale-list' });
  await operator.restart();
  t.equal(await open(), 'end');
  const streaming = 'sendInitialEvents=true&resourceVersionMatch=NotOlderThan';
  await t.rejects(watchSocket(driven, streaming), /response: 500/u, 'a streaming list fails once');
  await t.rejects(watchSocket(driven, 'timeoutSeconds=soon'), /response: 400/u);
});

await t.test('the operator keeps its identity, and so does a token of its own', async (t) => {
  const { client, access } = await drive(t, {}, { user: 'ada', groups: ['crew', 'pilots'] });
  const review = { body: { apiVersion: 'authentication.k8s.io/v1', kind: 'SelfSubjectReview' } };
  const path = '/apis/authentication.k8s.io/v1/selfsubjectreviews';
  t.match(await client.raw('POST', path, review), {
    status: { userInfo: { username: 'ada', groups: ['crew', 'pilots', 'system:authenticated'] } },
  });
  await t.rejects(client.list(secrets), { code: 403 });

  await using admin = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
  const request = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', metadata: {}, spec: {} };
  const issued = await admin.createSubresource(serviceAccounts, 'default', 'token', request, inDefault);
  const { token } = (issued as unknown as { status: { token: string } }).status;
  const anonymous = { server: access.server, tls: { ca: access.tls.ca ?? '' } };
  await using withToken = new RestClient({ ...anonymous, bearerToken: token });
  t.match(await withToken.raw('POST', path, review), {
    status: { userInfo: { username: 'system:serviceaccount:default:default' } },
  });
  await using without = new RestClient(anonymous);
  await t.rejects(without.list(secrets), { code: /^40[13]$/u });
});

await t.test('invalid faults and misuse of the operator are reported', async (t) => {
  const { operator } = await drive(t);
  for (const [fault, message] of [
    [{}, /"type" must be one of refuse, /u],
    [{ type: 'refuse', code: 404 }, /"code" must be one of 409, 429, 500/u],
    [{ type: 'restart', code: 500 }, /"code" does not apply to a fault of type restart/u],
    [{ type: 'lag-watch', verb: 'create' }, /"verb" does not apply/u],
    [{ type: 'lag-watch', target: 'Pod/a/status' }, /cannot be a subresource/u],
    [{ type: 'refuse', code: 409, verb: 'create' }, /a create never has/u],
    [{ type: 'fail-read', verb: 'create' }, /"verb" must be one of get, list/u],
    [{ type: 'restart', event: 'DELETED' }, /"event" does not apply/u],
    [{ type: 'lag-watch', releaseStep: 1 }, /"releaseStep" does not apply/u],
    [{ type: 'restart', step: 1 }, /"step" does not apply to a fault of type restart in inject/u],
    [{ type: 'restart', target: 'Boat/one' }, /doesn't have a resource type "Boat"/u],
  ] as const)
    await t.rejects(operator.inject(fault as Fault), { message });
  const unused = await operator.inject({ type: 'restart' });
  await unused.release();
  await t.rejects(unused.triggered(), { message: 'the fault was released before it happened' });
  await operator.stop();
  await t.rejects(operator.restart(), { message: 'the operator has been stopped' });

  for (const [given, message] of [
    [undefined, /"operator" must be a function or \{ command \}/u],
    [{ command: './manager' }, /"command" must be an array/u],
    [() => ({}), /did not start: the operator function's result must be an object with a method stop/u],
    [async () => await Promise.reject(new Error('no licence')), /did not start: no licence/u],
  ] as const)
    await t.rejects(cluster.runOperator({ operator: given as never }), { message });
});
