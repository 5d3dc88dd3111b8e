// Integers beyond 2^53 keep their digits on every path through the API server. The assertions read the response text.
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text as textOf } from 'node:stream/consumers';
import t, { containing } from '@naru/testkit/tap';
import { patchTypes } from '@naru/api';
import { settle, TestAuthority } from '@naru/testkit';
import { ApiFixture, startStore, type RequestOptions } from './api-fixture.ts';

const [MAX, MIN, ODD] = ['9223372036854775807', '-9223372036854775808', '9007199254740993'];
const protobuf = 'application/vnd.kubernetes.protobuf';
const pods = '/api/v1/namespaces/default/pods';
const countersIn = (version: string): string => `/apis/example.com/${version}/namespaces/default/counters`;
const counters = countersIn('v1');

await using store = await startStore();
await using api = await ApiFixture.start(store);

async function send(code: number, method: string, path: string, options: RequestOptions = {}): Promise<string> {
  const { status, text } = await api.request(method, path, options);
  if (status !== code) throw new Error(`${method} ${path}: ${status} ${text}`);
  return text;
}

const yaml = (raw: string): RequestOptions => ({ type: 'application/yaml', raw });
const pod = (name: string, seconds: string): string =>
  `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"${name}"},"spec":{"nodeName":"n","containers":[{"name":"c","image":"i"}],"terminationGracePeriodSeconds":${seconds}}}`;
const counter = (name: string, fields: string): RequestOptions => ({
  raw: `{"apiVersion":"example.com/v1","kind":"Counter","metadata":{"name":"${name}"},${fields}}`,
});

const version = (name: string): string => `
  - name: ${name}
    served: true
    storage: ${name === 'v1'}
    additionalPrinterColumns: [{name: Count, type: integer, jsonPath: .count}]
    selectableFields: [{jsonPath: .count}]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          count: {type: integer, format: int64}
          free: {x-kubernetes-preserve-unknown-fields: true}
          bounded: {type: integer, maximum: 9007199254740992}
          even: {type: integer, multipleOf: 2}
          odd: {type: integer, default: ${ODD}, x-kubernetes-validations: [{rule: self % 2 == 1}]}`;

