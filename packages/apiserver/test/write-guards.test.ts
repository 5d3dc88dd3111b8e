/** Guards that depend on other objects or on the request. The field walk in test/interop covers the rules of single fields. */
import { settle, signingRequestFor } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ApiFixture, etcdClientOf, startVirtualStore, type Answer } from './api-fixture.ts';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store, { serviceClusterIpRange: '127.13.0.0/16', allowedLoopbackCidrs: [] });

const core = (namespace = 'default'): string => `/api/v1/namespaces/${namespace}`;
const group = (name: string, namespace = 'default'): string => `/apis/${name}/v1/namespaces/${namespace}`;
const containers = [{ name: 'c', image: 'i' }];

async function post(path: string, name: string, fields: object = {}, metadata: object = {}): Promise<Answer> {
  return await api.request('POST', path, { body: { metadata: { name, ...metadata }, ...fields } });
}

async function patch(path: string, body: object, token = 'admin'): Promise<Answer> {
  return await api.request('PATCH', path, { body, token, type: 'application/merge-patch+json' });
}

/** `ok`, or the code and message of a refusal. */
async function outcome(request: Promise<Answer>): Promise<string> {
  const { status, body } = await request;
  return status < 300 ? 'ok' : `${status} ${body.message}`;
}

async function must(request: Promise<Answer>): Promise<Answer['body']> {
  const { status, body, text } = await request;
  if (status >= 300) throw new Error(text);
  return body;
}

/** The outcome of a request once the server's caches have caught up with the earlier writes. */
async function settledOutcome(request: () => Promise<Answer>): Promise<string> {
  await settle();
  return await outcome(request());
}

await t.test('a budget with an empty selector protects pods without labels', async (t) => {
  await must(post(`${core()}/pods`, 'unlabelled', { spec: { containers } }));
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] };
  await must(patch(`${core()}/pods/unlabelled/status`, { status }));
  await must(post(`${group('policy')}/poddisruptionbudgets`, 'all', { spec: { minAvailable: 1, selector: {} } }));
  const evict = async (): Promise<Answer> =>
    await post(`${core()}/pods/unlabelled/eviction?dryRun=All`, 'unlabelled', {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
    });
  t.match(await settledOutcome(evict), /^429.*disruption budget/u);
});

await t.test('Services send traffic only to loopback addresses of the cluster', async (t) => {
  const write = async (ip: string): Promise<string[]> =>
    await Promise.all(
      [
        post(`${core()}/endpoints?dryRun=All`, 'e', { subsets: [{ notReadyAddresses: [{ ip }] }] }),
        post(`${group('discovery.k8s.io')}/endpointslices?dryRun=All`, 'e', {
          addressType: ip.includes(':') ? 'IPv6' : 'IPv4',
          endpoints: [{ addresses: [ip] }],
        }),
        post(`${core()}/services?dryRun=All`, 'e', { spec: { ports: [{ port: 80 }], externalIPs: [ip] } }),
      ].map(outcome),
    );
  for (const [ip, wanted] of [
    ['127.12.0.1', /^ok$/u],
    ['127.15.255.1', /^ok$/u],
    ['192.0.2.1', /^ok$/u],
    ['127.0.0.1', /^422 .*loopback range/u],
    ['127.16.0.1', /^422 .*loopback range/u],
    ['::1', /^422 .*loopback range/u],
    ['::ffff:127.0.0.1', /^422 .*IPv4-mapped/u],
    ['0.0.0.0', /^422 .*unspecified/u],
    ['169.254.0.1', /^422 .*link-local range/u],
    ['224.0.0.1', /^422 .*link-local multicast/u],
  ] as const)
    t.match(await write(ip), [wanted, wanted, wanted], ip);

  const node = {
    spec: { podCIDR: '127.99.0.0/24' },
    status: { addresses: [{ type: 'InternalIP', address: '127.98.0.1' }] },
  };
  await must(post('/api/v1/nodes', 'n', node));
  const subsets = [{ addresses: [{ ip: '127.99.0.7' }, { ip: '127.98.0.1' }] }];
  t.equal(await settledOutcome(async () => await post(`${core()}/endpoints`, 'of-node', { subsets })), 'ok');
  await must(api.request('DELETE', '/api/v1/nodes/n'));
  t.match(
    await settledOutcome(async () => await post(`${core()}/endpoints?dryRun=All`, 'other', { subsets })),
    /^422/u,
  );
  const label = { metadata: { labels: { a: 'b' } } };
  t.equal(await outcome(patch(`${core()}/endpoints/of-node`, label)), 'ok', 'stored addresses stay valid');
  t.match((await api.request('GET', `${core()}/endpoints/kubernetes`)).body, {
    subsets: [{ addresses: [{ ip: '127.0.0.1' }] }],
  });
});

