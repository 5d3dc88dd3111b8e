import { existsSync, globSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  configMaps,
  events,
  findCondition,
  namespaces,
  nodes,
  pods,
  serviceAccounts,
  services,
  type Pod,
  type PodSpec,
} from '@naru/api';
import { naruVersion } from '@naru/component';
import { writeNetworkPolicyState } from '@naru/node';
import { eventually, freePort } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { allContainerStatuses } from '../../src/plan/pod-spec.ts';
import { ControlPlane } from './control-plane.ts';

const plane = new ControlPlane();
t.teardown(async () => await plane[Symbol.asyncDispose]());
await plane.start();
let kubelet = await plane.startKubelet();
const insecure = new Agent({ connect: { rejectUnauthorized: false } });
t.teardown(async () => await insecure.destroy());

const namespace = 'kubelet-test';
const { client } = plane;
await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
await client.create(serviceAccounts, {
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: { name: 'default', namespace },
});

async function create(name: string, spec: Partial<PodSpec> & Pick<PodSpec, 'containers'>, metadata = {}): Promise<Pod> {
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, ...metadata },
    spec: { nodeName: 'node-1', automountServiceAccountToken: false, ...spec },
  };
  return await client.create(pods, pod, { namespace });
}

const get = async (name: string): Promise<Pod> => await client.get(pods, name, { namespace });

async function until(name: string, check: (pod: Pod) => boolean): Promise<Pod> {
  return await eventually(async () => {
    const pod = await get(name);
    if (!check(pod)) throw new Error(JSON.stringify(pod.status));
    return pod;
  });
}

async function remove(name: string, gracePeriodSeconds?: number): Promise<void> {
  await client.delete(pods, name, {
    namespace,
    ...(gracePeriodSeconds === undefined ? {} : { body: { gracePeriodSeconds } }),
  });
}

async function gone(name: string): Promise<void> {
  await eventually(async () => {
    const { items } = await client.list(pods, { namespace });
    return !items.some(({ metadata }) => metadata.name === name);
  });
}

const isReady = ({ status }: Pod): boolean =>
  status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true;
const container = (pod: Pod, i = 0) => pod.status?.containerStatuses?.[i];
const shell = (script: string) => ({ name: 'main', image: 'host', command: ['sh', '-c', script] });

async function logs(pod: string, query = '', name = 'main'): Promise<string> {
  const url = `https://127.0.0.1:${kubelet.port}/containerLogs/${namespace}/${pod}/${name}?${query}`;
  const { statusCode, body } = await request(url, { dispatcher: insecure });
  const text = await body.text();
  if (statusCode !== 200) throw new Error(`${statusCode}: ${text}`);
  return text;
}

async function ask(path: string): Promise<string> {
  const { body } = await request(`https://127.0.0.1:${kubelet.port}${path}`, { dispatcher: insecure });
  return await body.text();
}

interface Summary {
  readonly node: { readonly cpu: { readonly usageCoreNanoSeconds: number } };
  readonly pods: readonly {
    readonly podRef: { readonly name: string };
    readonly cpu?: { readonly usageNanoCores?: number };
    readonly memory?: { readonly workingSetBytes: number };
    readonly 'ephemeral-storage'?: { readonly usedBytes: number };
  }[];
}

async function summaryOf(pod: string): Promise<Summary['pods'][number] | undefined> {
  const { pods } = JSON.parse(await ask('/stats/summary')) as Summary;
  return pods.find(({ podRef }) => podRef.name === pod);
}

async function reasons(pod: string): Promise<string[]> {
  const { items } = await client.list(events, { namespace });
  return items.filter(({ involvedObject }) => involvedObject.name === pod).map(({ reason }) => reason ?? '');
}

await t.test('the node registers with its capacity, addresses and conditions, and becomes Ready', async (t) => {
  const node = await eventually(async () => {
    const node = await client.get(nodes, 'node-1');
    if (node.status?.conditions?.find(({ type }) => type === 'Ready')?.status !== 'True') throw new Error('not ready');
    return node;
  });
  t.match(node.metadata.labels, { 'kubernetes.io/hostname': 'node-1', 'kubernetes.io/os': 'linux' });
  t.match(node.status, {
    capacity: { pods: '110' },
    addresses: [
      { type: 'InternalIP', address: '127.0.0.1' },
      { type: 'Hostname', address: 'node-1' },
    ],
    daemonEndpoints: { kubeletEndpoint: { Port: kubelet.port } },
    nodeInfo: { operatingSystem: 'linux', containerRuntimeVersion: `process://${naruVersion}` },
  });
});