await send(
  201,
  'POST',
  '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
  yaml(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: counters.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: counters, kind: Counter}
  versions:${version('v1')}${version('v2')}`),
);
await settle();

await t.test('a custom resource is read back exactly in every form', async (t) => {
  const fields = `"count":${MAX},"free":["한",${MIN},{"a":${ODD}}]`;
  t.match(await send(201, 'POST', counters, counter('read', fields)), containing(fields));
  for (const path of [`${counters}/read`, counters, `${countersIn('v2')}/read`, countersIn('v2')])
    t.match(await send(200, 'GET', path), containing(fields), path);
  const watch = await api.stream('GET', `${counters}?watch=1`);
  t.match(String(await once(watch, 'data')), containing(fields), 'watch');
  watch.destroy();
  t.match(await send(200, 'GET', `${counters}?fieldSelector=count%3D${MAX}`), containing(fields), 'field selector');
  t.match(await send(200, 'GET', `${counters}/read?pretty=true`), containing(`"count": ${MAX}`));
  t.match(await send(200, 'GET', `${counters}/read`), containing(`"odd":${ODD}`), 'default');
  for (const path of [`${counters}/read`, counters]) {
    const accepting = async (accept: string): Promise<string> => await send(200, 'GET', path, { headers: { accept } });
    t.match(await accepting('application/yaml'), containing(`count: ${MAX}\n`));
    t.match(await accepting('application/json;as=Table;v=v1;g=meta.k8s.io'), containing(`"cells":["read",${MAX}]`));
  }
});

await t.test('every write can change the last digit, and keeps the other fields', async (t) => {
  await send(201, 'POST', counters, counter('write', `"count":9223372036854775800,"free":${MIN}`));
  const path = `${counters}/write`;
  const patches = [
    [patchTypes.merge, (value: string) => `{"count":${value}}`],
    [patchTypes.json, (value: string) => `[{"op":"replace","path":"/count","value":${value}}]`],
    [
      patchTypes.apply,
      (value: string) =>
        `{"apiVersion":"example.com/v1","kind":"Counter","count":${value},"metadata":{"name":"write"}}`,
    ],
    [
      patchTypes.apply,
      (value: string) => `apiVersion: example.com/v1\nkind: Counter\ncount: ${value}\nmetadata: {name: write}`,
    ],
  ] as const;
  for (const [i, [type, patchOf]] of patches.entries()) {
    const value = `922337203685477580${i + 1}`;
    const query = type === patchTypes.apply ? '?fieldManager=a&force=true' : '';
    const text = await send(200, 'PATCH', path + query, { type, raw: patchOf(value) });
    for (const part of [`"count":${value}`, `"free":${MIN}`, `"generation":${i + 2}`])
      t.match(text, containing(part), type);
  }
  const stored = await send(200, 'GET', path);
  t.equal(await send(200, 'PUT', path, { raw: stored }), stored, 'writing it back changes nothing');
  await send(409, 'PATCH', `${path}?fieldManager=b`, { type: patchTypes.apply, raw: patches[2][1](MAX) });
});

await t.test('schemas and CEL rules see the exact value', async (t) => {
  const table = [
    ['"bounded":9007199254740992', 201],
    [`"bounded":${ODD}`, 422],
    ['"even":9007199254740994', 201],
    [`"even":${ODD}`, 422],
    [`"odd":${MAX}`, 201],
    ['"odd":9223372036854775806', 422],
    ['"count":9223372036854775808', 422],
  ] as const;
  for (const [field, code] of table)
    t.equal((await api.request('POST', `${counters}?dryRun=All`, counter('checked', field))).status, code, field);
});

await t.test('a built-in kind keeps it through protobuf, a strategic merge patch and deletion', async (t) => {
  const field = `"terminationGracePeriodSeconds":${MAX}`;
  t.match(await send(201, 'POST', pods, { raw: pod('a', MAX) }), containing(field));
  const { bytes: raw } = await api.request('GET', `${pods}/a`, { headers: { accept: protobuf } });
  t.ok(raw.includes(Buffer.from('ffffffffffffffff7f', 'hex')), 'the varint');
  t.match(await send(200, 'PUT', `${pods}/a`, { type: protobuf, raw }), containing(field));
  const toleration = `{"spec":{"tolerations":[{"operator":"Exists","effect":"NoExecute","tolerationSeconds":${MIN}}]}}`;
  await send(201, 'POST', '/api/v1/namespaces/default/podtemplates', {
    raw: `{"metadata":{"name":"a"},"template":{"spec":{"containers":[{"name":"c","image":"i"}],${field}}}}`,
  });
  const patched = await send(200, 'PATCH', '/api/v1/namespaces/default/podtemplates/a', {
    type: patchTypes.strategicMerge,
    raw: `{"template":${toleration}}`,
  });
  t.match(patched, containing(`"tolerationSeconds":${MIN}`));
  t.match(patched, containing(field));
  for (const query of ['', `?gracePeriodSeconds=${MAX}`])
    t.match(await send(200, 'DELETE', `${pods}/a${query}`), containing(`"deletionGracePeriodSeconds":${MAX}`));
  for (const outside of ['9223372036854775808', '-9223372036854775809'])
    t.match(await send(400, 'POST', pods, { raw: pod('b', outside) }), /of type int64/u);
});

await t.test('mutating webhooks and policies read and write it', async (t) => {
  const authority = await TestAuthority.create('hooks');
  let review = '';
  await using server = createServer(
    await authority.issue({ subject: [{ CN: ['hook'] }], hosts: ['127.0.0.1'] }),
    (request, response) => {
      void textOf(request).then((text) => {
        review = text;
        const { uid } = (JSON.parse(text) as { request: { uid: string } }).request;
        const patch = btoa(`[{"op":"add","path":"/free","value":${MIN}}]`);
        const result = { uid, allowed: true, patchType: 'JSONPatch', patch };
        response.writeHead(200, { 'content-type': 'application/json', connection: 'close' });
        return response.end(
          JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response: result }),
        );
      });
    },
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const group = '/apis/admissionregistration.k8s.io/v1';
  const metadata = { name: 'counters' };
  const rules = [{ apiGroups: ['example.com'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['counters'] }];
  const clientConfig = {
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    caBundle: btoa(authority.cert),
  };
  const webhook = { name: 'a.example.com', rules, clientConfig, sideEffects: 'None', admissionReviewVersions: ['v1'] };
  await send(201, 'POST', `${group}/mutatingwebhookconfigurations`, { body: { metadata, webhooks: [webhook] } });
  const expression = '[JSONPatch{op: "replace", path: "/count", value: object.count + 1}]';
  const mutations = [{ patchType: 'JSONPatch', jsonPatch: { expression } }];
  await send(201, 'POST', `${group}/mutatingadmissionpolicies`, {
    body: { metadata, spec: { matchConstraints: { resourceRules: rules }, reinvocationPolicy: 'Never', mutations } },
  });
  await send(201, 'POST', `${group}/mutatingadmissionpolicybindings`, {
    body: { metadata, spec: { policyName: 'counters' } },
  });
  await settle();
  const text = await send(201, 'POST', `${counters}?dryRun=All`, counter('m', '"count":9223372036854775806'));
  t.match(text, containing(`"count":${MAX}`));
  t.match(text, containing(`"free":${MIN}`));
  t.match(review, containing(`"count":${MAX}`));
});