await t.test('an object that is stored with values that are now invalid can be updated and deleted', async (t) => {
  await using etcd = etcdClientOf(store);
  const metadata = { name: 'old', namespace: 'default', uid: 'u', creationTimestamp: '2020-01-01T00:00:00Z' };
  const spec = {
    manualSelector: true,
    managedBy: 'no domain',
    selector: { matchLabels: { a: 'b' } },
    template: {
      metadata: { labels: { a: 'b' } },
      spec: { restartPolicy: 'Never', containers: [{ ...containers[0], resources: { requests: { cpu: '100u' } } }] },
    },
  };
  const status = { conditions: ['Complete', 'Failed'].map((type) => ({ type, status: 'True' })) };
  const value = Buffer.from(JSON.stringify({ kind: 'Job', apiVersion: 'batch/v1', metadata, spec, status }));
  await etcd.put({ key: Buffer.from('/registry/jobs/default/old'), value });
  const path = `${group('batch')}/jobs/old`;
  t.equal(await outcome(patch(path, { spec: { ttlSecondsAfterFinished: 5 } })), 'ok');
  t.equal(await outcome(patch(`${path}/status`, { status: { succeeded: 1 } })), 'ok');
  t.match(
    await outcome(patch(`${path}/status`, { status: { active: 1 } })),
    /^422/u,
    'a new invalid value is rejected',
  );
  t.equal(await outcome(api.request('DELETE', path)), 'ok');
});

await t.test('a new default of an immutable field does not block updates of a stored object', async (t) => {
  await using etcd = etcdClientOf(store);
  const volumes = '/api/v1/persistentvolumes';
  const spec = { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, rbd: { monitors: ['m'], image: 'i' } };
  const created = await must(post(`${volumes}?dryRun=All`, 'old', { spec }));
  t.match(created.spec, { rbd: { pool: 'rbd' } });
  const value = Buffer.from(JSON.stringify({ ...created, spec: { ...created.spec, rbd: spec.rbd } }));
  await etcd.put({ key: Buffer.from('/registry/persistentvolumes/old'), value });
  t.equal(await outcome(patch(`${volumes}/old`, { metadata: { finalizers: null } })), 'ok');
});

await t.test('a Job cannot be both Complete and Failed', async (t) => {
  await must(
    post(`${group('batch')}/jobs`, 'j', { spec: { template: { spec: { containers, restartPolicy: 'Never' } } } }),
  );
  const finish = async (...types: string[]): Promise<string> => {
    const [startTime, conditions] = ['2020-01-01T00:00:00Z', types.map((type) => ({ type, status: 'True' }))];
    const status = { startTime, completionTime: startTime, conditions };
    return await outcome(patch(`${group('batch')}/jobs/j/status`, { status }));
  };
  t.match(await finish('SuccessCriteriaMet', 'Complete', 'Failed'), /cannot set Complete=True and Failed=true/u);
  t.equal(await finish('SuccessCriteriaMet', 'Complete'), 'ok');
});

await t.test('a suspended Job can be placed and resized while it has no pods', async (t) => {
  const path = `${group('batch')}/jobs/queued`;
  const template = { spec: { containers, restartPolicy: 'Never' } };
  await must(post(`${group('batch')}/jobs`, 'queued', { spec: { suspend: true, template } }));
  const change = async (spec: object): Promise<string> =>
    await outcome(patch(`${path}?dryRun=All`, { spec: { template: { spec } } }));
  const placed = {
    nodeSelector: { a: 'b' },
    containers: [{ ...containers[0], resources: { requests: { cpu: '2' } } }],
  };
  t.equal(await change(placed), 'ok');
  t.match(await change({ containers: [{ name: 'c', image: 'other' }] }), /^422 .*spec\.template\.spec: .*immutable/u);
  t.match(await change({ affinity: { podAffinity: {} } }), /^422/u);
  const conditions = [{ type: 'Suspended', status: 'True' }];
  await must(patch(`${path}/status`, { status: { startTime: '2020-01-01T00:00:00Z', active: 1, conditions } }));
  t.match(await change(placed), /^422 .*spec\.template: .*immutable/u);
  await must(patch(`${path}/status`, { status: { active: 0 } }));
  t.equal(await change(placed), 'ok');
});

await t.test('admin access to devices needs a label on the namespace', async (t) => {
  await must(post('/api/v1/namespaces', 'admins', {}, { labels: { 'resource.kubernetes.io/admin-access': 'true' } }));
  const spec = { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'c', adminAccess: true } }] } };
  for (const [resource, fields] of Object.entries({
    resourceclaims: { spec },
    resourceclaimtemplates: { spec: { spec } },
  })) {
    t.match(await outcome(post(`${group('resource.k8s.io')}/${resource}`, 'c', fields)), /^422 .*admin access/u);
    t.equal(await outcome(post(`${group('resource.k8s.io', 'admins')}/${resource}`, 'c', fields)), 'ok');
  }
});

