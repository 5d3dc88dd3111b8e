/** The audit log: policy levels, events and file rotation. */
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import { AuditLog } from '../src/audit/audit-log.ts';
import { parseAuditPolicy } from '../src/audit/audit-policy.ts';
import { requestInfoOf } from '../src/request/request-info.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

const policyText = `
kind: Policy
apiVersion: audit.k8s.io/v1
omitStages: [RequestReceived]
rules:
- {level: None, users: [joe], verbs: [list]}
- {level: None, nonResourceURLs: ['/healthz*', /version]}
- {level: Metadata, resources: [{group: '', resources: [secrets, 'pods/*']}]}
- {level: RequestResponse, namespaces: [default], verbs: [create, update], omitManagedFields: true}
- {level: Request, resources: [{group: apps}], omitStages: [ResponseStarted]}
`;
const dir = await mkdtemp(join(tmpdir(), 'naru-audit-'));
t.teardown(async () => await rm(dir, { recursive: true, force: true }));

await t.test('the first matching rule sets the audit level', (t) => {
  const policy = parseAuditPolicy(policyText);
  const levelOf = (method: string, path: string, name = 'alice'): string =>
    policy.decide(requestInfoOf(method, path, new URLSearchParams()), { name, groups: [] }).level;
  t.equal(levelOf('GET', '/api/v1/pods', 'joe'), 'None');
  t.equal(levelOf('GET', '/healthz/ping'), 'None');
  t.equal(levelOf('GET', '/metrics'), 'None', 'no rule matches');
  t.equal(levelOf('POST', '/api/v1/namespaces/default/secrets'), 'Metadata');
  t.equal(levelOf('GET', '/api/v1/namespaces/x/pods/p/log'), 'Metadata');
  t.equal(levelOf('POST', '/api/v1/namespaces/default/pods'), 'Metadata', 'pods/* includes pods');
  t.equal(levelOf('POST', '/api/v1/namespaces/default/services'), 'RequestResponse');
  t.equal(levelOf('POST', '/api/v1/namespaces/x/services'), 'None');
  t.equal(levelOf('GET', '/apis/apps/v1/deployments'), 'Request');
  for (const wrong of ['kind: Other', 'kind: Policy\napiVersion: audit.k8s.io/v1\nrules: [{level: Loud}]'])
    t.throws(() => parseAuditPolicy(wrong), { message: /^--audit-policy-file: / });
  t.end();
});

