import assert from 'node:assert/strict';
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { configMaps } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { eventually } from '@naru/testkit';
import t, { containing, type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { ClusterError, startCluster, type ClusterObject, type Identity } from '@naru/naru';

await using cluster = await startCluster({ nodes: 2 });

const configMap = (name: string, data: object = {}): object => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});
const configMapText = (name: string): string => `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n`;
const pod = (name: string, spec: object = {}): object => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: { containers: [{ name: 'main', image: 'nginx' }], ...spec },
});
const ferry = (group: string, name: string, spec: object = {}): object => ({
  apiVersion: `${group}/v1`,
  kind: 'Ferry',
  metadata: { name },
  spec,
});

function ferries(group: string, { scope = 'Namespaced', plural = 'ferries', field = 'seats' } = {}): object {
  const spec = { type: 'object', properties: { [field]: { type: 'integer' } } };
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec } } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope,
      names: { kind: 'Ferry', plural, shortNames: ['fy'] },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  };
}

const namesOf = (objects: readonly ClusterObject[]): string[] => objects.map(({ metadata }) => metadata.name);

async function errorOf(call: Promise<unknown>): Promise<ClusterError> {
  const error = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (error instanceof ClusterError) return error;
  throw new Error('expected a ClusterError', { cause: error });
}

async function clientOf(t: Test, identity: Identity): Promise<RestClient> {
  const path = join(t.testdir(), 'kubeconfig');
  await writeFile(path, await cluster.kubeconfigFor(identity));
  const client = new RestClient(await loadKubeconfig(path));
  t.teardown(async () => await client[Symbol.asyncDispose]());
  return client;
}

await t.test('the cluster starts with Ready nodes and a private kubeconfig file', async (t) => {
  const nodes = await cluster.list('nodes');
  t.strictSame(namesOf(nodes), ['node-1', 'node-2']);
  for (const { status } of nodes) t.match(JSON.stringify(status.conditions), /"KubeletReady"/u);
  t.equal(await readFile(cluster.kubeconfigPath, 'utf8'), cluster.kubeconfig);
  t.equal((await stat(cluster.kubeconfigPath)).mode & 0o777, 0o600);
  t.equal((await loadKubeconfig(cluster.kubeconfigPath)).server, cluster.server);
});

await t.test('apply reads files, directories, globs, URLs, text, objects and Lists', async (t) => {
  const dir = t.testdir({
    'a.yaml': `# comment\n---\n${configMapText('a1')}--- # next\n${configMapText('a2')}---\n`,
    'b.json': JSON.stringify(configMap('b')),
    'c.yml': `\ufeff${configMapText('c1')}---\n${configMapText('c2')}`.replaceAll('\n', '\r\n'),
    'notes.txt': 'not a manifest',
    'sub [1]': { 'd.yaml': configMapText('d') },
  });
  const cases: readonly (readonly [string | object, string])[] = [
    [dir, 'a1 a2 b c1 c2'],
    [join(dir, 'sub [1]', 'd.yaml'), 'd'],
    [join(dir, '**', '*.yaml'), 'a1 a2 d'],
    [join(dir, '{b.json,a.yaml}'), 'a1 a2 b'],
    [pathToFileURL(join(dir, 'sub [1]')), 'd'],
    [pathToFileURL(join(dir, 'b.json')).href, 'b'],
    [await readFile(join(dir, 'a.yaml')), 'a1 a2'],
    [Buffer.from(`\ufeff${configMapText('wide')}`, 'utf16le'), 'wide'],
    [`\n${configMapText('e')}---\n${configMapText('f')}`.replaceAll('\n', '\n    '), 'e f'],
    ['{ apiVersion: v1, kind: ConfigMap, metadata: { name: g } }', 'g'],
    [JSON.stringify(configMap('h')), 'h'],
    [{ apiVersion: 'v1', kind: 'List', items: [configMap('i'), configMap('j')] }, 'i j'],
    [{ apiVersion: 'v1', kind: 'ConfigMapList', items: [{ metadata: { name: 'k' } }] }, 'k'],
    [[configMap('l'), [configMapText('m')], join(dir, 'b.json')], 'l m b'],
    [[], ''],
  ];
  for (const [manifests, names] of cases) t.equal(namesOf(await cluster.apply(manifests)).join(' '), names);
  const [block] = await cluster.apply(`${configMapText('block')}data:\n  text: |\n    a\n    ---\n    b\n`);
  t.strictSame(block?.['data'], { text: 'a\n---\nb\n' });
});

