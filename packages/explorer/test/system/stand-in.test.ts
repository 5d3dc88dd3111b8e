import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, symlinkSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

await using cluster = await startCluster();
await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
const empty = await cluster.snapshot();
t.afterEach(async () => await cluster.restore(empty));

const namespace = 'system';
const operator = { deployment: 'operator', command: [process.execPath, 'pod-program.ts'], cwd: import.meta.dirname };

const manifests = (port = 9443, probePort = 8081): string => `
{ apiVersion: v1, kind: Namespace, metadata: { name: system } }
---
{ apiVersion: v1, kind: ServiceAccount, metadata: { name: operator, namespace: system } }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: operator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin }
subjects: [{ kind: ServiceAccount, name: operator, namespace: system }]
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: settings, namespace: system }, data: { LEVEL: low } }
---
apiVersion: v1
kind: Service
metadata: { name: operator, namespace: system }
spec: { selector: { app: operator }, ports: [{ port: 443, targetPort: ${port} }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: operator, namespace: system }
spec:
  replicas: 2
  selector: { matchLabels: { app: operator } }
  template:
    metadata: { labels: { app: operator } }
    spec:
      serviceAccountName: operator
      containers:
        - { name: proxy, image: proxy }
        - name: manager
          image: operator
          command: [/manager, --port=${port}]
          args: [--probe-port=${probePort}, --certs=/tmp/naru-stand-in/certs, '--level=$(LEVEL) $HOME;']
          envFrom: [{ configMapRef: { name: settings } }]
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: with.dot, value: kept }
          ports: [{ name: health, containerPort: ${probePort} }]
          readinessProbe: { httpGet: { port: health }, initialDelaySeconds: 60 }
          volumeMounts:
            - { name: certs, mountPath: /tmp/naru-stand-in/certs }
            - { name: settings, mountPath: /etc/naru stand-in }
            - { name: settings, mountPath: /naru-stand-in/level, subPath: LEVEL }
            - { name: scratch, mountPath: /naru-stand-in }
      volumes:
        - { name: certs, secret: { secretName: serving } }
        - { name: settings, configMap: { name: settings } }
        - { name: scratch, emptyDir: {} }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: operator, annotations: { cert-manager.io/inject-ca-from: system/serving } }
webhooks:
  - name: check.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { namespace: system, name: operator, path: /validate } }
    objectSelector: { matchLabels: { checked: 'yes' } }
    rules: [{ apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [configmaps] }]`;

const EMPTY_SECRET = '{ apiVersion: v1, kind: Secret, metadata: { name: serving, namespace: system } }';
const CERTIFICATE = `
{ apiVersion: cert-manager.io/v1, kind: Issuer, metadata: { name: own, namespace: system }, spec: { selfSigned: {} } }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: serving, namespace: system }
spec: { secretName: serving, dnsNames: [operator.system.svc], issuerRef: { name: own } }`;

const EXTENSIONS = `
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: { name: v1.ext.example.com, annotations: { cert-manager.io/inject-ca-from: system/serving } }
spec:
  { group: ext.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: { namespace: system, name: operator } }
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: boats.example.com, annotations: { cert-manager.io/inject-ca-from: system/serving } }
spec:
  group: example.com
  scope: Cluster
  names: { kind: Boat, plural: boats }
  conversion:
    strategy: Webhook
    webhook: { conversionReviewVersions: [v1], clientConfig: { service: { namespace: system, name: operator, path: /convert } } }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }
    - { name: v2, served: true, storage: false, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }`;

const checked = (name: string, data = {}): object => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, labels: { checked: 'yes' } },
  data,
});

interface Self {
  readonly pid: number;
  readonly env: Readonly<Record<string, string>>;
  readonly files: Readonly<Record<string, string>>;
  readonly written: readonly string[];
}

const self = async (query: [string, string][] = []): Promise<Self> =>
  await eventually(
    async () =>
      (await client.raw(
        'GET',
        `/apis/ext.example.com/v1/processes/self?${new URLSearchParams(query).toString()}`,
      )) as Self,
  );
const read = async (path: string): Promise<string | undefined> => (await self([['read', path]])).files[path];
const readiness = async (): Promise<unknown> =>
  (await cluster.list('Pod', { namespace })).map(({ status }) => status.containerStatuses[0].ready as boolean);

