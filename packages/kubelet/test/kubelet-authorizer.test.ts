import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import t from '@naru/testkit/tap';
import type { SubjectAccessReview, TokenReview } from '@naru/api';
import type { Caller, Client } from '@naru/client';
import { DynamicTls, silentLogger } from '@naru/component';
import { selfSignedCertificate, VirtualClock } from '@naru/testkit';
import { newKubeletAuthenticator } from '../src/server/kubelet-authenticator.ts';
import { KubeletAuthorizer } from '../src/server/kubelet-authorizer.ts';
import { KubeletServer } from '../src/server/kubelet-server.ts';
import type { NodeApi } from '../src/server/node-api.ts';

type Spec = SubjectAccessReview['spec'];

/** An API server that answers SubjectAccessReviews with `allowed`, and records them. */
function answering(allowed: (spec: Spec) => boolean): { readonly client: Client; readonly asked: Spec[] } {
  const asked: Spec[] = [];
  const client = {
    create: (_resource: unknown, review: SubjectAccessReview) => {
      asked.push(review.spec);
      return Promise.resolve({ ...review, status: { allowed: allowed(review.spec) } });
    },
  };
  return { client: client as unknown as Client, asked };
}

const apiserver = { name: 'kube-apiserver-kubelet-client', groups: ['system:masters'] };
const proxy = { name: 'system:kube-proxy', groups: [] };

await t.test("a request's path maps to a node subresource, and its method to a verb", async (t) => {
  const { client, asked } = answering(() => true);
  const authorizer = new KubeletAuthorizer({ client, nodeName: 'node-1', clock: new VirtualClock() });
  const cases: readonly (readonly [method: string, path: string, verb: string, subresource: string])[] = [
    ['GET', '/containerLogs/default/web/web', 'get', 'proxy'],
    ['POST', '/exec/default/web/web', 'create', 'proxy'],
    ['GET', '/metrics', 'get', 'metrics'],
    ['GET', '/metrics/cadvisor', 'get', 'metrics'],
    ['GET', '/metrics/slis', 'get', 'metrics'],
    ['GET', '/metricsfoo', 'get', 'proxy'],
    ['GET', '/exec/metrics/web/web', 'get', 'proxy'],
    ['HEAD', '/stats/summary', 'get', 'stats'],
    ['PUT', '/spec/', 'update', 'spec'],
    ['DELETE', '/logs/', 'delete', 'log'],
    ['GET', '/pods', 'get', 'pods'],
    ['GET', '/healthz', 'get', 'healthz'],
  ];
  for (const [method, path, verb, subresource] of cases) {
    // Each with a name of its own, so that no answer is remembered.
    t.ok(await authorizer.allows({ name: `${method} ${path}`, groups: ['g'] }, method, path));
    const attributes = { verb, version: 'v1', resource: 'nodes', subresource, name: 'node-1' };
    t.same(asked.at(-1), { user: `${method} ${path}`, groups: ['g'], resourceAttributes: attributes });
  }
});

await t.test('authorization decisions are cached: allowed for five minutes, denied for 30 s', async (t) => {
  const clock = new VirtualClock();
  let allowed = (name: string): boolean => name === apiserver.name;
  const { client, asked } = answering((spec) => allowed(spec.user ?? ''));
  const authorizer = new KubeletAuthorizer({ client, nodeName: 'node-1', clock });
  const ask = async (): Promise<boolean[]> => [
    await authorizer.allows(apiserver, 'GET', '/stats'),
    await authorizer.allows(proxy, 'GET', '/stats'),
  ];
  t.same(await ask(), [true, false]);
  t.same(await ask(), [true, false]);
  t.equal(asked.length, 2, 'the second request is answered from the cache');
  allowed = () => true;
  await clock.advance(31_000);
  t.same(await ask(), [true, true], 'the denial has expired');
  t.equal(asked.length, 3);
  allowed = () => false;
  await clock.advance(5 * 60_000);
  t.same(await ask(), [false, false]);
});

await t.test('authorization fails if the SubjectAccessReview fails', async (t) => {
  const client = { create: () => Promise.reject(new Error('unreachable')) } as unknown as Client;
  const authorizer = new KubeletAuthorizer({ client, nodeName: 'node-1', clock: new VirtualClock() });
  await t.rejects(authorizer.allows(apiserver, 'GET', '/stats'), /unreachable/u);
});