await t.test('apply names the file and the object in its errors', async (t) => {
  const dir = t.testdir({
    'syntax.yaml': `${configMapText('unapplied')}---\nkind: A\n b: c\n`,
    'unknown-field.yaml': `${configMapText('x')}dta: {}\n`,
    'no-kind.yaml': 'apiVersion: v1\nmetadata: { name: x }\n',
    'blank.yaml': '# nothing\n',
  });
  await mkdir(join(dir, 'empty'));
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [join(dir, 'syntax.yaml'), /syntax\.yaml: yaml: line [67]: /u],
    [join(dir, 'unknown-field.yaml'), /^failed to apply ConfigMap\/x from .*unknown-field\.yaml: .*dta/u],
    [join(dir, 'no-kind.yaml'), /no-kind\.yaml: kind must be a non-empty string/u],
    [join(dir, 'blank.yaml'), /^no objects passed to apply$/u],
    [join(dir, 'missing.yaml'), /missing\.yaml does not exist$/u],
    [join(dir, '*.json'), /^no file matches .*\*\.json$/u],
    [join(dir, 'empty'), /empty has no \.yaml, \.yml or \.json file$/u],
    ['https://example.com/a.yaml', /only file URLs/u],
    [ferry('missing.example', 'x'), /no matches for kind "Ferry" in version "missing\.example\/v1"/u],
    [{ ...configMap(''), metadata: { generateName: 'x-' }, dta: {} }, /ConfigMap\/x-: .*unknown field "dta"/u],
    [undefined, /^a manifest must be a path/u],
  ];
  for (const [manifests, message] of cases)
    t.match((await errorOf(cluster.apply(manifests as never))).message, message);
  await t.rejects(cluster.get('cm/unapplied'), { code: 404, reason: 'NotFound' });
  await t.rejects(cluster.apply(`${configMapText('x')}  namespace: kube-system`, { namespace: 'default' }), {
    message: /namespace "kube-system" does not match/u,
  });
});

await t.test('apply is repeatable, generates names, and accepts an object that was read', async (t) => {
  const [first] = await cluster.apply(configMap('twice', { a: '1' }));
  t.strictSame(await cluster.apply(configMap('twice', { a: '1' })), [first]);
  const [changed] = await cluster.apply({ ...first, data: { b: '2' } });
  t.strictSame(changed?.['data'], { b: '2' });
  const generated = { ...configMap(''), metadata: { generateName: 'some-', labels: { made: 'here' } } };
  const created = await cluster.apply([generated, generated]);
  t.strictSame(namesOf(await cluster.list('cm', { labelSelector: 'made=here' })), namesOf(created).toSorted());
  t.strictSame(await cluster.get(created[0] ?? ''), created[0]);
});

await t.test('apply ends the last line as kubectl does, and refuses a long truncated string', slow, async (t) => {
  const text = 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: unended }\ndata:\n  k: |\n    x';
  for (const source of [text, Buffer.from(text)]) t.equal((await cluster.apply(source))[0]?.['data'].k, 'x\n');
  await t.rejects(cluster.apply(`{"data": {"k": "${String.raw`\"ab`.repeat(250_000)}`), { name: 'ClusterError' });
});

await t.test('blank fields of a reference count as absent', slow, async (t) => {
  const stored = await cluster.get('cm/twice');
  for (const blank of [null, '']) {
    const reference = {
      apiVersion: blank,
      kind: 'ConfigMap',
      metadata: { name: 'twice', namespace: blank, uid: blank },
    };
    t.strictSame(await cluster.get(reference as never), stored);
    await t.rejects(cluster.waitForDeletion(reference as never, { timeout: 200 }), { message: /^timed out/u });
  }
});

await t.test('apply creates Namespaces and CRDs before the objects that need them', async (t) => {
  const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'port' } };
  const manifests = [pod('p'), ferry('a.example', 'one'), ferries('a.example'), namespace];
  const applied = await cluster.apply(manifests, { namespace: 'port' });
  t.strictSame(
    applied.map(({ kind, metadata }) => `${kind} ${metadata.namespace}`),
    ['Pod port', 'Ferry port', 'CustomResourceDefinition undefined', 'Namespace undefined'],
  );
  t.strictSame(await cluster.list('Ferry'), []);
  t.strictSame(namesOf(await cluster.list('Ferry', { allNamespaces: true })), ['one']);
  await t.rejects(cluster.apply(ferry('a.example', 'two', { sets: 1 })), { message: /Ferry\/two: .*sets/u });
  for (const field of ['decks', 'cabins', 'masts']) {
    const [, updated] = await cluster.apply([
      ferries('a.example', { field }),
      ferry('a.example', field, { [field]: 1 }),
    ]);
    t.strictSame(updated?.spec, { [field]: 1 }, 'an updated schema is in effect');
  }
  await t.rejects(cluster.apply(ferries('a.example', { plural: 'boats' })), { message: /names are not accepted/u });
  await cluster.delete('crd/boats.a.example');
});