await t.test('the hello image serves on the pod IP, and its log can be read, followed and limited', async (t) => {
  const port = await freePort();
  await create('hello', {
    containers: [
      {
        name: 'hello',
        image: 'naru.dev/hello:5',
        env: [{ name: 'PORT', value: String(port) }],
        ports: [{ name: 'http', containerPort: port }],
        readinessProbe: { httpGet: { path: '/healthz', port: 'http' }, periodSeconds: 1 },
      },
    ],
  });
  const pod = await until('hello', isReady);
  t.equal(pod.status?.phase, 'Running');
  t.match(pod.status?.podIP, /^127\.98\./u);
  t.equal(pod.status?.qosClass, 'BestEffort');
  const answer = async (path: string): Promise<string> =>
    await (await request(`http://${pod.status?.podIP}:${port}${path}`, { dispatcher: insecure })).body.text();
  t.match(await answer('/a'), /hello from hello\nnode: node-1\nversion: 5\nrequest: GET \/a HTTP\/1\.1/u);
  const follow = await request(
    `https://127.0.0.1:${kubelet.port}/containerLogs/${namespace}/hello/hello?follow=true&tailLines=0`,
    { dispatcher: insecure },
  );
  await answer('/followed');
  for await (const chunk of follow.body) {
    t.equal(String(chunk), 'GET /followed HTTP/1.1\n');
    break;
  }
  t.match(await logs('hello', '', 'hello'), /^listening on http.*\nGET \/a HTTP\/1\.1\nGET \/followed/u);
  t.equal(await logs('hello', 'tailLines=1', 'hello'), 'GET /followed HTTP/1.1\n');
  t.equal(await logs('hello', 'tailLines=1&limitBytes=3', 'hello'), 'GET');
  t.match(await logs('hello', 'tailLines=1&timestamps=true', 'hello'), /^\d{4}-\d\d-\d\dT[\d:.]+Z GET/u);
  await t.rejects(logs('hello', '', 'nope'), /400/u);
  await remove('hello');
  await gone('hello');
  t.same(readdirSync(join(kubelet.rootDir, 'pods')), []);
});