await t.test('the audit log is rotated, and only its own backups are counted and removed', async (t) => {
  const clock = new VirtualClock();
  const path = join(dir, 'rotated.log');
  const options = { path, maxAgeDays: 0, maxBackups: 2, maxSizeMegabytes: 1, clock, logger: silentLogger() };
  const filler = 'x'.repeat(700_000);
  for (const name of ['rotated-2020-01-01T00-00.log', 'rotated-other.log']) await writeFile(join(dir, name), '');
  for (let i = 0; i < 5; i++) {
    const log = new AuditLog(options);
    log.write({ i, filler });
    await log[Symbol.asyncDispose]();
    await clock.advance(1000);
  }
  const files = (await readdir(dir)).filter((name) => name.startsWith('rotated'));
  t.same(files.toSorted(), [
    'rotated-2020-01-01T00-00.log',
    'rotated-2026-01-01T00-00-03.000.log',
    'rotated-2026-01-01T00-00-04.000.log',
    'rotated-other.log',
    'rotated.log',
  ]);
  t.match(await readFile(path, 'utf8'), /^\{"i":4,/u);
});

await t.test("requests are logged at the policy's level, without Secret data", async (t) => {
  const path = join(dir, 'audit.log');
  await using store = await startVirtualStore();
  const log = { path, maxAgeDays: 0, maxBackups: 0, maxSizeMegabytes: 0 };
  await using api = await ApiFixture.start(store, { audit: { policy: parseAuditPolicy(policyText), log } });
  const object = (kind: string) => ({ apiVersion: 'v1', kind, metadata: { name: 'x' } });
  const namespace = '/api/v1/namespaces/default';
  await api.request('POST', `${namespace}/secrets`, {
    body: { ...object('Secret'), stringData: { password: 'hunter2' } },
  });
  const made = await api.request('POST', `${namespace}/configmaps`, {
    body: { ...object('ConfigMap'), data: { a: 'b' } },
    headers: { 'audit-id': 'my-id' },
  });
  t.equal(made.headers.get('audit-id'), 'my-id');
  await api.request('GET', '/apis/apps/v1/namespaces/default/deployments', { token: 'joe' });
  await api.request('GET', '/apis/apps/v1/namespaces/default/deployments/none');
  await settle();
  const lines = (await readFile(path, 'utf8')).trim().split('\n');
  const events = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  t.match(events[0], {
    kind: 'Event',
    apiVersion: 'audit.k8s.io/v1',
    level: 'Metadata',
    stage: 'ResponseComplete',
    verb: 'create',
    user: { username: 'admin' },
    objectRef: { resource: 'secrets', namespace: 'default', apiVersion: 'v1' },
    responseStatus: { code: 201 },
    requestObject: undefined,
    annotations: { 'authorization.k8s.io/decision': 'allow' },
  });
  t.match(events[1], {
    auditID: 'my-id',
    level: 'RequestResponse',
    requestObject: { data: { a: 'b' } },
    responseObject: { kind: 'ConfigMap', metadata: { name: 'x', managedFields: undefined } },
  });
  t.match(events[2], {
    level: 'Request',
    verb: 'get',
    objectRef: { name: 'none', apiGroup: 'apps' },
    responseStatus: { code: 404 },
  });
  t.equal(events.length, 3, 'the request at level None is not logged');
  t.notMatch(await readFile(path, 'utf8'), /hunter2|aHVudGVyMg/u);
});

await t.test('a write is logged with its outcome, although the client disconnects first', slow, async (t) => {
  const path = join(dir, 'disconnected.log');
  await using store = await startVirtualStore();
  const log = { path, maxAgeDays: 0, maxBackups: 0, maxSizeMegabytes: 0 };
  await using api = await ApiFixture.start(store, { audit: { policy: parseAuditPolicy(policyText), log } });
  const secrets = '/api/v1/namespaces/default/secrets';
  await api.request('POST', secrets, { body: { metadata: { name: 'x' } } });
  const outcomes: unknown[] = [];
  // The client disconnects after each number of event loop turns, so at each stage of the request.
  for (let turns = 1; turns < 12; turns++) {
    const request = api.open('DELETE', `${secrets}/x`, { headers: { 'audit-id': `turn-${turns}` } });
    request.on('error', () => {}).end();
    for (let i = 0; i < turns; i++) await nextTurn();
    request.destroy();
    await settle();
    if ((await api.request('POST', secrets, { body: { metadata: { name: 'x' } } })).status !== 201) continue;
    const line = (await readFile(path, 'utf8')).split('\n').find((each) => each.includes(`"turn-${turns}"`));
    outcomes.push((JSON.parse(line ?? '{}') as { responseStatus?: { status?: string } }).responseStatus?.status);
  }
  t.same(new Set(outcomes), new Set(['Success']));
});

await t.test('a watch is logged when its response starts, and again when it ends', async (t) => {
  const path = join(dir, 'watch.log');
  await using store = await startVirtualStore();
  const log = { path, maxAgeDays: 0, maxBackups: 0, maxSizeMegabytes: 0 };
  await using api = await ApiFixture.start(store, { audit: { policy: parseAuditPolicy(policyText), log } });
  const logged = async (): Promise<unknown[]> => {
    await settle();
    const lines = (await readFile(path, 'utf8')).split('\n').filter(Boolean);
    return lines.map((line) => JSON.parse(line) as unknown);
  };
  const started = { stage: 'ResponseStarted', verb: 'watch', responseStatus: { code: 200 } };
  const response = await api.stream('GET', '/api/v1/secrets?watch=true');
  t.match(await logged(), [started]);
  response.destroy();
  t.match(await logged(), [started, { stage: 'ResponseComplete', verb: 'watch' }]);
});