await t.test('kinds resolve as in kubectl, and follow the CRDs', async (t) => {
  for (const kind of ['Ferry', 'ferry', 'ferries', 'fy', 'ferries.a.example', 'Ferry.v1.a.example'])
    t.equal((await cluster.get(`${kind}/one`, { namespace: 'port' })).kind, 'Ferry', kind);
  await cluster.apply([ferries('b.example', { scope: 'Cluster' }), ferry('b.example', 'two')]);
  await t.rejects(cluster.list('Ferry'), {
    message: /ambiguous; use one of ferries\.a\.example, ferries\.b\.example$/u,
  });
  await cluster.delete('crd/ferries.a.example');
  await cluster.waitForDeletion('crd/ferries.a.example');
  t.match(await cluster.waitFor('Ferry.b.example/two'), { apiVersion: 'b.example/v1' });
  await t.rejects(cluster.get('Barge/x'), { message: 'the server doesn\'t have a resource type "Barge"' });
  await t.rejects(cluster.get('one'), { message: /^the reference must be KIND\/NAME/u });
});

await t.test("an API error has its Status and the caller's stack", async (t) => {
  const error = await errorOf(cluster.apply(configMap('Upper')));
  t.match(error, { code: 422, reason: 'Invalid', status: { details: { causes: [{ field: 'metadata.name' }] } } });
  t.match(error.stack, containing(import.meta.url));
  await t.rejects(cluster.delete('cm/missing'), { code: 404, reason: 'NotFound' });
});

await t.test('waitFor waits for a missing object, and outlasts a predicate that throws', async (t) => {
  const seen = Promise.withResolvers<void>();
  const waiting = cluster.waitFor('cm/late', async (object) => {
    seen.resolve();
    return await Promise.resolve(object['data'].state.startsWith('ready'));
  });
  await cluster.apply(configMap('late'));
  await seen.promise;
  await cluster.apply(configMap('late', { state: 'waiting' }));
  await cluster.apply(configMap('late', { state: 'ready' }));
  t.strictSame((await waiting)['data'], { state: 'ready' });
});

await t.test('a timeout describes the object and its events', slow, async (t) => {
  await cluster.apply(pod('homeless', { nodeSelector: { rack: 'none' } }));
  await eventually(
    async () => (await cluster.list('ev', { fieldSelector: 'involvedObject.name=homeless' })).length > 0,
  );
  const [pending, missing, stuck, undeleted] = await Promise.all([
    errorOf(cluster.waitFor('po/homeless', ({ status }) => status.containerStatuses[0].ready, { timeout: '2s' })),
    errorOf(cluster.waitFor('no/missing', () => true, { timeout: 1 })),
    errorOf(cluster.waitFor('po/homeless', async () => await new Promise(() => undefined), { timeout: 2000 })),
    errorOf(cluster.waitForDeletion('po/homeless', { timeout: 2000 })),
  ]);
  t.match(pending.message, /^timed out after 2000 ms waiting for Pod\/homeless in the namespace default\n/u);
  t.match(pending.message, /\nThe predicate threw: Cannot read properties of undefined/u);
  t.match(pending.message, /\n {2}phase: Pending\n[^]*\nEvents:\n {2}\S+ Warning FailedScheduling: 0\/2 nodes/u);
  t.notMatch(pending.message, /managedFields/u);
  t.equal(missing.message, 'timed out after 1 ms waiting for Node/missing\nThe object does not exist.');
  t.match(stuck.message, /phase: Pending/u);
  t.match(undeleted.message, /waiting for the deletion of Pod\/homeless/u);
});