await t.test(
  'a container that keeps failing is restarted with backoff; its last state and previous log are kept',
  async (t) => {
    await create('crash', { terminationGracePeriodSeconds: 1, containers: [shell('echo run; exit 3')] });
    const pod = await until('crash', (pod) => container(pod)?.state?.waiting?.reason === 'CrashLoopBackOff');
    t.match(container(pod), {
      restartCount: 1,
      ready: false,
      lastState: { terminated: { exitCode: 3, reason: 'Error' } },
      state: { waiting: { message: /^back-off 10s restarting failed container=main pod=crash_kubelet-test\(/u } },
    });
    t.equal(pod.status?.phase, 'Running');
    t.equal(await logs('crash', 'previous=true'), 'run\n');
    await eventually(async () => (await reasons('crash')).includes('BackOff'));
    await remove('crash');
    await gone('crash');
  },
);

await t.test('a pod’s CPU and memory usage is reported in the summary and in metrics', async (t) => {
  // It is busy half of the time, and holds 64 MiB.
  const script = `
    const work = (ms) => { for (const end = Date.now() + ms; Date.now() < end; ); };
    const kept = Buffer.alloc(64 << 20, 1);
    setInterval(() => work(50), 100);
    console.log('allocated');`;
  await create('busy', { containers: [{ name: 'main', image: 'host', command: [process.execPath, '-e', script] }] });
  await until('busy', isReady);
  await eventually(async () => (await logs('busy')) === 'allocated\n');
  await summaryOf('busy');
  const busy = await eventually(async () => {
    const found = await summaryOf('busy');
    return found?.cpu?.usageNanoCores === undefined ? false : found;
  });
  const cores = (busy.cpu?.usageNanoCores ?? 0) / 1e9;
  t.ok(cores > 0.05 && cores < 0.8, `${cores} cores`);
  const megabytes = (busy.memory?.workingSetBytes ?? 0) / (1 << 20);
  t.ok(megabytes > 64 && megabytes < 200, `${megabytes} MiB`);
  const resource = await ask('/metrics/resource');
  t.match(
    resource,
    /^container_cpu_usage_seconds_total\{container="main",namespace="kubelet-test",pod="busy"\} \d+\.\d+ \d{13}$/mu,
  );
  t.match(resource, /^node_memory_working_set_bytes \d+ \d{13}$/mu);
  t.equal(await ask('/healthz'), 'ok');
  t.match(await ask('/metrics/slis'), /^kubernetes_healthcheck\{name="ping",type="healthz"\} 1$/mu);
  const cadvisor = await ask('/metrics/cadvisor');
  t.match(cadvisor, /^machine_cpu_cores \d+$/mu);
  t.match(cadvisor, /^container_memory_rss\{container="main",.*pod="busy"\} \d{8,9} \d{13}$/mu);
  t.equal(cadvisor.includes('container_network_'), false, 'a process has no network of its own');
  t.match(await ask('/metrics'), /^kubelet_runtime_operations_total\{operation_type="run_podsandbox"\} [1-9]/mu);
  await remove('busy', 0);
  await gone('busy');
  await eventually(async () => (await summaryOf('busy')) === undefined);
});

await t.test("a pod's volumes, logs and probes are measured, until it is deleted", async (t) => {
  const main = {
    ...shell('echo hi; head -c 1048576 /dev/zero > v/f; exec sleep 1000'),
    volumeMounts: [{ name: 'v', mountPath: '/v' }],
  };
  const readinessProbe = { exec: { command: ['true'] }, timeoutSeconds: 30 };
  await create('measured', { volumes: [{ name: 'v', emptyDir: {} }], containers: [{ ...main, readinessProbe }] });
  await until('measured', isReady);
  const summary = await eventually(async () => {
    const found = await summaryOf('measured');
    return (found?.['ephemeral-storage']?.usedBytes ?? 0) > 2 ** 20 && found;
  });
  t.match(summary, {
    containers: [{ memory: { rssBytes: Number }, logs: { usedBytes: Number } }],
    volume: [{ name: 'v', inodesUsed: 2, capacityBytes: Number }],
  });
  const { node } = JSON.parse(await ask('/stats/summary')) as Summary;
  t.match(node, {
    systemContainers: [{ name: 'kubelet' }, { name: 'pods' }],
    memory: { usageBytes: Number, rssBytes: Number },
    rlimit: { maxpid: Number, curproc: Number },
  });
  t.notMatch(await ask('/stats/summary?only_cpu_and_memory=true'), /usedBytes|rlimit/u);
  t.match(await ask('/metrics/probes'), /^prober_probe_total\{.*pod="measured".*result="successful"\} \d+$/mu);
  await remove('measured', 0);
  await eventually(async () => !(await ask('/metrics/probes')).includes('measured'));
});

await t.test('init containers run in order beside sidecars, and pods reach Succeeded or Failed', async (t) => {
  const init = (name: string, script: string) => ({ ...shell(script), name });
  await create('job', {
    restartPolicy: 'Never',
    volumes: [{ name: 'data', emptyDir: {} }],
    initContainers: [
      {
        ...init('first', `echo 1 >>data/order; echo "WORD='a word'" >data/env`),
        volumeMounts: [{ name: 'data', mountPath: '/data' }],
      },
      { ...init('side', 'sleep 300'), restartPolicy: 'Always' },
      { ...init('second', 'echo 2 >>data/order'), volumeMounts: [{ name: 'data', mountPath: '/data' }] },
    ],
    containers: [
      {
        ...shell('cat data/order; echo "$WORD"'),
        env: [{ name: 'WORD', valueFrom: { fileKeyRef: { volumeName: 'data', path: 'env', key: 'WORD' } } }],
        volumeMounts: [{ name: 'data', mountPath: '/data' }],
      },
    ],
  });
  const pod = await until('job', ({ status }) => status?.phase === 'Succeeded');
  t.equal(await logs('job'), '1\n2\na word\n');
  t.match(container(pod)?.state?.terminated, { exitCode: 0, reason: 'Completed' });
  t.match(
    pod.status?.conditions?.find(({ type }) => type === 'Ready'),
    { status: 'False', reason: 'PodCompleted' },
  );
  await until('job', ({ status }) => status?.initContainerStatuses?.[1]?.state?.terminated !== undefined);
  await create('fails', {
    restartPolicy: 'Never',
    initContainers: [init('init', 'exit 9')],
    containers: [shell('true')],
  });
  const failed = await until('fails', ({ status }) => status?.phase === 'Failed');
  t.equal(failed.status?.initContainerStatuses?.[0]?.state?.terminated?.exitCode, 9);
  await create('deadline', {
    activeDeadlineSeconds: 1,
    terminationGracePeriodSeconds: 1,
    containers: [shell('sleep 300')],
  });
  t.match((await until('deadline', ({ status }) => status?.phase === 'Failed')).status, { reason: 'DeadlineExceeded' });
  for (const name of ['job', 'fails', 'deadline']) await remove(name);
  for (const name of ['job', 'fails', 'deadline']) await gone(name);
});

await t.test('a RestartAllContainers rule runs init containers and finished containers again', async (t) => {
  const volumeMounts = [{ name: 'v', mountPath: '/v' }];
  const run = (name: string, script: string) => ({ ...shell(script), name, volumeMounts });
  const rule = { action: 'RestartAllContainers', exitCodes: { operator: 'In', values: [42] } };
  await create('restart-all', {
    restartPolicy: 'Never',
    volumes: [{ name: 'v', emptyDir: {} }],
    initContainers: [run('init', 'echo >> v/rounds')],
    containers: [
      run('beside', 'touch v/ran'),
      {
        ...run('main', 'until [ -e v/ran ]; do sleep 0.1; done; [ $(wc -l < v/rounds) = 2 ] || exit 42'),
        restartPolicy: 'Never',
        restartPolicyRules: [rule],
      },
    ],
  });
  const { status } = await until('restart-all', (pod) => pod.status?.phase === 'Succeeded');
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  t.same(
    all.map(({ restartCount }) => restartCount),
    [1, 1, 1],
  );
  await remove('restart-all', 0);
  await gone('restart-all');
});

await t.test('an ephemeral container runs once and reports its exit code', async (t) => {
  await create('debugged', { containers: [shell('sleep 300')] });
  await until('debugged', isReady);
  const body = { spec: { ephemeralContainers: [{ ...shell('echo looking; exit 3'), name: 'debugger' }] } };
  await client.patch(pods, 'debugged', 'strategic', body, { namespace, subresource: 'ephemeralcontainers' });
  const pod = await until(
    'debugged',
    ({ status }) => status?.ephemeralContainerStatuses?.[0]?.state?.terminated !== undefined,
  );
  t.match(pod.status?.ephemeralContainerStatuses, [
    { name: 'debugger', ready: false, restartCount: 0, state: { terminated: { exitCode: 3 } } },
  ]);
  t.notOk('started' in (pod.status?.ephemeralContainerStatuses?.[0] ?? {}));
  t.ok(isReady(pod), 'the pod stays ready');
  t.equal(await logs('debugged', '', 'debugger'), 'looking\n');
  await remove('debugged');
  await gone('debugged');
});

await t.test('a missing ConfigMap is reported, and creating it starts the container', async (t) => {
  await create('config', {
    containers: [
      {
        ...shell('echo "$GREETING $POD $LIMIT"; exec sleep 300'),
        args: ['$(GREETING)'],
        env: [
          { name: 'GREETING', valueFrom: { configMapKeyRef: { name: 'settings', key: 'greeting' } } },
          { name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
          { name: 'LIMIT', valueFrom: { resourceFieldRef: { resource: 'limits.memory', divisor: '1Mi' } } },
        ],
        resources: { limits: { memory: '64Mi', cpu: '1' }, requests: { memory: '64Mi', cpu: '1' } },
      },
    ],
  });
  const waiting = await until(
    'config',
    (pod) => container(pod)?.state?.waiting?.reason === 'CreateContainerConfigError',
  );
  t.equal(container(waiting)?.state?.waiting?.message, 'configmap "settings" not found');
  t.equal(waiting.status?.phase, 'Pending');
  const settings = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings', namespace } };
  await client.create(configMaps, { ...settings, data: { other: 'x' } }, { namespace });
  await until(
    'config',
    (pod) =>
      container(pod)?.state?.waiting?.message === `couldn't find key greeting in ConfigMap ${namespace}/settings`,
  );
  await client.update(configMaps, { ...settings, data: { greeting: 'hi' } }, { namespace });
  const pod = await until('config', isReady);
  t.equal(pod.status?.qosClass, 'Guaranteed');
  t.match(await logs('config'), /^hi config 64/u);
  await remove('config', 0);
  await gone('config');

  await create('image', { containers: [{ name: 'main', image: 'nginx:1.27' }] });
  const image = await until('image', (pod) => container(pod)?.state?.waiting?.reason === 'ErrImageNeverPull');
  t.match(
    container(image)?.state?.waiting?.message,
    /does not run images other than naru\.dev\/hello\. .* a program on the host/u,
  );
  await create('program', { containers: [{ name: 'main', image: 'host', command: ['no-such-program'] }] });
  await until('program', (pod) => container(pod)?.lastState?.terminated?.reason === 'StartError');
  for (const name of ['image', 'program']) await remove(name);
  for (const name of ['image', 'program']) await gone(name);
});

await t.test('no command, probe or hook of an image other than "host" runs on the host', async (t) => {
  const canary = join(plane.dir, 'canary');
  const command = ['touch', canary];
  const busybox = { name: 'refused', image: 'busybox:1', command };
  const hello = { name: 'refused', image: 'naru.dev/hello:1' };
  const exec = { exec: { command } };
  const specs = {
    regular: { containers: [busybox] },
    init: { initContainers: [busybox], containers: [shell('true')] },
    sidecar: { initContainers: [{ ...busybox, restartPolicy: 'Always' }], containers: [shell('true')] },
    'built-in': { containers: [{ ...hello, command }] },
    startup: { containers: [{ ...hello, startupProbe: exec }] },
    readiness: { containers: [{ ...hello, readinessProbe: exec }] },
    liveness: { containers: [{ ...hello, livenessProbe: exec }] },
    'post-start': { containers: [{ ...hello, lifecycle: { postStart: exec } }] },
    'pre-stop': { containers: [{ ...hello, lifecycle: { preStop: exec } }] },
    ephemeral: { containers: [shell('exec sleep 300')] },
  };
  for (const [name, spec] of Object.entries(specs)) await create(name, spec);
  const debug = { spec: { ephemeralContainers: [busybox] } };
  await client.patch(pods, 'ephemeral', 'merge', debug, { namespace, subresource: 'ephemeralcontainers' });
  const waiting = ({ status }: Pod) =>
    allContainerStatuses(status).find(({ name }) => name === 'refused')?.state?.waiting;
  for (const name of Object.keys(specs)) {
    const pod = await until(name, (pod) => existsSync(canary) || waiting(pod)?.reason === 'ErrImageNeverPull');
    t.match(
      waiting(pod)?.message,
      /To run it on the host, .*--host-images (?:busybox|naru\.dev\/hello)\. To run images/u,
      name,
    );
  }
  for (const name of Object.keys(specs)) await remove(name);
  for (const name of Object.keys(specs)) await gone(name);
  t.notOk(existsSync(canary));
});

await t.test('a container that failed to start has an empty log, and a lost log is reported', async (t) => {
  await create('typo', { restartPolicy: 'Never', containers: [{ ...shell(''), command: ['no-such-program'] }] });
  await create('lost', { restartPolicy: 'Never', containers: [shell('echo line')] });
  await until('typo', (pod) => container(pod)?.state?.terminated?.reason === 'StartError');
  for (const query of ['', 'follow=true', 'tailLines=1']) t.equal(await logs('typo', query), '', query);
  await until('lost', (pod) => pod.status?.phase === 'Succeeded');
  for (const file of globSync(join(kubelet.rootDir, 'pod-logs', `${namespace}_lost_*`, 'main', '0.log'))) rmSync(file);
  t.match(await logs('lost'), /^failed to read log file .*0\.log": ENOENT/u);
  for (const name of ['typo', 'lost']) await remove(name);
  for (const name of ['typo', 'lost']) await gone(name);
});

await t.test('volumes appear below the container’s root, and follow changes of a ConfigMap', async (t) => {
  const map = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'files', namespace } };
  await client.create(configMaps, { ...map, data: { 'a.txt': 'one', 'b.txt': 'b' } }, { namespace });
  await client.create(
    services,
    { apiVersion: 'v1', kind: 'Service', metadata: { name: 'my-db', namespace }, spec: { ports: [{ port: 5432 }] } },
    { namespace },
  );
  await create(
    'volumes',
    {
      serviceAccountName: 'default',
      volumes: [
        { name: 'files', configMap: { name: 'files', items: [{ key: 'a.txt', path: 'sub/a', mode: 0o400 }] } },
        {
          name: 'all',
          projected: {
            sources: [
              { configMap: { name: 'files' } },
              { downwardAPI: { items: [{ path: 'labels', fieldRef: { fieldPath: 'metadata.labels' } }] } },
              { serviceAccountToken: { path: 'token', expirationSeconds: 3600 } },
            ],
          },
        },
        { name: 'missing', configMap: { name: 'nope', optional: true } },
      ],
      containers: [
        {
          ...shell(
            'cat etc/files/sub/a; stat -L -c %a etc/files/sub/a; cat all/labels; cut -d. -f1 all/token | base64 -d 2>/dev/null | head -c 6; echo; cat one; ls missing | wc -l; echo $MY_DB_SERVICE_PORT; exec sleep 300',
          ),
          volumeMounts: [
            { name: 'files', mountPath: '/etc/files' },
            { name: 'all', mountPath: '/all' },
            { name: 'all', mountPath: '/one', subPath: 'b.txt' },
            { name: 'missing', mountPath: '/missing' },
          ],
        },
      ],
    },
    { labels: { app: 'x', tier: 'y' } },
  );
  const pod = await until('volumes', isReady);
  await eventually(async () => (await logs('volumes')).endsWith('5432\n'));
  const [mode, ...rest] = (await logs('volumes')).split('\n');
  t.equal(mode, 'one400');
  t.same(rest, ['app="x"', 'tier="y"{"alg"', 'b0', '5432', '']);
  await client.update(configMaps, { ...map, data: { 'a.txt': 'two' } }, { namespace });
  const dir = join(kubelet.rootDir, 'pods', pod.metadata.uid ?? '', 'volumes');
  await eventually(() => readFileSync(join(dir, 'kubernetes.io~configmap', 'files', 'sub', 'a'), 'utf8') === 'two');
  await eventually(() => !existsSync(join(dir, 'kubernetes.io~projected', 'all', 'b.txt')));
  await remove('volumes', 0);
  await gone('volumes');
  await create('no-volume', {
    volumes: [{ name: 'files', configMap: { name: 'nope' } }],
    containers: [{ ...shell('true'), volumeMounts: [{ name: 'files', mountPath: '/x' }] }],
  });
  await eventually(async () => (await reasons('no-volume')).includes('FailedMount'));
  await until('no-volume', (each) => container(each)?.state?.waiting?.reason === 'ContainerCreating');
  await remove('no-volume');
  await gone('no-volume');
});

await t.test(
  'a failing liveness probe restarts the container; startup and readiness probes gate its status',
  async (t) => {
    await create('probes', {
      terminationGracePeriodSeconds: 1,
      containers: [
        {
          ...shell('touch alive started; exec sleep 300'),
          startupProbe: {
            exec: { command: ['test', '-e', 'started'] },
            failureThreshold: 60,
            periodSeconds: 1,
            timeoutSeconds: 60,
          },
          livenessProbe: {
            exec: { command: ['test', '-e', 'alive'] },
            periodSeconds: 1,
            timeoutSeconds: 60,
            failureThreshold: 1,
          },
          readinessProbe: { exec: { command: ['test', '-e', 'ready'] }, periodSeconds: 1, timeoutSeconds: 60 },
        },
      ],
    });
    const started = await until('probes', (pod) => container(pod)?.started === true);
    t.equal(container(started)?.ready, false);
    t.match(
      started.status?.conditions?.find(({ type }) => type === 'Ready'),
      {
        reason: 'ContainersNotReady',
        message: 'containers with unready status: [main]',
      },
    );
    const id = container(started)?.containerID?.slice('process://'.length) ?? '';
    const root = join(kubelet.rootDir, 'runtime', 'containers', id, 'root');
    writeFileSync(join(root, 'ready'), '');
    await until('probes', isReady);
    rmSync(join(root, 'alive'));
    const restarted = await until('probes', (pod) => container(pod)?.restartCount === 1);
    t.equal(container(restarted)?.lastState?.terminated?.exitCode, 143);
    const seen = await eventually(async () => {
      const seen = await reasons('probes');
      return seen.includes('Unhealthy') && seen.includes('Killing') && seen;
    });
    t.ok(seen);
    await remove('probes');
    await gone('probes');
  },
);

await t.test('termination runs preStop, then SIGTERM, then SIGKILL after the grace period', async (t) => {
  await create('slow', {
    terminationGracePeriodSeconds: 2,
    containers: [
      {
        ...shell('trap "echo term" TERM; echo ready; while :; do sleep 0.1; done'),
        lifecycle: { preStop: { exec: { command: ['sh', '-c', 'echo stopping >>marker'] } } },
      },
    ],
  });
  const pod = await until('slow', isReady);
  const log = join(kubelet.rootDir, 'pod-logs', `${namespace}_slow_${pod.metadata.uid}`, 'main', '0.log');
  await eventually(() => readFileSync(log, 'utf8').includes('ready'));
  const began = performance.now();
  await remove('slow');
  let last = pod;
  await eventually(async () => {
    const { items } = await client.list(pods, { namespace });
    const found = items.find(({ metadata }) => metadata.name === 'slow');
    if (found !== undefined) last = found;
    return found === undefined;
  });
  t.ok(performance.now() - began > 1900, 'it had its grace period');
  await create('hook', {
    terminationGracePeriodSeconds: 1,
    containers: [{ ...shell('sleep 300'), lifecycle: { postStart: { exec: { command: ['sleep', '300'] } } } }],
  });
  await eventually(async () => (await reasons('hook')).includes('Started'));
  await remove('hook');
  await gone('hook');
  t.ok(last.metadata.deletionTimestamp);
  t.ok((await reasons('slow')).includes('Killing'));
});

await t.test('a restarted kubelet adopts running pods, and terminates those deleted while it was down', async (t) => {
  const containers = [
    {
      ...shell('trap "exit 0" TERM; while :; do sleep 0.1; done'),
      readinessProbe: { exec: { command: ['true'] }, timeoutSeconds: 60 },
    },
  ];
  await create('stays', { containers });
  await create('leaves', { containers });
  await create('forced', { containers });
  const before = await until('stays', isReady);
  await until('leaves', isReady);
  await until('forced', isReady);
  await kubelet.stop('SIGKILL');
  await remove('leaves');
  await remove('forced', 0);
  await gone('forced');
  kubelet = await plane.startKubelet();
  await gone('leaves');
  const runtimeDir = join(kubelet.rootDir, 'runtime', 'sandboxes');
  await eventually(() => readdirSync(runtimeDir).length === 1);
  const after = await until('stays', isReady);
  t.equal(container(after)?.containerID, container(before)?.containerID);
  t.equal(container(after)?.restartCount, 0);
  t.equal(after.status?.podIP, before.status?.podIP);
  const readyTime = (pod: Pod) => pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime;
  t.equal(readyTime(after), readyTime(before), 'it was never unready');
  await kubelet.stop('SIGTERM');
  kubelet = await plane.startKubelet();
  t.equal(container(await until('stays', isReady))?.containerID, container(before)?.containerID);
  await remove('stays');
  await gone('stays');
});

await t.test(
  "the Node has a condition while kube-proxy's state file says that policies cannot be enforced",
  async (t) => {
    const stateFile = join(plane.dir, 'network-policy-state.json');
    const conditionWith = async (status: string) =>
      await eventually(async () => {
        const found = findCondition((await client.get(nodes, 'node-1')).status?.conditions, 'NetworkPolicyUnavailable');
        return found?.status === status && found;
      });
    await writeNetworkPolicyState(stateFile, { enforces: false, obstacle: 'nftables is unavailable' });
    await kubelet.stop('SIGTERM');
    kubelet = await plane.startKubelet([
      `--network-policy-state-file=${stateFile}`,
      '--node-status-update-frequency=200ms',
    ]);
    t.equal((await conditionWith('True')).message, 'nftables is unavailable');
    await writeNetworkPolicyState(stateFile, { enforces: true, hasPolicies: false, pods: {} });
    t.equal((await conditionWith('False')).reason, 'NoObstacle');
  },
);

await t.test(
  'hollow pods get distinct addresses, survive a kubelet restart, and are limited by --max-pods',
  async (t) => {
    await kubelet.stop('SIGTERM');
    const args = ['--container-runtime=hollow', '--max-pods=101'];
    kubelet = await plane.startKubelet(args);
    await eventually(async () => (await client.get(nodes, 'node-1')).status?.allocatable?.['pods'] === '101');
    const names = Array.from({ length: 100 }, (_, i) => `hollow-${i}`);
    await Promise.all(
      names.map(async (name) => await create(name, { containers: [{ name: 'main', image: 'nginx' }] })),
    );
    const list = async () => (await client.list(pods, { namespace })).items;
    const running = await eventually(async () => {
      const items = await list();
      if (!items.every(isReady)) throw new Error(`${items.filter(isReady).length} ready`);
      return items;
    });
    t.equal(new Set(running.map(({ status }) => status?.podIP)).size, 100);
    await kubelet.stop('SIGKILL');
    kubelet = await plane.startKubelet(args);
    await create('late', { containers: [{ name: 'main', image: 'nginx' }] });
    await until('late', isReady);
    await create('beyond', { containers: [{ name: 'main', image: 'nginx' }] });
    const beyond = await until('beyond', ({ status }) => status?.phase === 'Failed');
    t.match(beyond.status, { reason: 'OutOfpods', message: /requested: 1, used: 101, capacity: 101/u });
    await remove('beyond');
    await gone('beyond');
    const after = await list();
    t.equal(new Set(after.map(({ status }) => status?.podIP)).size, 101);
    t.same(
      after
        .filter(({ metadata }) => metadata.name !== 'late')
        .map((pod) => [pod.metadata.name, container(pod)?.containerID]),
      running.map((pod) => [pod.metadata.name, container(pod)?.containerID]),
    );
    await Promise.all([...names, 'late'].map(async (name) => await remove(name)));
    await eventually(async () => (await list()).length === 0);
  },
);

await t.test(
  'hollow containers end, fail and become ready according to their kind and their pod’s annotations',
  async (t) => {
    await kubelet.stop('SIGTERM');
    kubelet = await plane.startKubelet(['--container-runtime=hollow']);
    const main = { name: 'main', image: 'anything' };
    const annotate = (values: Record<string, string>) => ({
      annotations: Object.fromEntries(
        Object.entries(values).map(([name, value]) => [`hollow.naru.dev/${name}`, value]),
      ),
    });
    await create('begun', {
      initContainers: [
        { name: 'first', image: 'anything' },
        { name: 'beside', image: 'anything', restartPolicy: 'Always' },
      ],
      containers: [
        { ...main, readinessProbe: { httpGet: { port: 80 } }, livenessProbe: { exec: { command: ['no'] } } },
      ],
    });
    const job = { apiVersion: 'batch/v1', kind: 'Job', name: 'job', uid: 'job', controller: true };
    await create('job', { restartPolicy: 'Never', containers: [main] }, { ownerReferences: [job] });
    await create('fails', { restartPolicy: 'Never', containers: [main] }, annotate({ 'exit-code': '3' }));
    await create('again', { containers: [main] }, annotate({ 'runs-for': '100ms' }));
    await create('later', { containers: [main] }, annotate({ 'ready-after': '2s', cpu: '1500m', memory: '2Gi' }));
    await create('wrong', { containers: [main] }, annotate({ 'runs-for': 'soon' }));

    const begun = await until('begun', isReady);
    t.match(begun.status?.initContainerStatuses, [
      { state: { terminated: { exitCode: 0, reason: 'Completed' } } },
      { ready: true, state: { running: { startedAt: String } } },
    ]);
    t.match((await until('job', ({ status }) => status?.phase === 'Succeeded')).status?.containerStatuses, [
      { state: { terminated: { exitCode: 0, reason: 'Completed' } } },
    ]);
    t.match((await until('fails', ({ status }) => status?.phase === 'Failed')).status?.containerStatuses, [
      { state: { terminated: { exitCode: 3, reason: 'Error' } } },
    ]);
    await until('again', (pod) => (container(pod)?.restartCount ?? 0) > 0);
    const { status } = await until('later', isReady);
    const readyAt = status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime ?? '';
    const startedAt = status?.containerStatuses?.[0]?.state?.running?.startedAt ?? '';
    t.ok(Date.parse(readyAt) - Date.parse(startedAt) >= 1000, `started ${startedAt}, ready ${readyAt}`);
    const used = await eventually(async () => {
      const found = await summaryOf('later');
      return found?.cpu?.usageNanoCores === undefined ? false : found;
    });
    t.match(used, { cpu: { usageNanoCores: 1.5e9 }, memory: { workingSetBytes: 2 ** 31 } });
    await client.patch(pods, 'later', 'merge', { metadata: annotate({ memory: '1Gi' }) }, { namespace });
    await eventually(async () => (await summaryOf('later'))?.memory?.workingSetBytes === 2 ** 30);
    const wrong = await until('wrong', (pod) => container(pod)?.state?.waiting?.message !== undefined);
    t.match(
      container(wrong)?.state?.waiting?.message,
      /"soon" for annotation hollow\.naru\.dev\/runs-for: must be a duration/u,
    );

    const { allocatable } = (await client.get(nodes, 'node-1')).status ?? {};
    t.match(allocatable, { cpu: '4k', memory: '16Ti' });
    const all = ['begun', 'job', 'fails', 'again', 'later', 'wrong'];
    await Promise.all(all.map(async (name) => await remove(name)));
    await Promise.all(all.map(async (name) => await gone(name)));
  },
);