await t.test('the health check node port is in range, allocated, and fixed', async (t) => {
  const services = `${core()}/services`;
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports: [{ port: 80 }] };
  const port = (await must(post(services, '1st-balancer', { spec }))).spec?.['healthCheckNodePort'];
  t.type(port, 'number');
  const taken = { type: 'NodePort', ports: [{ port: 80, nodePort: port }] };
  t.match(await outcome(post(services, 'other', { spec: taken })), /already allocated/u);
  t.match(await outcome(post(services, 'other', { spec: { ...spec, healthCheckNodePort: 70_000 } })), /^422/u);
  t.match(
    await outcome(post(services, 'other', { spec: { ports: spec.ports, healthCheckNodePort: 31_000 } })),
    /^422/u,
  );
  t.match(await outcome(patch(`${services}/1st-balancer`, { spec: { healthCheckNodePort: 30_001 } })), /immutable/u);
  await must(patch(`${services}/1st-balancer`, { spec: { externalTrafficPolicy: 'Cluster' } }));
  t.equal(await outcome(post(services, 'other', { spec: taken })), 'ok', 'the port is released');
});

await t.test('a port range of a NetworkPolicy ends at a port', async (t) => {
  const spec = { ingress: [{ ports: [{ port: 1, endPort: 65_536 }] }] };
  t.match(await outcome(post(`${group('networking.k8s.io')}/networkpolicies`, 'p', { spec })), /^422 .*endPort/u);
});

await t.test('the match conditions of a webhook must compile', async (t) => {
  const webhook = {
    name: 'a.b.io',
    sideEffects: 'None',
    admissionReviewVersions: ['v1'],
    clientConfig: { url: 'https://127.0.0.1:1' },
  };
  const create = async (expression: string): Promise<string> =>
    await outcome(
      post('/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations?dryRun=All', 'a', {
        webhooks: [{ ...webhook, matchConditions: [{ name: 'e', expression }] }],
      }),
    );
  t.match(await create('... [] bad'), /^422 .*compilation failed/u);
  t.match(await create("object.a = 'x'"), /^422 .*compilation failed: ERROR: <input>:1:10: Syntax error: /u);
  t.equal(await create("object.metadata.name != '' && authorizer.requestResource.check('get').allowed()"), 'ok');
});

await t.test('a namespace that is over its quota can lower its usage', async (t) => {
  await must(post('/api/v1/namespaces', 'over'));
  const services = `${core('over')}/services`;
  const spec = { type: 'NodePort', ports: [{ port: 80 }] };
  await must(post(services, 's', { spec }));
  const hard = { 'services.nodeports': '1' };
  await must(post(`${core('over')}/resourcequotas`, 'q', { spec: { hard } }));
  const setUsed = async (used: object | null): Promise<unknown> =>
    await must(patch(`${core('over')}/resourcequotas/q/status`, { status: { hard, used } }));
  const another = async (): Promise<Answer> => await post(`${services}?dryRun=All`, 'another', { spec });
  await setUsed(null);
  t.match(await settledOutcome(another), /status unknown/u);
  t.equal(await outcome(patch(`${services}/s`, { metadata: { labels: { a: 'b' } } })), 'ok', 'while usage is unknown');
  await setUsed({ 'services.nodeports': '3' });
  t.match(await settledOutcome(another), /exceeded quota/u);
  t.equal(await outcome(patch(`${services}/s`, { spec: { type: 'ClusterIP' } })), 'ok');
});

await t.test('a newer LimitRange does not block an update or the deletion of a claim', async (t) => {
  await must(post('/api/v1/namespaces', 'limited'));
  const claims = `${core('limited')}/persistentvolumeclaims`;
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '2Gi' } } };
  await must(post(claims, 'c', { spec }));
  const limits = [{ type: 'PersistentVolumeClaim', max: { storage: '1Gi' } }];
  await must(post(`${core('limited')}/limitranges`, 'l', { spec: { limits } }));
  t.match(await settledOutcome(async () => await post(`${claims}?dryRun=All`, 'other', { spec })), /^403/u);
  t.equal(await outcome(patch(`${claims}/c`, { metadata: { labels: { a: 'b' } } })), 'ok');
  await must(api.request('DELETE', `${claims}/c`));
  t.equal(await outcome(patch(`${claims}/c`, { metadata: { finalizers: null } })), 'ok');
  t.equal((await api.request('GET', `${claims}/c`)).status, 404);
});

