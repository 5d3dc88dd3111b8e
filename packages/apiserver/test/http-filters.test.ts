/** The filters before a handler: authentication, impersonation, authorization and audit. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { acceptStream, silentLogger } from '@naru/component';
import { InProcessNetwork, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { parseAuditPolicy } from '../src/audit/audit-policy.ts';
import { Auditor } from '../src/audit/auditor.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { createAuthenticator } from '../src/authentication/cluster-authenticator.ts';
import type { AuthorizationAttributes, Authorizer } from '../src/authorization/authorizer.ts';
import { requestInfoOf, splitUrl } from '../src/request/request-info.ts';
import type { ApiRequest } from '../src/server/api-request.ts';
import { impersonatedUser } from '../src/server/filters/impersonation.ts';
import { createHttpServer } from '../src/server/http-server.ts';
import { ServerMetrics } from '../src/server/metrics.ts';
import { ApiClient, type Answer } from './api-fixture.ts';

const clock = new VirtualClock();
const tokens = new Map<string, UserInfo>([
  ['admin', { name: 'admin', groups: ['system:masters'] }],
  ['joe', { name: 'joe', groups: [] }],
  // A malformed WebSocket token must not decode to one of these.
  ['', { name: 'empty', groups: ['system:masters'] }],
  ['\uFFFD', { name: 'replaced', groups: ['system:masters'] }],
]);
/** Admins may do anything, others read. Nothing can be decided for the name `undecided`. */
const authorizer: Authorizer = {
  authorize: ({ user, verb, name }) =>
    name === 'undecided'
      ? { decision: 'no-opinion', reason: '', error: 'down' }
      : {
          decision: user.groups.includes('system:masters') || verb === 'get' ? 'allow' : 'no-opinion',
          reason: '',
        },
};

interface AuditEvent {
  readonly stage: string;
  readonly requestURI: string;
  readonly user: { readonly username?: string; readonly groups?: readonly string[] };
  readonly [field: string]: unknown;
}
let events: AuditEvent[] = [];
const auditor = new Auditor(
  parseAuditPolicy(`
kind: Policy
apiVersion: audit.k8s.io/v1
rules:
- {level: None, users: [joe]}
- {level: RequestResponse}
`),
  { write: (event) => void events.push(event as AuditEvent) },
  testEnvironment({ clock }),
);

let handled: ApiRequest | undefined;
const app = createHttpServer({
  tls: undefined,
  authenticator: createAuthenticator({ clock, tokens }),
  authorizer,
  logger: silentLogger(),
  clock,
  metrics: new ServerMetrics(),
  auditor,
  limiter: { acquire: () => Promise.resolve(() => undefined), flowOf: () => ['', ''] },
  requestTimeoutMs: 60_000,
  isClosing: () => false,
  isDraining: () => false,
  whenReady: () => undefined,
  handlePath: () => Promise.resolve(false),
  async handleApi(request) {
    handled = request;
    const { info, raw, user } = request;
    let bytes = request.body?.bytes.length ?? 0;
    if (info.subresource === 'proxy') for await (const chunk of raw as AsyncIterable<Buffer>) bytes += chunk.length;
    return { type: 'value', code: 200, value: { kind: 'Status', user, bytes } };
  },
});
using network = new InProcessNetwork();

async function clientOf(server: typeof app): Promise<ApiClient> {
  await server.ready();
  return new ApiClient(network.connectTo({ accept: (stream) => acceptStream(server.server, stream) }));
}

const client = await clientOf(app);

async function post(path: string, raw: string): Promise<Answer> {
  events = [];
  return await client.request('POST', path, { raw });
}

/** Sends text as it is, so that headers may come twice, and resolves with the answer. */
async function sendRaw(lines: readonly string[], encoding: BufferEncoding = 'utf8'): Promise<string> {
  events = [];
  const socket = client.connect().setEncoding('utf8');
  socket.write(`${lines.join('\r\n')}\r\nconnection: close\r\n\r\n`, encoding);
  let answer = '';
  for await (const chunk of socket as AsyncIterable<string>) answer += chunk;
  return answer;
}

