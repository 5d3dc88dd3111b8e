import type { ClientRequest, IncomingMessage } from 'node:http';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { priorityLevelConfigurationStrategy } from '../../src/registry/strategies/flowcontrol/priority-and-fairness.ts';
import { ApiFixture, startVirtualStore, type Answer } from '../api-fixture.ts';
import { objectOf, spec } from '../strategies/strategy-fixture.ts';

const api = '/apis/flowcontrol.apiserver.k8s.io/v1';
/** Longer than the delay with which the server batches changes to its configuration. */
const RECONCILE_DELAY_MS = 1000;
const tokens = [
  'admin,admin,admin,"system:masters"',
  'joe,joe,joe,"slow"',
  'jim,jim,jim,"slow"',
  'ann,ann,ann,""',
].join('\n');

/** A level of five seats for the group `slow`, and one flow for each user. */
async function limitSlow(fixture: ApiFixture, limitResponse: object): Promise<void> {
  const level = {
    metadata: { name: 'slow' },
    // Of 245 + 5 shares and a server of 250 seats, five; nothing is lent or borrowed.
    spec: { type: 'Limited', limited: { nominalConcurrencyShares: 5, borrowingLimitPercent: 0, limitResponse } },
  };
  t.equal((await fixture.request('POST', `${api}/prioritylevelconfigurations`, { body: level })).status, 201);
  const everything = { verbs: ['*'], apiGroups: ['*'], resources: ['*'], namespaces: ['*'], clusterScope: true };
  const schema = {
    metadata: { name: 'slow' },
    spec: {
      matchingPrecedence: 50,
      priorityLevelConfiguration: { name: 'slow' },
      distinguisherMethod: { type: 'ByUser' },
      rules: [{ subjects: [{ kind: 'Group', group: { name: 'slow' } }], resourceRules: [everything] }],
    },
  };
  t.equal((await fixture.request('POST', `${api}/flowschemas`, { body: schema })).status, 201);
}

/** A request that stays in its seat, as its body does not come; `finish` sends it. */
function hold(fixture: ApiFixture, token: string): { readonly request: ClientRequest; finish(): Promise<number> } {
  const body = '{"metadata":{"generateName":"x"}}';
  const request = fixture.open('POST', '/api/v1/namespaces/default/configmaps', {
    token,
    headers: { 'content-type': 'application/json', 'content-length': String(body.length) },
  });
  const status = new Promise<number>((resolve, reject) => {
    request.once('response', (answer) => {
      answer.resume();
      resolve(answer.statusCode ?? 0);
    });
    request.once('error', reject);
  });
  status.catch(() => undefined);
  request.flushHeaders();
  return {
    request,
    async finish() {
      request.end(body);
      return await status;
    },
  };
}

async function metric(fixture: ApiFixture, line: RegExp): Promise<number> {
  await settle();
  const { text } = await fixture.request('GET', '/metrics');
  const found = text.split('\n').find((each) => line.test(each));
  return found === undefined ? 0 : Number(found.split(' ').at(-1));
}