await t.test("a pod's binding and claim statuses must have valid names", async (t) => {
  const resourceClaims = [{ name: 'a', resourceClaimTemplateName: 't' }];
  await must(post(`${core()}/pods`, 'unbound', { spec: { containers, resourceClaims } }));
  const path = `${core()}/pods/unbound`;
  const binding = { apiVersion: 'v1', kind: 'Binding', target: { name: 'A_' } };
  t.match(await outcome(post(`${path}/binding`, 'unbound', binding)), /target\.name: Invalid value: "A_"/u);
  const status = { resourceClaimStatuses: [{ name: 'a', resourceClaimName: 'A_' }] };
  t.match(await outcome(patch(`${path}/status`, { status })), /\[0\]\.resourceClaimName: Invalid value: "A_"/u);
});

await t.test('only an approver of the signer can approve a certificate request', async (t) => {
  const requests = '/apis/certificates.k8s.io/v1/certificatesigningrequests';
  const request = await signingRequestFor([{ CN: ['r'] }]);
  await must(post(requests, 'r', { spec: { request, signerName: 'example.com/s', usages: ['any'] } }));
  const rbac = '/apis/rbac.authorization.k8s.io/v1';
  const rule = (verb: string, ...resources: string[]): object => ({
    apiGroups: ['certificates.k8s.io'],
    verbs: [verb],
    resources,
  });
  const rules = [rule('patch', 'certificatesigningrequests/approval', 'certificatesigningrequests/status')];
  await must(post(`${rbac}/clusterroles`, 'joe', { rules }));
  const binding = { roleRef: { kind: 'ClusterRole', name: 'joe' }, subjects: [{ kind: 'User', name: 'joe' }] };
  await must(post(`${rbac}/clusterrolebindings`, 'joe', binding));
  const approved = { status: { conditions: [{ type: 'Approved', status: 'True' }] } };
  const approve = async (): Promise<Answer> => await patch(`${requests}/r/approval`, approved, 'joe');
  t.match(await settledOutcome(approve), /user not permitted to approve/u);
  t.match(await outcome(patch(`${requests}/r/status`, approved, 'joe')), /may not add a condition of type "Approved"/u);
  await must(patch(`${rbac}/clusterroles/joe`, { rules: [...rules, rule('approve', 'signers')] }));
  t.equal(await settledOutcome(approve), 'ok');
  t.match(await outcome(patch(`${requests}/r/approval`, { status: { conditions: null } })), /may not remove/u);
});

await t.test('a static token is not valid for the audience of another service', async (t) => {
  const review = async (spec: object): Promise<unknown> =>
    (await must(api.request('POST', '/apis/authentication.k8s.io/v1/tokenreviews', { body: { spec } }))).status;
  t.match(await review({ token: 'joe' }), { authenticated: true });
  t.same(await review({ token: 'joe', audiences: ['vault'] }), { user: {}, error: 'invalid bearer token' });
});

await t.test('input that upstream would reject or drop causes a warning', async (t) => {
  const warningOf = async (request: Promise<Answer>): Promise<string> => (await request).headers.get('warning') ?? '';
  const labels = { a: 'b' };
  const lifecycle = { stopSignal: 'SIGUSR1' };
  const template = {
    metadata: { labels },
    spec: { os: { name: 'linux' }, containers: [{ ...containers[0], lifecycle }] },
  };
  const spec = {
    selector: { matchLabels: labels },
    template,
    updateStrategy: { rollingUpdate: { maxUnavailable: 2 } },
  };
  const sets = `${group('apps')}/statefulsets`;
  t.match(await warningOf(post(sets, 's', { spec })), /^(?!.*maxUnavailable).*stopSignal: not portable/u);
  t.equal(await warningOf(patch(`${sets}/s`, { metadata: { labels } })), '', 'an update does not repeat the warning');

  const body = { apiVersion: 'autoscaling/v1', kind: 'Scale', metadata: { name: 's' }, spec: { replicas: 3 } };
  const apply = async (query: string): Promise<Answer> =>
    await api.request('PATCH', `${sets}/s/scale?fieldManager=a&dryRun=All${query}`, {
      body,
      type: 'application/apply-patch+yaml',
    });
  await must(
    patch(`${sets}/s`, {
      metadata: {
        managedFields: [
          {
            manager: 'm',
            operation: 'Update',
            apiVersion: 'apps/v1',
            fieldsType: 'FieldsV1',
            fieldsV1: { 'f:spec': {} },
          },
        ],
      },
    }),
  );
  t.match(await warningOf(apply('')), /not portable.*unless it is forced/u);
  t.equal(await warningOf(apply('&force=true')), '');
});
