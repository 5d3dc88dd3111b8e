/** What a request passes before it is handled: who sends it, for whom, whether they may, and what is logged of that. */
import { once } from 'node:events';
import { connect, type AddressInfo } from 'node:net';
import { silentLogger } from '@naru/component';
import { eventually, testEnvironment, VirtualClock } from '@naru/testkit';
import t from 'tap';
import { parseAuditPolicy } from '../src/audit/audit-policy.ts';
import { Auditor } from '../src/audit/auditor.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { createAuthenticator } from '../src/authentication/cluster-authenticator.ts';
import type { Authorizer } from '../src/authorization/authorizer.ts';
import type { ApiRequest } from '../src/server/api-request.ts';
import { createHttpServer } from '../src/server/http-server.ts';
import { ServerMetrics } from '../src/server/metrics.ts';

const clock = new VirtualClock();
const tokens = new Map<string, UserInfo>([
  ['admin', { name: 'admin', groups: ['system:masters'] }],
  ['joe', { name: 'joe', groups: [] }],
]);
/** Admins may do anything, others read. */
const authorizer: Authorizer = {
  authorize: ({ user, verb }) => ({
    decision: user.groups.includes('system:masters') || verb === 'get' ? 'allow' : 'no-opinion',
    reason: '',
  }),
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
  limiter: { acquire: () => Promise.resolve(() => undefined) },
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
await app.listen({ host: '127.0.0.1', port: 0 });
t.teardown(async () => await app.close());
const { port } = app.server.address() as AddressInfo;

interface Reply {
  readonly status: number;
  readonly value: { readonly user?: UserInfo; readonly bytes?: number; readonly message?: string };
}

async function send(path: string, headers: [string, string][] = [], init: RequestInit = {}): Promise<Reply> {
  events = [];
  const all: [string, string][] = [['authorization', 'Bearer admin'], ...headers];
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { ...init, headers: all });
  return { status: answer.status, value: (await answer.json()) as Reply['value'] };
}

/** Sends text as it is, so that headers may come twice, and resolves with the answer. */
async function sendRaw(lines: readonly string[], encoding: BufferEncoding = 'utf8'): Promise<string> {
  events = [];
  const socket = connect(port, '127.0.0.1').setEncoding('utf8');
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

void t.test('one is taken for whom one names, commas and accents included', async (t) => {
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
    [['impersonate-user: system:anonymous'], ['system:unauthenticated']],
    [['impersonate-user: x', 'impersonate-group: system:unauthenticated'], ['system:unauthenticated']],
  ] as const) {
    await sendRaw(asAdmin(secrets, ...headers));
    t.same(handled?.user.groups, groups, headers.join(', '));
  }
  t.match(await sendRaw(asAdmin(secrets, 'impersonate-group: devs')), /^HTTP\/1\.1 500/u);
});

void t.test('the audit log has failed logins and refused impersonations, by who sends them', async (t) => {
  const closed = async (stage: string): Promise<AuditEvent> =>
    await eventually(() => {
      const found = events.find((each) => each.stage === stage);
      if (found === undefined) throw new Error(`no event of ${stage}`);
      return found;
    });
  t.match(await sendRaw([`GET ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer wrong']), /^HTTP\/1\.1 401/u);
  t.match(await closed('ResponseStarted'), {
    user: {},
    responseStatus: { code: 401, message: 'Authentication failed, attempted: bearer' },
  });
  t.equal(events.length, 1);
  const refused = [`POST ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer joe', 'impersonate-user: admin'];
  t.match(await sendRaw(refused), /^HTTP\/1\.1 403/u);
  t.same(events, [], 'joe is of no interest');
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

void t.test('an impersonation that is refused is logged', async (t) => {
  const strict = createHttpServer({
    tls: undefined,
    authenticator: createAuthenticator({ clock, tokens }),
    authorizer: { authorize: () => ({ decision: 'no-opinion', reason: '' }) },
    logger: silentLogger(),
    clock,
    metrics: new ServerMetrics(),
    auditor,
    limiter: { acquire: () => Promise.resolve(() => undefined) },
    requestTimeoutMs: 60_000,
    isClosing: () => false,
    isDraining: () => false,
    whenReady: () => undefined,
    handlePath: () => Promise.resolve(false),
    handleApi: () => Promise.reject(new Error('not reached')),
  });
  t.teardown(async () => await strict.close());
  events = [];
  const headers = { authorization: 'Bearer admin', 'impersonate-user': 'root' };
  const base = await strict.listen({ host: '127.0.0.1', port: 0 });
  t.equal((await fetch(base + secrets, { headers })).status, 403);
  await eventually(() => {
    if (events.length < 2) throw new Error('not yet');
  });
  t.match(events, [
    { stage: 'RequestReceived', user: { username: 'admin' } },
    { stage: 'ResponseComplete', user: { username: 'admin' }, responseStatus: { code: 403 } },
  ]);
});

void t.test('what passes through to others is of any size, and not in the log', async (t) => {
  const body = JSON.stringify({ password: 'hunter2', filler: 'x'.repeat(5 * 1024 * 1024) });
  const proxied = '/api/v1/namespaces/x/services/web/proxy/login';
  t.match(await send(proxied, [], { method: 'POST', body }), { status: 200, value: { bytes: body.length } });
  await eventually(() => {
    if (events.every(({ stage }) => stage !== 'ResponseComplete')) throw new Error('not yet');
  });
  t.notMatch(JSON.stringify(events), /hunter2/u);
  t.match(events[0], { objectRef: { resource: 'services', name: 'web', subresource: 'proxy' } });
  t.equal((await send('/api/v1/namespaces/x/secrets', [], { method: 'POST', body })).status, 413);
  t.equal((await send('/api/v1/namespaces/x/secrets', [], { method: 'POST', body: '{"a":"hunter2"}' })).status, 200);
  t.match(JSON.stringify(events), /"requestObject":\{"a":"hunter2"\}/u);
});

void t.test('a browser’s WebSocket brings its token as a subprotocol', async (t) => {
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
  t.equal(handled?.raw.headers['sec-websocket-protocol'], 'v5.channel.k8s.io', 'nobody behind sees the token');
  for (const protocols of [
    [token('admin')],
    [token('admin'), token('admin'), 'v5.channel.k8s.io'],
    [token('wrong'), 'v5.channel.k8s.io'],
    [token(''), 'v5.channel.k8s.io'],
    ['v5.channel.k8s.io'],
  ])
    t.match(await offer(...protocols), /^HTTP\/1\.1 401/u, protocols.join(', '));
});

void t.test('a body that does not arrive ends with the request’s time', async (t) => {
  const socket = connect(port, '127.0.0.1').setEncoding('utf8');
  const head = [`POST ${secrets} HTTP/1.1`, 'host: x', 'authorization: Bearer admin', 'content-length: 100'];
  socket.write(`${head.join('\r\n')}\r\n\r\n{`);
  await eventually(() => {
    if (clock.pending === 0) throw new Error('not yet begun');
  });
  const [answered, closed] = [once(socket, 'data'), once(socket, 'close')];
  await clock.advance(60_000);
  t.match(String(await answered), /^HTTP\/1\.1 504/u);
  await closed;
});