await t.test('waitFor takes assertions, and keeps waiting for a field that is still undefined', async (t) => {
  await cluster.apply(configMap('asserted', { state: 'waiting' }));
  const seen = Promise.withResolvers<void>();
  const waits = [
    cluster.waitFor('cm/asserted', ({ data }) => {
      seen.resolve();
      assert.equal(data.state, 'ready');
    }),
    cluster.waitFor('cm/asserted', ({ data }) => assert.equal(data.state, 'ready')),
    cluster.waitFor('cm/asserted', ({ data }) => data.extra),
    cluster.waitFor('cm/asserted', ({ data }) => {
      assert.ok(data.state);
      return data.extra;
    }),
  ];
  await seen.promise;
  await t.rejects(
    cluster.waitFor('cm/asserted', ({ data }) => data.extra, { timeout: 200 }),
    { message: /\nThe predicate returned undefined\./u },
  );
  const data = { state: 'ready', extra: 'yes' };
  await cluster.apply(configMap('asserted', data));
  for (const each of await Promise.all(waits)) t.strictSame(each['data'], data);
  await t.resolves(
    cluster.waitFor('cm/asserted', async ({ metadata }) => {
      assert.equal(await Promise.resolve(metadata.name), 'asserted');
    }),
    'an assertion that passes at once',
  );
});

await t.test('patch changes an object, and patchStatus its status', async (t) => {
  await cluster.apply(configMap('patched', { a: '1', b: '2' }));
  t.strictSame((await cluster.patch('cm/patched', { data: { a: null, c: '3' } }))['data'], { b: '2', c: '3' });
  t.strictSame((await cluster.patch('cm/patched', [{ op: 'remove', path: '/data/b' }]))['data'], { c: '3' });
  const spec = { type: 'LoadBalancer', ports: [{ name: 'a', port: 80 }] };
  await cluster.apply({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'patched' }, spec });
  const ports = [{ name: 'b', port: 81 }];
  t.equal((await cluster.patch('svc/patched', { spec: { ports } }, { type: 'strategic' })).spec.ports.length, 2);
  const conditions = [
    { type: 'Checked', status: 'True', reason: 'Test', message: '', lastTransitionTime: '2026-01-01T00:00:00Z' },
  ];
  await cluster.patchStatus('svc/patched', { conditions });
  t.strictSame((await cluster.get('svc/patched')).status.conditions, conditions);
  await t.rejects(cluster.patchStatus('cm/patched', {}), { message: 'the kind ConfigMap has no subresource "status"' });
  await t.rejects(cluster.patchStatus('svc/absent', {}), { message: /"absent" not found/u });
  await t.rejects(cluster.patch('cm/patched', 'a' as never), { message: /^the patch must be an object/u });
  await cluster.delete('svc/patched');
});

await t.test('delete collects dependents, and waitForDeletion notices a replacement', async (t) => {
  const [job] = await cluster.apply(`
    apiVersion: batch/v1
    kind: Job
    metadata: { name: once }
    spec:
      template:
        spec: { restartPolicy: Never, nodeSelector: { rack: none }, containers: [{ name: main, image: nginx }] }`);
  await cluster.waitFor(job ?? '', ({ status }) => status.active === 1);
  const [owned = ''] = await cluster.list('pods', { labelSelector: 'job-name=once' });
  await cluster.delete('job/once');
  await cluster.waitForDeletion(owned);
  t.strictSame(await cluster.list('pods', { labelSelector: 'job-name=once' }), []);

  const account = await cluster.get('sa/default', { namespace: 'port' });
  await cluster.delete(account);
  await cluster.waitFor(account, ({ metadata }) => metadata.uid !== account.metadata.uid);
  await t.resolves(cluster.waitForDeletion(account));
});

await t.test('kubeconfigFor gives an identity that RBAC applies to', async (t) => {
  await cluster.apply(`
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata: { name: readers }
    roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin }
    subjects: [{ kind: Group, name: crew }, { kind: ServiceAccount, name: operator, namespace: port }]`);
  await cluster.settle();
  const identities = [{ user: 'ada', groups: ['other', 'crew'] }, { serviceAccount: 'port/operator' }];
  for (const identity of identities)
    await t.test(Object.keys(identity).join(' and '), async (t) => {
      const client = await clientOf(t, identity);
      t.match(await client.get(configMaps, 'late', { namespace: 'default' }), { kind: 'ConfigMap' });
      await t.rejects(client.list(configMaps, { namespace: 'port' }), { code: 403 });
    });
  await t.rejects(cluster.kubeconfigFor({ serviceAccount: 'operator' }), { message: /must be NAMESPACE\/NAME/u });
  await t.rejects(cluster.kubeconfigFor({ user: 'a', serviceAccount: 'b/c' }), { message: /must be either/u });
});