await t.test("a command has its container's inputs, and gets the calls to its Service", async (t) => {
  await cluster.apply([manifests(), CERTIFICATE, EXTENSIONS]);
  await using running = await cluster.runOperator({ operator: { ...operator, env: { EXTRA: 'given' } } });
  t.same(running.warnings, []);
  t.same(await readiness(), [true, true]);
  const found = await self();
  const { metadata } = await cluster.get(`Pod/${found.env['HOSTNAME']}`, { namespace });
  t.match(found, {
    args: ['--port=9443', '--probe-port=8081', '--certs=/tmp/naru-stand-in/certs', '--level=low $HOME;'],
    env: { LEVEL: 'low', POD_NAMESPACE: namespace, EXTRA: 'given', 'with.dot': 'kept' },
    cwd: import.meta.dirname,
    hostname: metadata.name,
    user: 'admin',
  });
  t.equal(await read('/var/run/secrets/kubernetes.io/serviceaccount/namespace'), namespace);

  await cluster.apply({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'settings', namespace },
    data: { LEVEL: 'high' },
  });
  await eventually(async () => assert.equal(await read('/etc/naru stand-in/LEVEL'), 'high'));
  t.equal(await read('/naru-stand-in/level'), 'low', 'a subPath does not follow updates');
  const paths = ['/etc/naru stand-in/new', '/naru-stand-in/new', join(t.testdir(), 'new')];
  t.same((await self(paths.map((each) => ['write', each]))).written, paths.slice(1));
  t.same(readdirSync(t.testdirName), ['new']);
  t.same(['/tmp/naru-stand-in', '/etc/naru stand-in', '/naru-stand-in'].filter(existsSync), []);

  await t.rejects(cluster.apply(checked('bad', { deny: 'yes' })), { message: /denied the request/u });
  const restarted = running.restart();
  await eventually(async () => assert.deepEqual(await readiness(), [false, false]));
  await cluster.apply([checked('good'), { apiVersion: 'example.com/v2', kind: 'Boat', metadata: { name: 'one' } }]);
  await restarted;
  t.match(await cluster.get('boats.v1.example.com/one'), { converted: true });
  t.equal(await read('/naru-stand-in/new'), 'x', 'an emptyDir outlasts a restart');
  const { pid, env } = await self();
  t.not(pid, found.pid);

  await running.stop();
  t.same([`/proc/${pid}`, join(env['KUBECONFIG'] ?? '', '..')].filter(existsSync), []);
  t.same(await readiness(), [false, false]);
  await t.rejects(cluster.apply(checked('late')), { message: /no endpoints available for service "operator"/u });
});

await t.test('an operator that writes its own certificate is explored without false alarms', async (t) => {
  await cluster.apply([manifests(), EMPTY_SECRET]);
  const certificates = new Set<unknown>();
  const report = await cluster.explore({
    operator,
    faults: ['restart'],
    patience: 200,
    onProgress: () => undefined,
    async scenario() {
      await cluster.apply(checked('good'));
      certificates.add((await cluster.get('Secret/serving', { namespace }))['data']['tls.crt']);
    },
  });
  t.match(report, { ok: true, trials: 1 }, report.summary);
  // Only its webhook sees the scenario, and no fault applies to that.
  const warning = 'no request of the operator concerned an object that the steps changed';
  t.same([report.unconfirmed, report.ignored, report.warnings], [[], [], [warning]]);
  t.equal(certificates.size, 1);
  t.equal((await cluster.get('Secret/serving', { namespace }))['data'], undefined);
  t.same(await readiness(), [true, true]);
});

await t.test('a start ends when the webhooks are served, for clients that do not retry', async (t) => {
  await cluster.apply([manifests(), EMPTY_SECRET]);
  await using _ = await cluster.runOperator({ operator });
  const body = checked('bad', { deny: 'yes' });
  await t.rejects(client.raw('POST', '/api/v1/namespaces/default/configmaps', { body }), {
    message: /denied the request/u,
  });
});

await t.test('a start that cannot succeed says why', async (t) => {
  const start = async (changes: object, timeout?: number): Promise<unknown> =>
    await cluster.runOperator({ operator: { ...operator, ...changes }, timeout });
  await t.rejects(start({}), { message: 'the cluster has no Deployment operator; apply its manifests first' });
  await cluster.apply(manifests());
  await t.rejects(start({}), { message: /has no running pod\n.*secret "serving" not found/su });
  await cluster.apply(CERTIFICATE);
  await t.rejects(start({ deployment: 'a/b/c' }), { message: /"deployment" must be NAMESPACE\/NAME or NAME/u });
  await t.rejects(start({ deployment: undefined, container: 'manager' }), {
    message: /requires the option "deployment"/u,
  });
  await t.rejects(start({ container: 'other' }), { message: /containers: proxy, manager$/u });
  await t.rejects(start({ command: ['sh', '-c', 'sleep 60'] }, 500), {
    message: /not Ready after 500 ms: its readiness probe fails: no process listens on the port 8081/u,
  });
  await client.raw('DELETE', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/operator');
  await t.rejects(start({}), { message: /status 1\n.*User "system:serviceaccount:system:operator" cannot get/su });
});

await t.test('without namespaces, a command gets KUBECONFIG, copies of the volumes and a warning', async (t) => {
  // The worker copies the environment when it starts, and finds this program first.
  const bin = t.testdir();
  symlinkSync(execFileSync('sh', ['-c', 'which false']).toString().trim(), join(bin, 'unshare'));
  const { PATH } = process.env;
  process.env['PATH'] = `${bin}:${PATH}`;
  await using other = await startCluster().finally(() => (process.env['PATH'] = PATH));
  const servers = [createServer().listen(0), createServer().listen(0)];
  await Promise.all(servers.map(async (each) => await once(each, 'listening')));
  const [port, probePort] = servers.map((each) => (each.address() as AddressInfo).port);
  const electing = manifests(port, probePort).replace('args: [', '$&--leader-elect, ');
  await other.apply([electing, CERTIFICATE.replace('secretName:', 'duration: 1h, secretName:')]);
  await t.rejects(other.runOperator({ operator }), {
    message: new RegExp(`port ${probePort} is in use on this host`, 'u'),
  });
  for (const each of servers) each.close();
  t.capture(process.stderr, 'write', () => true);
  await using running = await other.runOperator({ operator });
  t.match(running.warnings, [
    'without cert-manager, the Certificate system/serving is issued regardless of spec.duration',
    /will not find \/tmp\/naru-stand-in\/certs \(the volume certs\), .*serviceaccount \(in-cluster/u,
    /runs without its container's --leader-elect/u,
  ]);
  await t.rejects(other.apply(checked('bad', { deny: 'yes' })), { message: /denied the request/u });
});