const secrets = '/api/v1/namespaces/x/secrets/s';
const asAdmin = (path: string, ...headers: string[]): string[] => [
  `GET ${path} HTTP/1.1`,
  'host: x',
  'authorization: Bearer admin',
  ...headers,
];

await t.test('impersonation headers keep commas and non-ASCII characters', async (t) => {
  const answer = await sendRaw(
    asAdmin(
      secrets,
      'impersonate-user: José',
      'impersonate-group: cn=ops,dc=example,dc=com',
      'impersonate-group: devs',
      'impersonate-extra-scopes: a, b',
      'impersonate-extra-scopes: c',
      'impersonate-uid: 7',
    ),
  );
  t.match(answer, /^HTTP\/1\.1 200/u);
  t.same(handled?.user, {
    name: 'José',
    uid: '7',
    groups: ['cn=ops,dc=example,dc=com', 'devs', 'system:authenticated'],
    extra: { scopes: ['a, b', 'c'] },
  });
  for (const [headers, groups] of [
    [
      ['impersonate-user: system:serviceaccount:ns:sa'],
      ['system:serviceaccounts', 'system:serviceaccounts:ns', 'system:authenticated'],
    ],
    [['impersonate-user: system:serviceaccount:NS:sa'], ['system:authenticated']],
    [['impersonate-user: system:serviceaccount:ns:SA'], ['system:authenticated']],
    [
      ['impersonate-user: system:serviceaccount:ns:sa', 'impersonate-group: system:authenticated'],
      ['system:authenticated'],
    ],
    [['impersonate-user: system:anonymous'], ['system:unauthenticated']],
    [['impersonate-user: x', 'impersonate-group: system:unauthenticated'], ['system:unauthenticated']],
  ] as const) {
    await sendRaw(asAdmin(secrets, ...headers));
    t.same(handled?.user.groups, groups, headers.join(', '));
  }
  for (const header of ['impersonate-group: devs', 'impersonate-uid: 7', 'impersonate-extra-a: b'])
    t.match(await sendRaw(asAdmin(secrets, header)), /^HTTP\/1\.1 500/u, `${header} without a user`);
});

await t.test('impersonation is authorized for the user and for each group, extra value and UID', async (t) => {
  const impersonate = async (headers: Record<string, string[]>, refused?: string): Promise<string[]> => {
    const checks: string[] = [];
    const authorize = (check: AuthorizationAttributes): ReturnType<Authorizer['authorize']> => {
      t.match(check, { user: { name: 'joe' }, verb: 'impersonate', isResourceRequest: true });
      const text = `${check.group}:${check.resource}/${check.subresource} ${check.namespace}/${check.name}`;
      checks.push(text);
      return { decision: text === refused ? 'no-opinion' : 'allow', reason: '' };
    };
    const request = { headers, headersDistinct: headers } as unknown as IncomingMessage;
    await impersonatedUser(request, { name: 'joe', groups: [] }, { authorize });
    return checks;
  };
  const headers = {
    'impersonate-user': ['ann'],
    'impersonate-group': ['a', 'b'],
    'impersonate-extra-example.com%2fscopes': ['c', 'd'],
    'x-impersonate-extra-a': ['ignored'],
    'impersonate-uid': ['7'],
  };
  const checks = [
    ':users/ /ann',
    ':groups/ /a',
    ':groups/ /b',
    'authentication.k8s.io:userextras/example.com/scopes /c',
    'authentication.k8s.io:userextras/example.com/scopes /d',
    'authentication.k8s.io:uids/ /7',
  ];
  t.same(await impersonate(headers), checks);
  for (const refused of checks) await t.rejects(impersonate(headers, refused), { code: 403 }, refused);
  t.same(await impersonate({ 'impersonate-user': ['system:serviceaccount:ns:sa'] }), [':serviceaccounts/ ns/sa']);
});

