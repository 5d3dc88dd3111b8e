/** Whole audit events, for generated policies. One file holds them all: each has its own user. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { request as httpsRequest } from 'node:https';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { eventually, SeededRandom } from '@naru/testkit';
import type { CorpusRequest } from '../differential/request.ts';
import type { Context, Results, Scenario } from './scenario.ts';

const levels = ['None', 'Metadata', 'Request', 'RequestResponse'];
const GENERATED_POLICIES = 10;

function generatedRules(random: SeededRandom): object[] {
  const pick = <T>(choices: readonly T[]): T => choices[random.integer(0, choices.length - 1)] as T;
  const core = (...resources: string[]): object => ({ resources: [{ group: '', resources }] });
  const targets = [
    core('secrets/*'),
    core('secrets', 'configmaps'),
    core('pods/*'),
    core('*/status', 'serviceaccounts/token'),
    core('*'),
    { resources: [{ group: 'apps' }] },
    { resources: [{ group: 'apps', resources: ['*/scale'] }] },
    { resources: [{ resources: ['configmaps'], resourceNames: ['kept'] }] },
    { namespaces: ['aud'] },
    { namespaces: [''] },
    { nonResourceURLs: ['/livez*'] },
    { userGroups: ['system:masters'] },
  ];
  const verbs = [{}, {}, { verbs: ['create', 'delete'] }, { verbs: ['get', 'list', 'watch'] }];
  const omissions = [{}, {}, { omitManagedFields: true }, { omitStages: ['ResponseStarted'] }];
  return Array.from({ length: 5 }, () => ({
    level: pick(levels),
    ...pick(targets),
    ...pick(verbs),
    ...pick(omissions),
  }));
}

const random = new SeededRandom(1);
/** The rules of each user. */
const policies: Readonly<Record<string, readonly object[]>> = {
  ...Object.fromEntries(levels.slice(1).map((level) => [level, [{ level }]])),
  anyGroup: [{ level: 'Metadata', resources: [{ group: '*', resources: ['configmaps', '*/status'] }] }],
  omitting: [{ level: 'RequestResponse', omitManagedFields: true }],
  unprivileged: [{ level: 'Metadata', resources: [{ resources: ['secrets/*'] }] }, { level: 'RequestResponse' }],
  ...Object.fromEntries(
    Array.from({ length: GENERATED_POLICIES }, (_, i) => [`generated-${i}`, generatedRules(random)]),
  ),
};

const AUD = '/api/v1/namespaces/aud';
const DEPLOYMENTS = '/apis/apps/v1/namespaces/aud/deployments';
const DRY = '?dryRun=All';
const named = (name: string, fields: object = {}): object => ({ metadata: { name }, ...fields });
const podSpec = { containers: [{ name: 'c', image: 'i' }] };
const map = { apiVersion: 'v1', kind: 'ConfigMap', ...named('new', { data: { a: 'b' } }) };
const deployment = {
  spec: { selector: { matchLabels: { a: 'b' } }, template: { metadata: { labels: { a: 'b' } }, spec: podSpec } },
};

type Request = readonly [method: CorpusRequest['method'], path: string, more?: Partial<CorpusRequest>];