await t.test('a bearer token is authenticated by a TokenReview, which is cached for two minutes', async (t) => {
  const clock = new VirtualClock();
  const asked: unknown[] = [];
  const client = {
    create: (_resource: unknown, { spec }: TokenReview) => {
      asked.push(spec);
      const user = { username: 'system:serviceaccount:kube-system:metrics-server', groups: ['system:serviceaccounts'] };
      return Promise.resolve({ status: spec.token === 'good' ? { authenticated: true, user } : {} });
    },
  } as unknown as Client;
  const request = (authorization?: string): IncomingMessage =>
    ({ socket: {}, headers: authorization === undefined ? {} : { authorization } }) as unknown as IncomingMessage;
  const authenticator = newKubeletAuthenticator({ clock, client, authenticateByWebhook: true });
  const known = { name: 'system:serviceaccount:kube-system:metrics-server', groups: ['system:serviceaccounts'] };
  t.same(await authenticator.authenticate(request('Bearer good')), known);
  t.same(await authenticator.authenticate(request('Bearer good')), known);
  t.equal(await authenticator.authenticate(request('Bearer bad')), undefined);
  t.equal(await authenticator.authenticate(request()), undefined);
  t.same(asked, [{ token: 'good' }, { token: 'bad' }]);
  await clock.advance(120_000);
  await authenticator.authenticate(request('Bearer good'));
  t.equal(asked.length, 3);
  const certificatesOnly = newKubeletAuthenticator({ clock, client, allowsAnonymous: false });
  t.equal(await certificatesOnly.authenticate(request('Bearer good')), undefined);
});

await t.test("a SubjectAccessReview has the caller's UID and extra attributes", async (t) => {
  const { client, asked } = answering(() => true);
  const attributes = { uid: '7', extra: { scopes: ['read'] } };
  const authorizer = new KubeletAuthorizer({ client, nodeName: 'node-1', clock: new VirtualClock() });
  await authorizer.allows({ ...proxy, ...attributes }, 'GET', '/stats');
  t.match(asked, [attributes]);
});

const serving = await selfSignedCertificate('kubelet', ['127.0.0.1']);

await t.test('by default, anonymous requests are allowed only without a client CA', async (t) => {
  const options = { clock: new VirtualClock(), client: answering(() => true).client };
  const request = { socket: {}, headers: {} } as IncomingMessage;
  t.match(await newKubeletAuthenticator(options).authenticate(request), { name: 'system:anonymous' });
  const clientCA = new DynamicTls({ ca: serving.cert });
  t.equal(await newKubeletAuthenticator({ ...options, clientCA }).authenticate(request), undefined);
});

await t.test('the kubelet API serves a request only after it is authenticated and authorized', async (t) => {
  const unreachable = (): Promise<never> => Promise.reject(new Error('unreachable'));
  const node: Pick<NodeApi, 'authorizer' | 'pods'> = {
    authorizer: {
      allows: ({ name }, method, path) =>
        name === 'undecided' ? unreachable() : Promise.resolve(`${name} ${method} ${path}` === 'admin GET /pods'),
    },
    pods: () => [],
  };
  const authenticate = ({ headers: { from } }: IncomingMessage): Promise<Caller | undefined> =>
    from === 'unreviewed'
      ? unreachable()
      : Promise.resolve(from === undefined ? undefined : { name: from, groups: [] });
  const options = {
    host: '127.0.0.1',
    port: 0,
    tls: new DynamicTls(serving),
    clock: new VirtualClock(),
    logger: silentLogger(),
  };
  await using server = new KubeletServer({ ...options, authenticator: { authenticate } }, () => node as NodeApi);
  const port = await server.start();
  for (const [headers, status] of [
    [{ from: 'admin' }, 200],
    [{}, 401],
    [{ from: 'unreviewed' }, 401],
    [{ from: 'joe' }, 403],
    [{ from: 'undecided' }, 500],
  ] as const) {
    const request = get(`https://127.0.0.1:${port}/pods?a`, { ca: serving.cert, agent: false, headers });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    t.equal(response.resume().statusCode, status, JSON.stringify(headers));
  }
});
