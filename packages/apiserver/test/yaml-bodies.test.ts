// YAML in requests and responses never occupies the event loop for long.
import { EventEmitter } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { patchTypes } from '@naru/api';
import { decodeYaml } from '@naru/component/configuration';
import { settle, VirtualClock } from '@naru/testkit';
import { parseAuditPolicy } from '../src/audit/audit-policy.ts';
import { INLINE_YAML_BYTES_MAX, readRequestBody } from '../src/server/negotiation/request-body.ts';
import { WORKER_IDLE_MS, YamlWorkerPool } from '../src/server/negotiation/yaml-worker-pool.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

const padding = `# ${'x'.repeat(INLINE_YAML_BYTES_MAX)}\n`;
const signal = new AbortController().signal;

await t.test('only large bodies that are not JSON go to a worker', async (t) => {
  const json = JSON.stringify({ a: padding });
  const table = [
    ['application/yaml', 'a: 1', false],
    ['application/yaml; charset=utf-8', `${padding}a: 1`, true],
    ['application/yaml', json, false],
    [patchTypes.apply, json, false],
    [patchTypes.apply, `{a: 1} ${padding}`, true],
    ['text/plain', `${padding}a: 1`, false],
  ] as const;
  for (const [type, text, expected] of table) {
    const pool = { convert: async () => await Promise.resolve({ error: 'from the worker' }) };
    const { yaml } = await readRequestBody(Buffer.from(text), type, {
      pool,
      response: new EventEmitter() as ServerResponse,
    });
    t.equal(yaml !== undefined && 'error' in yaml, expected, `${type}: ${text.slice(0, 8)}`);
  }
});

await t.test('the pool bounds its workers and its queue, and stops idle workers', slow, async (t) => {
  const clock = new VirtualClock();
  await using pool = new YamlWorkerPool(clock, { workersMax: 1, queuedMax: 2 });
  const [running, waiting] = [new AbortController(), new AbortController()];
  const convert = async (text: string, options = { signal }): Promise<unknown> =>
    await pool.convert(Buffer.from(text), options).catch((error: unknown) => error);
  const results = Promise.all([convert('a: 1', running), convert('a: 2', waiting), convert('a: 3'), convert('a: 4')]);
  waiting.abort();
  const last = convert('a: *b');
  running.abort();
  t.match(await results, [
    { message: /canceled/u },
    { message: /canceled/u },
    { json: '{"a":3}' },
    { code: 429, status: { details: { retryAfterSeconds: 1 } } },
  ]);
  t.match(await last, { error: /unknown anchor/u }, 'an aborted body frees its place in the queue');
  t.equal(pool.size, 1);
  await clock.advance(WORKER_IDLE_MS);
  t.equal(pool.size, 0);
});

await t.test("a body that exceeds a worker's heap fails alone", slow, async (t) => {
  await using pool = new YamlWorkerPool(new VirtualClock(), { workersMax: 1, heapMegabytesMax: 16 });
  const huge = pool.convert(Buffer.from(`[${'a,'.repeat(300_000)}]`), { signal });
  const next = pool.convert(Buffer.from('a: 1'), { signal });
  await t.rejects(huge, { code: 413 });
  t.strictSame(await next, { json: '{"a":1}', duplicates: [] });
});

await t.test('YAML bodies and lists work through the API', async (t) => {
  await using store = await startVirtualStore();
  const log = { path: join(t.testdir(), 'audit.log'), maxAgeDays: 0, maxBackups: 0, maxSizeMegabytes: 0 };
  const policy = parseAuditPolicy(
    '{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Request, users: [admin], verbs: [create]}]}',
  );
  await using api = await ApiFixture.start(store, { audit: { policy, log } });
  const path = '/api/v1/namespaces/default/configmaps';
  const type = 'application/yaml';
  const large = (name: string, data: string): string =>
    `${padding}apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\ndata: ${data}\n`;

  t.match(await api.request('POST', path, { type, raw: large('a', '{k: "no"}') }), { body: { data: { k: 'no' } } });
  t.match(await api.request('PUT', `${path}/a`, { type, raw: large('a', '{k: v}') }), { body: { data: { k: 'v' } } });
  const raw = large('b', `{k: ${'v'.repeat(200_000)}, l: "1\\n\\n"}`);
  t.match(await api.request('PATCH', `${path}/b?fieldManager=m`, { type: patchTypes.apply, raw }), { status: 201 });
  const strict = `${path}?fieldValidation=Strict`;
  t.match(await api.request('POST', strict, { type, raw: large('c', '{k: v, k: w}') }), {
    status: 400,
    body: { message: /line 5: key "k" already set in map/u },
  });
  t.match(await api.request('POST', strict, { type, raw: '{"metadata":{"name":"c",\n"name":"d"}}' }), {
    status: 400,
    body: { message: /line 2: key "name" already set in map/u },
  });
  t.match(await api.request('POST', path, { type, raw: large('c', '*x') }), {
    status: 400,
    body: { message: /error converting YAML to JSON: yaml: line 5: unknown anchor/u },
  });
  t.match(await api.request('POST', path, { type, body: { metadata: { name: 'c' } } }), { status: 201 });
  await settle();
  const lines = (await readFile(log.path, 'utf8')).split('\n');
  const event: unknown = JSON.parse(lines.find((line) => line.includes('requestObject')) ?? '');
  t.match(event, { requestObject: { data: { k: 'no' } } }, 'the audit log has the object of a YAML body');

  for (const query of ['', '?limit=2', '?labelSelector=none'])
    for (const as of ['', ';as=Table;g=meta.k8s.io;v=v1', ';as=PartialObjectMetadataList;g=meta.k8s.io;v=v1']) {
      const list = async (encoding: string): Promise<string> =>
        (await api.request('GET', path + query, { headers: { accept: `application/${encoding}${as}` } })).text;
      // Ages and the store's revision move on between the two requests.
      const stable = (value: unknown): string =>
        JSON.stringify(value).replaceAll(/"\d+s"|"resourceVersion":"\d+"|"continue":"[^"]+"/gu, '');
      const yaml = await list('yaml');
      t.match(yaml, /^kind: \w*(?:List|Table)\n/u);
      t.equal(
        stable(decodeYaml(yaml).value),
        stable(JSON.parse(await list('json'))),
        `YAML is the JSON list: ${query}${as}`,
      );
    }
});