const requests: Readonly<Record<string, Request>> = {
  'create a Secret': ['POST', `${AUD}/secrets${DRY}`, { body: named('new', { data: { password: 'aHVudGVyMg==' } }) }],
  'create in protobuf': ['POST', `${AUD}/configmaps${DRY}`, { body: map, encoding: 'protobuf' }],
  'create in YAML': [
    'POST',
    `${AUD}/configmaps${DRY}`,
    { body: 'metadata: {name: new}', type: 'application/yaml', headers: { accept: 'application/yaml' } },
  ],
  'create with defaults': ['POST', `${DEPLOYMENTS}${DRY}`, { body: named('new', deployment) }],
  'create a pod': [
    'POST',
    `${AUD}/pods${DRY}`,
    { body: named('new', { spec: { ...podSpec, automountServiceAccountToken: false } }) },
  ],
  'create a cluster-scoped object': ['POST', `/api/v1/namespaces${DRY}`, { body: named('new') }],
  'create a duplicate': ['POST', `${AUD}/configmaps`, { body: named('kept') }],
  'create an invalid object': ['POST', `${AUD}/configmaps`, { body: named('a', { data: { '..': '' } }) }],
  'create with an undecodable body': ['POST', `${AUD}/configmaps`, { body: named('a', { data: 1 }) }],
  'request a token': ['POST', `${AUD}/serviceaccounts/default/token`, { body: { spec: {} } }],
  'review access': [
    'POST',
    '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews',
    { body: { spec: { nonResourceAttributes: { verb: 'get', path: '/x' } } } },
  ],
  update: [
    'PUT',
    `${AUD}/configmaps/kept${DRY}`,
    { body: (memory: Context['server']['memory']) => ({ ...memory.object('kept'), data: { a: 'c' } }) },
  ],
  scale: ['PUT', `${DEPLOYMENTS}/kept/scale${DRY}`, { body: { metadata: { name: 'kept' }, spec: { replicas: 2 } } }],
  patch: [
    'PATCH',
    `${AUD}/configmaps/kept${DRY}`,
    { body: { data: { a: 'd' } }, type: 'application/merge-patch+json' },
  ],
  'patch a status': [
    'PATCH',
    `${DEPLOYMENTS}/kept/status${DRY}`,
    { body: [{ op: 'add', path: '/status/replicas', value: 1 }], type: 'application/json-patch+json' },
  ],
  apply: ['PATCH', `${AUD}/configmaps/new${DRY}&fieldManager=m`, { body: map, type: 'application/apply-patch+yaml' }],
  delete: ['DELETE', `${AUD}/configmaps/kept${DRY}`],
  'delete with options': [
    'DELETE',
    `${DEPLOYMENTS}/kept`,
    { body: { dryRun: ['All'], propagationPolicy: 'Background' } },
  ],
  get: [
    'GET',
    `${AUD}/configmaps/kept`,
    { headers: { 'x-forwarded-for': '192.0.2.7, 127.0.0.1, x', 'x-real-ip': '192.0.2.8' } },
  ],
  'get a missing object': ['GET', `${AUD}/secrets/missing`, { headers: { 'user-agent': 'a'.repeat(1100) } }],
  list: ['GET', `${AUD}/configmaps`],
  'list in protobuf': ['GET', `${AUD}/configmaps`, { encoding: 'protobuf' }],
  impersonate: ['GET', `${AUD}/configmaps/kept`, { headers: { 'impersonate-user': 'bob' } }],
  'get a path': ['GET', '/livez/ping'],
};

async function setUp({ ask, mock }: Context): Promise<void> {
  const status = {
    addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
    daemonEndpoints: { kubeletEndpoint: { Port: Number(new URL(mock.url).port) } },
  };
  const creations: readonly (readonly [string, object])[] = [
    ['/api/v1/namespaces', named('aud')],
    [`${AUD}/serviceaccounts`, named('default')],
    [DEPLOYMENTS, named('kept', deployment)],
    ['/api/v1/nodes', named('n', { status })],
    [`${AUD}/pods`, named('p', { spec: { ...podSpec, nodeName: 'n' } })],
    [`${AUD}/configmaps`, named('kept')],
  ];
  for (const [path, body] of creations)
    assert.equal((await ask('POST', path, { body, keep: 'kept' })).status, 201, path);
}

interface AuditEvent {
  readonly auditID: string;
  readonly stage: string;
}

const volatile = /^(?:uid|resourceVersion|token|time|\w+Timestamp|.*issued-credential-id)$/u;

async function readEvents({ dir }: Context): Promise<AuditEvent[]> {
  const lines = (await readFile(join(dir, 'missing', 'audit.log'), 'utf8')).split('\n').slice(0, -1);
  const mask = (key: string, value: unknown): unknown => {
    // Upstream adds latencies to the events of slow requests, and writes the unset fields of a TokenRequest as null.
    if (key.includes('latency') || value === null) return undefined;
    return volatile.test(key) ? 'masked' : value;
  };
  return lines.map((line) => JSON.parse(line, mask) as AuditEvent);
}