await t.test('the method, path and query determine what a request is authorized for', async (t) => {
  const pods = '/api/v1/namespaces/ns/pods';
  const byName = 'fieldSelector=metadata.name=p';
  for (const [method, url, wanted] of [
    ['GET', '/apis/apps/v1', 'get /apis/apps/v1'],
    ['POST', '/logs/a/b/c%20d', 'post /logs/a/b/c d'],
    ['HEAD', `${pods}/p`, 'get :pods/ ns/p'],
    ['GET', '/api/v1/namespaces/n%73/pods/p/%65xec', 'get :pods/exec ns/p'],
    ['PUT', '/apis/apps/v1/namespaces/ns/deployments/d/scale', 'update apps:deployments/scale ns/d'],
    ['PUT', '/api/v1/namespaces/ns/finalize', 'update :namespaces/finalize ns/ns'],
    ['DELETE', '/api/v1/namespaces/ns', 'delete :namespaces/ ns/ns'],
    ['DELETE', `${pods}?${byName}`, 'deletecollection :pods/ ns/ with a selector'],
    ['POST', `${pods}?${byName}`, 'create :pods/ ns/'],
    ['GET', `${pods}?watch=1&${byName}`, 'watch :pods/ ns/p with a selector'],
    ['GET', `${pods}/q?${byName}`, 'get :pods/ ns/q'],
    ['GET', `${pods}?fieldSelector=metadata.name!=p`, 'list :pods/ ns/ with a selector'],
    ['GET', `${pods}?fieldSelector=spec.nodeName=p`, 'list :pods/ ns/ with a selector'],
    ['GET', `${pods}?fieldSelector=metadata.name=..`, 'list :pods/ ns/ with a selector'],
    ['GET', `/api/v1/watch/namespaces/ns/pods?${byName}`, 'watch :pods/ ns/'],
    ['DELETE', '/api/v1/watch/nodes', 'delete :watch/ /nodes'],
  ] as const) {
    const { path, query } = splitUrl(url);
    const info = requestInfoOf(method, path, query);
    const target = `${info.group}:${info.resource}/${info.subresource} ${info.namespace}/${info.name}`;
    const selector = info.fieldSelector === undefined ? '' : ' with a selector';
    t.equal(`${info.verb} ${info.isResourceRequest ? target : info.path}${selector}`, wanted, `${method} ${url}`);
  }
});

await t.test("a GET of a pod's stream also needs the create verb, and an authorizer's error is a 500", async (t) => {
  const pods = '/api/v1/namespaces/x/pods';
  for (const [path, status] of [
    [`${pods}/p/exec`, 403],
    [`${pods}/p/attach`, 403],
    [`${pods}/p/portforward`, 403],
    [`${pods}/p/log`, 200],
    ['/apis/example.com/v1/namespaces/x/pods/p/exec', 200],
    [`${secrets}/exec`, 200],
    [`${pods}/undecided`, 500],
  ] as const)
    t.equal((await client.request('GET', path, { token: 'joe' })).status, status, path);
});

