// What Kubernetes 1.36 and 1.37 have added, on a whole control plane.
import { findCondition, type KubeObject } from '@naru/api';
import { RestClient } from '@naru/client';
import { emptyRequestOf, pemBlocks } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { generateKeyPairSync } from 'node:crypto';
import { parse } from 'yaml';
import { start } from '../src/index.ts';

const cleanup = new AsyncDisposableStack();
t.teardown(async () => await cleanup.disposeAsync());
const cluster = cleanup.use(await start({ nodes: 2, time: 'frozen' }, testEnvironment()));
const connect = async (user: string, groups: string[] = []): Promise<RestClient> =>
  cleanup.use(new RestClient({ server: cluster.server, tls: await cluster.issueCertificate({ user, groups }) }));
const admin = await connect('admin', ['system:masters']);

interface Found extends KubeObject {
  readonly items: readonly Found[];
  readonly spec: Record<string, unknown>;
  readonly status: Record<string, unknown> & { readonly conditions?: { type: string; status: string }[] };
}

const core = '/api/v1/namespaces/default';
const devices = '/apis/resource.k8s.io/v1';
const container = 'containers: [{name: c, image: i}]';

/** Sends a request with a body in YAML, and lets the controllers react. */
async function send(method: 'POST' | 'PATCH' | 'DELETE', path: string, yaml?: string, client = admin): Promise<Found> {
  const contentType = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
  const options = { body: yaml && (parse(yaml) as unknown), contentType };
  const response = await client.raw(method, path, options);
  await cluster.settle();
  return response as Found;
}
const get = async (path: string, client = admin): Promise<Found> => (await client.raw('GET', path)) as Found;
const conditionOf = async (path: string, type: string) => findCondition((await get(path)).status.conditions, type);
const createPod = async (name: string, spec = container) =>
  await send('POST', `${core}/pods`, `{metadata: {name: ${name}}, spec: {${spec}}}`);