/** Waits for an event, which must be logged while the session is still open. */
async function exec(context: Context): Promise<void> {
  context.mock.server.once('upgrade', (_request, socket: Duplex) => {
    socket
      .on('error', () => {})
      .on('end', () => socket.end())
      .resume();
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n');
  });
  const headers = { authorization: 'Bearer Metadata', 'audit-id': 'exec', connection: 'Upgrade', upgrade: 'SPDY/3.1' };
  const request = httpsRequest(`${context.server.url}${AUD}/pods/p/exec?command=sh&stdout=true`, {
    method: 'POST',
    headers,
    rejectUnauthorized: false,
  });
  const [, socket] = (await once(request.end(), 'upgrade')) as [unknown, Duplex];
  const logged = async (stage: string): Promise<unknown> =>
    await eventually(async () =>
      (await readEvents(context)).some((each) => each.auditID === 'exec' && each.stage === stage),
    );
  await logged('ResponseStarted').finally(() => socket.destroy());
  await logged('ResponseComplete');
}

async function auditEvents(context: Context): Promise<Results> {
  await setUp(context);
  const send = async (token: string, name: string, [method, path, more]: Request): Promise<string> => {
    const id = `${token}: ${name}`;
    await context.ask(method, path, { ...more, token, headers: { ...more?.headers, 'audit-id': id } });
    return id;
  };
  const users = Object.keys(policies);
  const watches = users.map(
    async (user) => await send(user, 'watch', ['GET', `${AUD}/secrets?watch=1&timeoutSeconds=1`]),
  );
  const ids = [await send('invalid', 'authenticate', ['GET', `${AUD}/pods`])];
  for (const user of users)
    for (const [name, request] of Object.entries(requests)) ids.push(await send(user, name, request));
  ids.push(...(await Promise.all(watches)), 'exec');
  await exec(context);
  const events = Map.groupBy(await readEvents(context), ({ auditID }) => auditID);
  return Object.fromEntries(
    ids.map((id) => [id, events.get(id)?.map((each) => ({ ...each, auditID: undefined })) ?? []]),
  );
}

function audit(name: string, rules: readonly object[], path = '{{dir}}/missing/audit.log'): Scenario {
  return {
    name: `audit: ${name}`,
    flags: [
      '--audit-policy-file={{dir}}/policy.json',
      `--audit-log-path=${path}`,
      '--token-auth-file={{dir}}/tokens.csv',
    ],
    files: {
      'policy.json': { kind: 'Policy', apiVersion: 'audit.k8s.io/v1', rules },
      'tokens.csv': [
        'secret,admin,,system:masters',
        ...Object.keys(policies).map(
          (user) => `${user},${user},,${user === 'unprivileged' ? 'others' : 'system:masters'}`,
        ),
      ].join('\n'),
    },
  };
}

const rules = Object.entries(policies).flatMap(([user, own]) =>
  own.map((rule: { readonly omitStages?: readonly string[] }) => ({
    ...rule,
    users: [user],
    ...(user === 'Metadata' ? {} : { omitStages: ['RequestReceived', ...(rule.omitStages ?? [])] }),
  })),
);
const hiding = (rule: object): object[] => [{ level: 'None', ...rule }, { level: 'Metadata' }];

export const auditScenarios: readonly Scenario[] = [
  {
    ...audit('events', [...rules, { level: 'Metadata', verbs: ['list'], resources: [{ resources: ['pods'] }] }]),
    run: auditEvents,
  },
  audit('an unwritable path', hiding({}), '{{dir}}/policy.json/audit.log'),
  audit('a wildcard in a group', hiding({ resources: [{ group: '*.k8s.io' }] })),
  audit('a group with a version', hiding({ resources: [{ group: 'apps/v1' }] })),
  audit('names without a resource', hiding({ resources: [{ resourceNames: ['a'] }] })),
  audit('a relative URL', hiding({ nonResourceURLs: ['healthz'] })),
  audit('a wildcard inside a URL', hiding({ nonResourceURLs: ['/a/*/b'] })),
];