await t.test('authentication failures and impersonation are audited under the real user', async (t) => {
  const closed = async (stage: string): Promise<AuditEvent | undefined> => {
    await settle();
    return events.find((each) => each.stage === stage);
  };
  t.match(await sendRaw([`GET ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer wrong']), /^HTTP\/1\.1 401/u);
  t.match(await closed('ResponseStarted'), {
    user: {},
    responseStatus: { code: 401, message: 'Unauthorized' },
  });
  t.equal(events.length, 1);
  const refused = [`POST ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer joe', 'impersonate-user: admin'];
  t.match(await sendRaw(refused), /^HTTP\/1\.1 403/u);
  t.same(events, [], 'the policy does not audit joe');
  const asJoe = await sendRaw(asAdmin(secrets, 'impersonate-user: joe'));
  t.match(asJoe, /^HTTP\/1\.1 200/u);
  t.match(await closed('ResponseComplete'), {
    user: { username: 'admin' },
    impersonatedUser: { username: 'joe' },
    annotations: { 'authorization.k8s.io/decision': 'allow' },
  });
  const late = await sendRaw(asAdmin(`${secrets}?timeout=soon`));
  t.match(late, /^HTTP\/1\.1 400/u);
  t.match(await closed('ResponseStarted'), { responseStatus: { code: 400, message: /invalid timeout/u } });
});

await t.test('a forbidden impersonation is audited', async (t) => {
  const strict = createHttpServer({
    tls: undefined,
    authenticator: createAuthenticator({ clock, tokens }),
    authorizer: { authorize: () => ({ decision: 'no-opinion', reason: '' }) },
    logger: silentLogger(),
    clock,
    metrics: new ServerMetrics(),
    auditor,
    limiter: { acquire: () => Promise.resolve(() => undefined), flowOf: () => ['', ''] },
    requestTimeoutMs: 60_000,
    isClosing: () => false,
    isDraining: () => false,
    whenReady: () => undefined,
    handlePath: () => Promise.resolve(false),
    handleApi: () => Promise.reject(new Error('not reached')),
  });
  events = [];
  const headers = { 'impersonate-user': 'root' };
  t.equal((await (await clientOf(strict)).request('GET', secrets, { headers })).status, 403);
  await settle();

  t.match(events, [
    { stage: 'RequestReceived', user: { username: 'admin' } },
    { stage: 'ResponseComplete', user: { username: 'admin' }, responseStatus: { code: 403 } },
  ]);
});

await t.test('proxied bodies have no size limit and are not audited', async (t) => {
  const body = JSON.stringify({ password: 'hunter2', filler: 'x'.repeat(5 * 1024 * 1024) });
  const proxied = '/api/v1/namespaces/x/services/web/proxy/login';
  t.match(await post(proxied, body), { status: 200, body: { bytes: body.length } });
  await settle();
  t.match(events.at(-1), { stage: 'ResponseComplete' });
  t.notMatch(JSON.stringify(events), /hunter2/u);
  t.match(events[0], { objectRef: { resource: 'services', name: 'web', subresource: 'proxy' } });
  t.equal((await post('/api/v1/namespaces/x/secrets', body)).status, 413);
});

await t.test('a WebSocket can carry its bearer token as a subprotocol', async (t) => {
  const exec = '/api/v1/namespaces/x/pods/p/exec?command=id';
  const offer = async (...protocols: string[]): Promise<string> => {
    handled = undefined;
    return await sendRaw([
      `GET ${exec} HTTP/1.1`,
      'host: x',
      'upgrade: websocket',
      `sec-websocket-protocol: ${protocols.join(', ')}`,
      'connection: upgrade',
    ]);
  };
  const token = (text: string): string =>
    `base64url.bearer.authorization.k8s.io.${Buffer.from(text).toString('base64url')}`;
  t.match(await offer(token('admin'), 'v5.channel.k8s.io'), /^HTTP\/1\.1 200/u);
  t.equal(handled?.user.name, 'admin');
  t.same(
    [handled?.raw.headers['sec-websocket-protocol'], handled?.raw.headersDistinct['sec-websocket-protocol']],
    ['v5.channel.k8s.io', ['v5.channel.k8s.io']],
    'the token is removed before the handler runs',
  );
  for (const protocols of [
    [token('admin')],
    [token('admin'), token('admin'), 'v5.channel.k8s.io'],
    [token('wrong'), 'v5.channel.k8s.io'],
    [token(''), 'v5.channel.k8s.io'],
    [`${token('')}_w`, 'v5.channel.k8s.io'],
    ['v5.channel.k8s.io'],
  ])
    t.match(await offer(...protocols), /^HTTP\/1\.1 401/u, protocols.join(', '));
  const headers = { 'sec-websocket-protocol': `${token('admin')}, v5.channel.k8s.io` };
  t.equal((await client.request('GET', secrets, { token: '', headers })).status, 401, 'without an upgrade');
});

await t.test('an incomplete body ends at the request timeout', async (t) => {
  const socket = client.connect().setEncoding('utf8');
  const head = [`POST ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer admin', 'content-length: 100'];
  socket.write(`${head.join('\r\n')}\r\n\r\n{`);
  await settle();

  const [answered, closed] = [once(socket, 'data'), once(socket, 'close')];
  await clock.advance(60_000);
  t.match(String(await answered), /^HTTP\/1\.1 504/u);
  await closed;
});