const executing = /^apiserver_flowcontrol_current_executing_requests\{.*flow_schema="slow"/u;
const waiting = /^apiserver_flowcontrol_current_inqueue_requests\{.*flow_schema="slow"/u;

await t.test('API Priority and Fairness classifies and limits requests', async (t) => {
  await using store = await startVirtualStore();
  await using fixture = await ApiFixture.start(store, {
    tokens,
    authorizationModes: ['AlwaysAllow'],
    maxRequestsInflight: 150,
    maxMutatingRequestsInflight: 100,
  });

  await t.test('the default FlowSchemas and priority levels are created and reconciled', async (t) => {
    const schemas = await fixture.request('GET', `${api}/flowschemas`);
    const names = schemas.body.items?.map(({ metadata }) => metadata.name);
    t.same(names?.toSorted(), [
      'catch-all',
      'endpoint-controller',
      'exempt',
      'global-default',
      'kube-controller-manager',
      'kube-scheduler',
      'kube-system-service-accounts',
      'probes',
      'service-accounts',
      'system-leader-election',
      'system-node-high',
      'system-nodes',
      'workload-leader-election',
    ]);
    for (const { metadata, status } of schemas.body.items ?? []) {
      t.match(metadata, { generation: 1, annotations: { 'apf.kubernetes.io/autoupdate-spec': 'true' } });
      t.match(status, { conditions: [{ type: 'Dangling', status: 'False', reason: 'Found' }] });
    }
    const levels = await fixture.request('GET', `${api}/prioritylevelconfigurations`);
    t.equal(levels.body.items?.length, 8);
    const headers = { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' };
    const { rows } = (await fixture.request('GET', `${api}/prioritylevelconfigurations`, { headers })).body;
    t.match((rows as unknown[]).slice(0, 3), [
      { cells: ['catch-all', 'Limited', 5, '<none>', '<none>', '<none>', '0s'] },
      { cells: ['exempt', 'Exempt', '<none>', '<none>', '<none>', '<none>', '0s'] },
      { cells: ['global-default', 'Limited', 20, 128, 6, 50, '0s'] },
    ]);
    t.equal((await fixture.request('DELETE', `${api}/flowschemas/catch-all`)).status, 200);
    const merge = 'application/merge-patch+json';
    const patch = async (path: string, body: unknown): Promise<Answer> =>
      await fixture.request('PATCH', `${api}/${path}`, { body, type: merge });
    t.equal((await patch('flowschemas/probes', { spec: { matchingPrecedence: 3 } })).status, 200);
    const kept = { metadata: { annotations: { 'apf.kubernetes.io/autoupdate-spec': 'false' } } };
    const system = 'prioritylevelconfigurations/system';
    t.equal((await patch(system, { ...kept, spec: { limited: { nominalConcurrencyShares: 31 } } })).status, 200);
    t.match((await patch('flowschemas/exempt', { spec: { matchingPrecedence: 2 } })).body, {
      code: 422,
      message: /spec of 'exempt' must equal the fixed value/u,
    });
    await store.clock.advance(RECONCILE_DELAY_MS);
    t.match((await fixture.request('GET', `${api}/flowschemas/probes`)).body.spec, { matchingPrecedence: 2 });
    t.equal((await fixture.request('GET', `${api}/flowschemas/catch-all`)).status, 200);
    t.match((await fixture.request('GET', `${api}/${system}`)).body, {
      metadata: { annotations: { 'apf.kubernetes.io/autoupdate-spec': 'false' } },
      spec: { limited: { nominalConcurrencyShares: 31 } },
    });
    const restored = { spec: { limited: { nominalConcurrencyShares: 30 } } };
    t.equal((await patch(system, restored)).status, 200);
  });

  await t.test('response headers name the FlowSchema and priority level', async (t) => {
    const uidOf = async (path: string): Promise<unknown> =>
      (await fixture.request('GET', `${api}/${path}`)).body.metadata['uid'];
    const byAnn = await fixture.request('GET', '/api/v1/pods', { token: 'ann' });
    t.equal(byAnn.headers.get('x-kubernetes-pf-flowschema-uid'), await uidOf('flowschemas/global-default'));
    t.equal(
      byAnn.headers.get('x-kubernetes-pf-prioritylevel-uid'),
      await uidOf('prioritylevelconfigurations/global-default'),
    );
    const byAdmin = await fixture.request('GET', '/api/v1/pods');
    t.equal(byAdmin.headers.get('x-kubernetes-pf-flowschema-uid'), await uidOf('flowschemas/exempt'));
  });

  await t.test('a level without free seats queues requests, and rejects them when its queue is full', async (t) => {
    await limitSlow(fixture, { type: 'Queue', queuing: { queues: 1, handSize: 1, queueLengthLimit: 1 } });
    t.equal(await metric(fixture, /^apiserver_flowcontrol_nominal_limit_seats\{.*"slow"/u), 5);
    const held = Array.from({ length: 5 }, () => hold(fixture, 'joe'));
    t.equal(await metric(fixture, executing), 5);
    const waits = fixture.request('GET', '/api/v1/namespaces/default/configmaps/none', { token: 'jim' });
    t.equal(await metric(fixture, waiting), 1);
    const refused = await fixture.request('GET', '/api/v1/namespaces/default', { token: 'jim' });
    const dump = async (table: string): Promise<string> =>
      (await fixture.request('GET', `/debug/api_priority_and_fairness/dump_${table}`)).text.replaceAll(/, +/gu, ',');
    t.match(
      await dump('priority_levels'),
      /^PriorityLevelName,ActiveQueues,.*\n[^]*^slow,1,false,false,1,5,5,1,0,0$/mu,
    );
    t.match(await dump('queues'), /^slow,0,1,5,5,[\d.]+ss,1,1,0\.00300000ss$/mu);
    t.match(
      await dump('requests?includeRequestDetails=1'),
      /^slow,slow,0,0,jim,[^,]+Z,1,0,0s,0001-01-01T00:00:00Z,jim,get,[^,]+,default,none,v1,configmaps,$/mu,
    );
    t.equal(refused.status, 429);
    t.equal(refused.headers.get('retry-after'), '1');
    t.equal(refused.text, 'Too many requests, please try again later.\n');
    t.ok(refused.headers.get('x-kubernetes-pf-prioritylevel-uid'));
    t.equal(
      (await fixture.request('GET', '/api/v1/namespaces/default', { token: 'ann' })).status,
      200,
      'other priority levels are not affected',
    );
    t.equal((await fixture.request('GET', '/api/v1/namespaces/default')).status, 200);
    const [first, ...others] = held;
    t.equal(await first?.finish(), 201);
    t.equal((await waits).status, 404, 'the queued request was served');
    // Disconnected clients release their seats.
    for (const { request } of others) request.destroy();
    t.equal(await metric(fixture, executing), 0);
    t.notMatch(await dump('requests'), /^slow/mu);
    t.equal(await metric(fixture, /rejected_requests_total\{.*"slow".*queue-full/u), 1);
    t.ok((await metric(fixture, /request_wait_duration_seconds_count\{.*"slow".*execute="true"/u)) >= 6);
  });

  await t.test('a canceled request leaves the queue', async (t) => {
    const held = Array.from({ length: 5 }, () => hold(fixture, 'joe'));
    t.equal(await metric(fixture, executing), 5);
    const gone = hold(fixture, 'jim');
    t.equal(await metric(fixture, waiting), 1);
    gone.request.on('error', () => undefined);
    gone.request.destroy();
    t.equal(await metric(fixture, waiting), 0);
    t.equal(await metric(fixture, /rejected_requests_total\{.*"slow".*cancelled/u), 1);
    t.same(await Promise.all(held.map(async (each) => await each.finish())), [201, 201, 201, 201, 201]);
  });

  await t.test('a watch releases its seat once it has started', async (t) => {
    const watches: IncomingMessage[] = [];
    for (let i = 0; i < 12; i++) {
      const watch = await fixture.stream('GET', '/api/v1/configmaps?watch=1', { token: 'joe' });
      t.equal(watch.statusCode, 200);
      watches.push(watch);
    }
    t.equal((await fixture.request('GET', '/api/v1/namespaces/default', { token: 'joe' })).status, 200);
    for (const watch of watches) watch.destroy();
  });

  await t.test(
    'a watch whose client does not read its initial events holds seats until the request timeout',
    async (t) => {
      const secrets = '/api/v1/namespaces/default/secrets';
      for (const name of 'abc')
        await fixture.request('POST', secrets, { body: { metadata: { name }, data: { a: 'A'.repeat(400_000) } } });
      const watch = await fixture.stream('GET', `${secrets}?watch=1`, { token: 'joe' });
      t.equal(await metric(fixture, executing), 1);
      await store.clock.advance(60_000);
      t.equal(await metric(fixture, executing), 0);
      watch.destroy();
    },
  );

  await t.test('a Reject level does not queue, and deleting it leaves its FlowSchemas dangling', async (t) => {
    const path = `${api}/prioritylevelconfigurations/slow`;
    const body = [{ op: 'replace', path: '/spec/limited/limitResponse', value: { type: 'Reject' } }];
    const patched = await fixture.request('PATCH', path, { body, type: 'application/json-patch+json' });
    t.equal(patched.status, 200);
    const held = Array.from({ length: 5 }, () => hold(fixture, 'joe'));
    t.equal(await metric(fixture, executing), 5);
    t.equal((await fixture.request('GET', '/api/v1/namespaces/default', { token: 'jim' })).status, 429);
    t.equal((await fixture.request('DELETE', path)).status, 200);
    t.equal((await fixture.request('GET', '/api/v1/namespaces/default', { token: 'jim' })).status, 200);
    t.same(await Promise.all(held.map(async (each) => await each.finish())), [201, 201, 201, 201, 201]);
    await store.clock.advance(RECONCILE_DELAY_MS);
    t.match((await fixture.request('GET', `${api}/flowschemas/slow`)).body.status, {
      conditions: [{ type: 'Dangling', status: 'True' }],
    });
  });

  await t.test('specs are validated and defaulted as upstream', async (t) => {
    const create = async (resource: string, name: string, spec: object): Promise<Answer> =>
      await fixture.request('POST', `${api}/${resource}?dryRun=All`, { body: { metadata: { name }, spec } });
    const limited = (queuing: object): object => ({
      type: 'Limited',
      limited: { limitResponse: { type: 'Queue', queuing } },
    });
    t.match((await create('prioritylevelconfigurations', 'a', limited({}))).body.spec, {
      limited: {
        nominalConcurrencyShares: 30,
        lendablePercent: 0,
        limitResponse: { queuing: { queues: 64, handSize: 8, queueLengthLimit: 50 } },
      },
    });
    const causes = async (resource: string, spec: object): Promise<unknown> =>
      (await create(resource, 'a', spec)).body.details?.['causes'];
    t.match(await causes('prioritylevelconfigurations', limited({ queues: 4 })), [
      { field: 'spec.limited.limitResponse.queuing.handSize' },
    ]);
    t.match(await causes('prioritylevelconfigurations', limited({ queues: 10_000, handSize: 6 })), [
      { message: /required entropy bits of deckSize 10000 and handSize 6 should not be greater than 60/u },
    ]);
    t.match(await causes('prioritylevelconfigurations', { type: 'Exempt' }), [{ field: 'spec.type' }]);
    t.match(
      await causes('flowschemas', { matchingPrecedence: 1, rules: [{}], priorityLevelConfiguration: { name: '' } }),
      [
        { field: 'spec.matchingPrecedence' },
        { field: 'spec.priorityLevelConfiguration.name' },
        { field: 'spec.rules[0].subjects' },
        { field: 'spec.rules[0]' },
      ],
    );
  });
});

await t.test('without priority and fairness, reads and writes have separate in-flight limits', async (t) => {
  await using store = await startVirtualStore();
  await using fixture = await ApiFixture.start(store, {
    tokens,
    authorizationModes: ['AlwaysAllow'],
    priorityAndFairness: false,
    maxRequestsInflight: 10,
    maxMutatingRequestsInflight: 1,
  });
  const held = hold(fixture, 'joe');
  const inflight = /^apiserver_current_inflight_requests\{request_kind="mutating"\}/u;
  t.equal(await metric(fixture, inflight), 1);
  const refused = await fixture.request('DELETE', '/api/v1/namespaces/default/configmaps/x', { token: 'jim' });
  t.equal(refused.status, 429);
  t.equal(refused.headers.get('x-kubernetes-pf-flowschema-uid'), null);
  t.equal((await fixture.request('GET', '/api/v1/namespaces/default', { token: 'jim' })).status, 200);
  t.equal(await held.finish(), 201);
});

await t.test('a priority level gets the default shares and queues of its type', async (t) => {
  const defaulted = (fields: object): unknown => {
    const object = objectOf('PriorityLevelConfiguration', { spec: fields });
    priorityLevelConfigurationStrategy.applyDefaults?.(object);
    return spec(object);
  };
  t.same(defaulted({ type: 'Exempt', exempt: {} }), {
    type: 'Exempt',
    exempt: { nominalConcurrencyShares: 0, lendablePercent: 0 },
  });
  t.same(defaulted({ type: 'Limited', limited: { limitResponse: { type: 'Queue', queuing: {} } } }), {
    type: 'Limited',
    limited: {
      nominalConcurrencyShares: 30,
      lendablePercent: 0,
      limitResponse: { type: 'Queue', queuing: { queues: 64, handSize: 8, queueLengthLimit: 50 } },
    },
  });
});