await t.test("the API server calls a webhook in the caller's thread", async (t) => {
  const { cert, key, caBundle } = await cluster.webhookCertificate();
  const server = createServer({ cert, key }, (request, response) => {
    void json(request).then((review) => {
      const { apiVersion, kind, request: asked } = review as ClusterObject;
      const answer = { uid: asked.uid, allowed: false, status: { code: 403, message: 'no room' } };
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ apiVersion, kind, response: answer }));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close().closeAllConnections());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await cluster.apply(`
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingWebhookConfiguration
    metadata: { name: ferries }
    webhooks:
      - name: ferries.b.example
        clientConfig: { url: '${url}', caBundle: ${caBundle} }
        rules: [{ apiGroups: [b.example], apiVersions: [v1], resources: [ferries], operations: [CREATE] }]
        admissionReviewVersions: [v1]
        sideEffects: None`);
  await cluster.settle();
  await t.rejects(cluster.apply(ferry('b.example', 'three')), { code: 403, message: /denied the request: no room/u });
});

await t.test('a failed node runs no pods until it recovers', async (t) => {
  await cluster.failNode('node-2');
  await cluster.apply([pod('on-2', { nodeName: 'node-2' }), pod('on-1', { nodeName: 'node-1' })]);
  await cluster.waitFor('Pod/on-1', ({ status }) => status.phase === 'Running');
  t.equal((await cluster.get('Pod/on-2')).status.phase, 'Pending');
  await cluster.recoverNode('node-2');
  await cluster.waitFor('Pod/on-2', ({ status }) => status.phase === 'Running');
  await t.rejects(cluster.failNode('node-3'), { message: 'the cluster has no node "node-3"' });
});

await t.test('unknown and invalid options are errors', slow, async (t) => {
  const cases: readonly (readonly [() => Promise<unknown>, RegExp])[] = [
    [async () => await startCluster({ node: 2 } as never), /^unknown option "node"; the options are nodes, /u],
    [
      async () => await startCluster({ nodes: -1 }),
      /^the option "nodes" must be an integer from 0 to 5000, but is -1$/u,
    ],
    [async () => await startCluster({ nodeGroups: [{}] as never }), /^the count of a node group must be an integer /u],
    [
      async () => await startCluster({ nodeGroups: [{ count: 1, labels: { 'a b': '' } }] }),
      /^nodeGroups\[0\]: label "a b": /u,
    ],
    [async () => await startCluster({ log: true } as never), /^the option "log" must be one of fatal, /u],
    [async () => await startCluster(2 as never), /^the options must be an object/u],
    [async () => await startCluster({ controllers: ['ferry'] }), /"ferry" is not in the list of known controllers/u],
    [async () => await cluster.get('po/a', { ns: 'a' } as never), /^unknown option "ns"/u],
    [async () => await cluster.waitFor('po/a', { timeout: 1 } as never), /^the predicate must be a function/u],
    [async () => await cluster.waitForDeletion('po/a', { timeout: 'soon' }), /^the option "timeout" must be/u],
    [
      async () => await cluster.explore({ operator() {}, scenario() {}, invarient() {} } as never),
      /^unknown option "invarient"; the options are operator, scenario, invariant, /u,
    ],
    [
      async () => await cluster.runOperator({ operator() {}, scenario() {} } as never),
      /^unknown option "scenario"; the options are operator, identity, timeout$/u,
    ],
    [async () => await cluster.kill('kv-leader'), /^kill\(\) requires startCluster\(\{ processes: true \}\)$/u],
  ];
  for (const [call, message] of cases) t.match((await errorOf(call())).message, message);
});

await t.test('stop rejects pending and later calls, and removes the kubeconfig file', async (t) => {
  const { kubeconfigPath } = cluster;
  const pending = errorOf(cluster.waitFor('Pod/never'));
  await Promise.all([cluster.stop(), cluster.stop()]);
  t.equal((await pending).message, 'the cluster has been stopped');
  t.equal((await errorOf(cluster.list('Pod'))).message, 'the cluster has been stopped');
  await t.rejects(stat(kubeconfigPath), { code: 'ENOENT' });
  await t.rejects(fetch(cluster.server), { cause: { code: 'ECONNREFUSED' } });
});

await t.test('a signal aborts the start, and stops a running cluster', slow, async (t) => {
  const reason = new Error('enough');
  await t.rejects(startCluster({ signal: AbortSignal.abort(reason) }), reason);
  const early = new AbortController();
  const starting = startCluster({ signal: early.signal });
  early.abort(reason);
  await t.rejects(starting, reason);
  const late = new AbortController();
  await using other = await startCluster({ nodes: 0, controllers: [], signal: late.signal });
  t.strictSame([await other.list('Node'), await other.list('sa')], [[], []]);
  late.abort();
  await t.rejects(other.list('Node'), { message: 'the cluster has been stopped' });
});