async function bindRole(user: string, role: string): Promise<void> {
  const binding = `{metadata: {name: ${user}}, roleRef: {kind: ClusterRole, name: ${role}}, subjects: [{kind: User, name: ${user}}]}`;
  await send('POST', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings', binding);
}

await t.test('the role view covers both groups of Events', async (t) => {
  await bindRole('viewer', 'view');
  await t.resolves(get('/apis/events.k8s.io/v1/events', await connect('viewer')));
});

await t.test('OpenAPI has no enum for an open set', async (t) => {
  const { components } = (await admin.raw('GET', '/openapi/v3/api/v1')) as {
    components: { schemas: Record<string, { properties: Record<string, { enum?: string[] }> }> };
  };
  const enumOf = (type: string, field: string) =>
    components.schemas[`io.k8s.api.core.v1.${type}`]?.properties[field]?.enum;
  t.same([enumOf('Secret', 'type'), enumOf('PodCondition', 'type')], [undefined, undefined]);
  t.same(enumOf('PodSpec', 'restartPolicy'), ['Always', 'Never', 'OnFailure']);
});

await t.test('a Binding with an invalid label is refused', async (t) => {
  await createPod('unbound', `schedulerName: own, ${container}`);
  const bind = async (rack: string) =>
    await send(
      'POST',
      `${core}/pods/unbound/binding`,
      `{metadata: {name: unbound, labels: {rack: ${rack}}}, target: {name: node-1}}`,
    );
  await t.rejects(bind('row 4'), { message: /^metadata\.labels: Invalid value/u });
  await bind('row-4');
  t.match(await get(`${core}/pods/unbound`), { metadata: { labels: { rack: 'row-4' } }, status: { phase: 'Running' } });
});

await t.test('a field behind a disabled gate passes strict validation, and is dropped', async (t) => {
  const pod = `{metadata: {name: gated}, spec: {${container}, volumes: [{name: v, emptyDir: {mode: 448}}]}}`;
  const { spec } = await send('POST', `${core}/pods?fieldValidation=Strict&dryRun=All`, pod);
  t.same((spec['volumes'] as unknown[])[0], { name: 'v', emptyDir: {} });
});

await t.test('pod-level resources are completed after the defaults of a LimitRange', async (t) => {
  await send(
    'POST',
    `${core}/limitranges`,
    '{metadata: {name: l}, spec: {limits: [{type: Container, default: {cpu: 200m, memory: 1Mi}}]}}',
  );
  const [partial, empty] = [
    await createPod('partial', `resources: {requests: {cpu: 300m}}, ${container}`),
    await createPod('empty', `resources: {}, ${container}`),
  ];
  await send('DELETE', `${core}/limitranges/l`);
  t.same(partial.spec['resources'], {
    limits: { cpu: '300m', memory: '1Mi' },
    requests: { cpu: '300m', memory: '1Mi' },
  });
  t.equal(empty.status['qosClass'], 'Guaranteed');
  const updated = await send('PATCH', `${core}/pods/partial`, 'spec: {resources: null}');
  t.same(updated.spec['resources'], partial.spec['resources']);
});

await t.test('a failing webhook does not break access reviews', async (t) => {
  const path = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations';
  await send(
    'POST',
    path,
    `{metadata: {name: w}, webhooks: [{name: w.t.example, sideEffects: None, admissionReviewVersions: [v1],
    clientConfig: {service: {namespace: default, name: none}},
    rules: [{operations: [CREATE], apiGroups: ['*'], apiVersions: [v1], resources: [secrets, selfsubjectaccessreviews]}]}]}`,
  );
  await t.rejects(send('POST', `${core}/secrets`, 'metadata: {name: s}'), { message: /failed calling webhook/u });
  const review = 'spec: {resourceAttributes: {verb: get, resource: pods}}';
  t.match(await send('POST', '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews', review), {
    status: { allowed: true },
  });
  await send('DELETE', `${path}/w`);
});

await t.test('a bound claim reports whether a pod uses it', async (t) => {
  const claim = `${core}/persistentvolumeclaims/data`;
  await send(
    'POST',
    `${core}/persistentvolumeclaims`,
    '{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}',
  );
  t.equal(await conditionOf(claim, 'Unused'), undefined);
  await createPod('user', `${container}, volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]`);
  t.match(await conditionOf(claim, 'Unused'), { status: 'False', reason: 'PodUsingPVC' });
  await send('DELETE', `${core}/pods/user`);
  t.match(await conditionOf(claim, 'Unused'), { status: 'True', reason: 'NoPodsUsingPVC' });
});

await t.test('an autoscaler reports the generation that it has seen', async (t) => {
  const path = '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers';
  await send(
    'POST',
    path,
    '{metadata: {name: h}, spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: d}, maxReplicas: 3}}',
  );
  await send('PATCH', `${path}/h`, 'spec: {maxReplicas: 4}');
  t.match(await get(`${path}/h`), {
    metadata: { generation: 2 },
    status: { observedGeneration: 2, conditions: [{ observedGeneration: 2 }] },
  });
  await send('DELETE', `${path}/h`);
});

await t.test(
  "the API server's CA is published as a ClusterTrustBundle, and only an attester may add one",
  async (t) => {
    const path = '/apis/certificates.k8s.io/v1/clustertrustbundles';
    const [bundle, ...others] = (await get(path)).items;
    const { ca } = await cluster.issueCertificate({ user: 'any' });
    t.same([pemBlocks(String(bundle?.spec['trustBundle'])), others], [pemBlocks(ca), []]);
    await send('DELETE', `${path}/${bundle?.metadata.name}`);
    t.same(
      (await get(path)).items.map(({ spec }) => spec),
      [bundle?.spec],
    );

    await send(
      'POST',
      '/apis/rbac.authorization.k8s.io/v1/clusterroles',
      `{metadata: {name: mesh}, rules: [
    {apiGroups: [certificates.k8s.io], resources: [clustertrustbundles], verbs: [create]},
    {apiGroups: [certificates.k8s.io], resources: [signers], resourceNames: [a.example/*], verbs: [attest]}]}`,
    );
    await bindRole('mesh', 'mesh');
    const mesh = await connect('mesh');
    const create = async (domain: string) =>
      await send(
        'POST',
        path,
        JSON.stringify({ metadata: { name: `${domain}:s:1` }, spec: { signerName: `${domain}/s`, trustBundle: ca } }),
        mesh,
      );
    await t.resolves(create('a.example'));
    await t.rejects(create('b.example'), { code: 403 });
  },
);

await t.test('a PodCertificateRequest is deleted after 15 minutes', async (t) => {
  const path = '/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests';
  const stub = emptyRequestOf(generateKeyPairSync('ed25519').privateKey).toString('base64');
  await send(
    'POST',
    path,
    `{metadata: {name: r}, spec: {signerName: a.example/s, podName: p, podUID: p, nodeName: n, nodeUID: n,
    serviceAccountName: a, serviceAccountUID: a, stubPKCS10Request: '${stub}'}}`,
  );
  await cluster.advance('14m');
  t.equal((await get(path)).items.length, 1);
  await cluster.advance('1m');
  t.same((await get(path)).items, []);
});

const migrations = '/apis/storagemigration.k8s.io/v1/storageversionmigrations';
const migrate = async (name: string, resource: string) =>
  await send('POST', migrations, `{metadata: {name: ${name}}, spec: {resource: ${resource}}}`);

await t.test(
  'a StorageVersionMigration rewrites custom resources, so that their old version can be removed',
  async (t) => {
    const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
    const version = (name: string, storage: boolean) =>
      `{name: ${name}, served: true, storage: ${storage}, schema: {openAPIV3Schema: {type: object}}}`;
    await send(
      'POST',
      definitions,
      `{metadata: {name: as.t.example},
    spec: {group: t.example, scope: Namespaced, names: {plural: as, kind: A}, versions: [${version('v1', true)}]}}`,
    );
    const create = async (name: string) =>
      await send(
        'POST',
        '/apis/t.example/v1/namespaces/default/as',
        `{apiVersion: t.example/v1, kind: A, metadata: {name: ${name}}}`,
      );
    const setVersions = async (...all: string[]) =>
      await send('PATCH', `${definitions}/as.t.example`, `spec: {versions: [${all.join()}]}`);
    const old = await create('old');
    await setVersions(version('v1', false), version('v2', true));
    const recent = await create('recent');
    await t.rejects(setVersions(version('v2', true)), { message: /storedVersions/u });
    await migrate('as', '{group: t.example, resource: as}');
    t.match((await get(`${migrations}/as`)).status.conditions, [
      { type: 'Running', status: 'False' },
      { type: 'Succeeded', status: 'True' },
    ]);
    t.same((await get(`${definitions}/as.t.example`)).status['storedVersions'], ['v2']);
    t.match(await conditionOf(`${definitions}/as.t.example`, 'StorageMigrating'), {
      status: 'False',
      reason: 'MigrationSucceeded',
    });
    const versions = (await get('/apis/t.example/v2/as')).items.map(({ metadata }) => metadata.resourceVersion);
    t.not(versions[0], old.metadata.resourceVersion);
    t.equal(versions[1], recent.metadata.resourceVersion, 'an object in the storage version is not written');
    await t.resolves(setVersions(version('v2', true)));
  },
);

await t.test('a StorageVersionMigration of a resource that cannot be migrated fails', async (t) => {
  await migrate('reviews', '{group: authentication.k8s.io, resource: tokenreviews}');
  await migrate('unknown', '{group: t.example, resource: bs}');
  t.match(await conditionOf(`${migrations}/reviews`, 'Failed'), { status: 'True', message: /does not support/u });
  t.equal(await conditionOf(`${migrations}/unknown`, 'Failed'), undefined, 'the resource may yet appear');
  await cluster.advance('3m');
  t.match(await conditionOf(`${migrations}/unknown`, 'Failed'), { message: 'resource does not exist in discovery' });
});

await t.test('a DeviceTaintRule can be tried, evicts pods, and keeps new ones off the device', async (t) => {
  await send('POST', `${devices}/deviceclasses`, '{metadata: {name: gpu}, spec: {}}');
  await send(
    'POST',
    `${devices}/resourceslices`,
    `{metadata: {name: s},
    spec: {driver: gpu.example, nodeName: node-1, pool: {name: p, generation: 1, resourceSliceCount: 1}, devices: [{name: d}]}}`,
  );
  await send(
    'POST',
    `${devices}/namespaces/default/resourceclaimtemplates`,
    '{metadata: {name: gpu}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}',
  );
  t.equal((await get(`${devices}/resourceslices?fieldSelector=spec.pool.name%3Dp`)).items.length, 1);
  const spec = `${container}, resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]`;
  await createPod('first', spec);
  const rule = `${devices}/devicetaintrules/repair`;
  await send(
    'POST',
    `${devices}/devicetaintrules`,
    '{metadata: {name: other}, spec: {deviceSelector: {pool: q}, taint: {key: k, effect: NoExecute}}}',
  );
  await send(
    'POST',
    `${devices}/devicetaintrules`,
    '{metadata: {name: repair}, spec: {deviceSelector: {pool: p}, taint: {key: k, effect: None}}}',
  );
  t.match(await conditionOf(rule, 'EvictionInProgress'), {
    reason: 'NoEffect',
    message: /1 allocated device selected\. 1 pod would be evicted in 1 namespace/u,
  });
  await send('PATCH', rule, 'spec: {taint: {effect: NoExecute}}');
  await cluster.advance('2s');
  await t.rejects(get(`${core}/pods/first`), { code: 404 });
  t.match(await conditionOf(rule, 'EvictionInProgress'), {
    status: 'False',
    reason: 'Completed',
    message: /^1 pod evicted/u,
  });
  await createPod('second', spec);
  t.match(await conditionOf(`${core}/pods/second`, 'PodScheduled'), { status: 'False' });
  await send('DELETE', rule);
  await cluster.advance('10s');
  t.equal((await get(`${core}/pods/second`)).status['phase'], 'Running');
});

await t.test('a node gets a pod, or a resize, only if it declares the feature that is needed', async (t) => {
  const resizable = `resources: {requests: {cpu: 10m}}, ${container}`;
  await createPod('resized', `nodeName: node-2, ${resizable}`);
  const resize = async (cpu: string) =>
    await send('PATCH', `${core}/pods/resized/resize`, `spec: {resources: {requests: {cpu: ${cpu}}}}`);
  await resize('20m');
  await cluster.stopNode('node-2');
  await send('PATCH', '/api/v1/nodes/node-2/status', 'status: {declaredFeatures: null}');
  await t.rejects(resize('30m'), { message: /requires features InPlacePodLevelResourcesVerticalScaling/u });
  await createPod(
    'restarts',
    `nodeSelector: {kubernetes.io/hostname: node-2}, containers: [{name: c, image: i, restartPolicy: Never,
    restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: In, values: [1]}}]}]`,
  );
  t.match(await conditionOf(`${core}/pods/restarts`, 'PodScheduled'), {
    message: /didn't match Pod's required features/u,
  });
  await cluster.startNode('node-2');
  await cluster.advance('20s');
  t.equal((await get(`${core}/pods/restarts`)).status['phase'], 'Running');
});
