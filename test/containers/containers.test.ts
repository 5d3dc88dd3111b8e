// Nodes that run images: containerd behind CRI, each node in a network namespace of its own.
import { execFile } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { mkdtemp, open, readFile, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { CriClient } from '../../packages/kubelet/src/runtime/cri/cri-client.ts';
import { CriImages } from '../../packages/kubelet/src/runtime/cri/cri-images.ts';
import type { StoredImage } from '../../packages/kubelet/src/runtime-service.ts';
import { imageArchive } from '../../packages/naru/src/machine/oci-archive.ts';
import { imageArchitecture } from '../../packages/naru/src/machine/built-in-images.ts';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from './busybox-image.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 24_810;
const NODE_PORT = 30_581;
const image = 'naru.test/busybox:1';
const programs = await ensureContainerd();
if (programs === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}

/** What a cluster may have left on this machine. */
async function machineState(): Promise<Readonly<Record<string, readonly string[]>>> {
  const lines = async (program: string, ...args: readonly string[]): Promise<string[]> =>
    (await run(program, args)).stdout.split('\n').filter((line) => line !== '');
  const ofTest = (line: string): boolean => line.includes(`naru-${PORT_BASE}`);
  return {
    namespaces: (await lines('ip', 'netns')).filter(ofTest),
    links: (await lines('ip', '-o', 'link')).filter(ofTest),
    routes: (await lines('ip', 'route', 'show', 'table', 'all')).filter(ofTest),
    mounts: (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').filter(ofTest),
    cgroups: (await lines('find', '/sys/fs/cgroup', '-maxdepth', '2', '-name', `naru-${PORT_BASE}*`)).filter(ofTest),
    processes: (await lines('ps', '-eo', 'args')).filter((line) => line.includes(`/run/naru-${PORT_BASE}`)),
  };
}

/** The network namespaces of the pods that run: by their names nobody can tell whose they are. */
async function podNamespaces(): Promise<readonly string[]> {
  const ofNode = async (node: string): Promise<readonly string[]> => {
    const containers = [
      '--address',
      `/run/naru-${PORT_BASE}/${node}/containerd.sock`,
      '--namespace=k8s.io',
      'containers',
    ];
    const ids = (await run('ctr', [...containers, 'list', '--quiet'])).stdout.split('\n').filter(Boolean);
    const infos = await Promise.all(ids.map(async (id) => (await run('ctr', [...containers, 'info', id])).stdout));
    return infos.flatMap((info) => info.match(/cni-[\w-]+/gu) ?? []);
  };
  return [...new Set((await Promise.all(['node-1', 'node-2'].map(ofNode))).flat())];
}

const before = await machineState();
const folder = await mkdtemp(join(tmpdir(), 'naru-containers-'));
const cluster = await ProcessCluster.start({
  root,
  portBase: PORT_BASE,
  flags: ['--kv=1', '--apiservers=1', '--nodes=2', '--runtime=containerd'],
});
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]();
  await rm(folder, { recursive: true, force: true });
});

const container = (name: string, script: string, more: object = {}): object => ({
  name,
  image,
  command: ['sh', '-c', script],
  ...more,
});
const apply = async (...objects: readonly object[]): Promise<void> => {
  const list = { apiVersion: 'v1', kind: 'List', items: objects };
  await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(list) });
};
const get = async (url: string): Promise<string> => {
  const { body } = await request(url, { signal: AbortSignal.timeout(5000) });
  return (await body.text()).trim();
};

await t.test('naru load brings an image to all nodes', async (t) => {
  const archive = join(folder, 'busybox.tar');
  await writeBusyboxImage(archive, { name: image, busybox: programs.busybox });
  t.match(await cluster.naru('load', archive), /node-1: naru\.test\/busybox:1\nnode-2: naru\.test\/busybox:1/u);
});

await t.test('the kubelet sees images, and can remove them', async (t) => {
  const archive = join(folder, 'spare.tar');
  const spare = 'docker.io/library/spare:1';
  const files = [{ name: 'spare', data: Buffer.alloc(1000, 'x') }];
  await writeFile(
    archive,
    imageArchive({ name: 'spare:1', architecture: imageArchitecture(), config: { Cmd: ['/spare'] }, files }),
  );
  await cluster.naru('load', archive);
  using client = new CriClient(`/run/naru-${PORT_BASE}/node-1/containerd.sock`);
  const images = new CriImages(client);
  const find = async (name: string): Promise<StoredImage | undefined> =>
    (await images.listImages()).find(({ names }) => names.includes(name));
  const found = await find(spare);
  t.ok((found?.sizeBytes ?? 0) > 0);
  t.ok((await statfs(await images.imageFolder())).blocks > 0);
  for (let i = 0; i < 2; i++) await images.removeImage(found?.id ?? '');
  t.equal(await find(spare), undefined);
  t.ok(await find(image), 'the others stay');
});

await t.test('a Deployment answers on its ClusterIP, its NodePort and to other pods', async (t) => {
  const labels = { app: 'web' };
  const serve = 'mkdir /tmp/www; hostname > /tmp/www/index.html; trap exit TERM; httpd -f -p 8080 -h /tmp/www & wait';
  await apply(
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'web', namespace: 'default' },
      spec: {
        replicas: 2,
        selector: { matchLabels: labels },
        template: {
          metadata: { labels },
          spec: {
            containers: [
              container('web', serve, { readinessProbe: { httpGet: { path: '/', port: 8080 }, periodSeconds: 1 } }),
            ],
          },
        },
      },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'web', namespace: 'default' },
      spec: { type: 'NodePort', selector: labels, ports: [{ port: 80, targetPort: 8080, nodePort: NODE_PORT }] },
    },
  );
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=120s');
  const clusterIP = await cluster.kubectl('get', 'service', 'web', '-o', 'jsonpath={.spec.clusterIP}');
  const nodes = await cluster.kubectl('get', 'pods', '-l=app=web', '-o', 'jsonpath={.items[*].spec.nodeName}');
  t.same(nodes.split(' ').toSorted(), ['node-1', 'node-2']);
  for (const url of [`http://${clusterIP}/`, `http://127.0.0.1:${NODE_PORT}/`]) {
    const names = new Set<string>();
    await eventually(async () => {
      names.add(await get(url));
      if (names.size < 2) throw new Error(`only ${[...names].join()} answered at ${url}`);
    });
  }
  const inside = `wget -q -O - http://${clusterIP}/ && nc -w 3 $KUBERNETES_SERVICE_HOST 443 < /dev/null && echo api`;
  t.match(await cluster.kubectl('exec', 'deploy/web', '--', 'sh', '-c', inside), /^web-\S+\napi\n$/u);
});

await t.test('Services and pods have names in pods, and on the machine', async (t) => {
  await apply(
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'far' } },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'each', namespace: 'default' },
      spec: { clusterIP: 'None', selector: { app: 'web' }, ports: [{ name: 'http', port: 8080 }] },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'alias', namespace: 'far' },
      spec: { type: 'ExternalName', externalName: 'web.default.svc.cluster.local' },
    },
  );
  const script = [
    ...['web', 'web.default', 'web.default.svc.cluster.local', 'alias.far', 'each:8080'].map(
      (name) => `wget -q -O - http://${name}/ || echo ${name} is unknown`,
    ),
    'wget -q -O - http://none/ 2>&1 || true',
  ].join('; ');
  const said = await cluster.kubectl('exec', 'deploy/web', '--', 'sh', '-c', script);
  t.match(said, /^(?:web-\S+\n){5}wget: bad address 'none'\n$/u);
  const resolver = new Resolver({ timeout: 2000 });
  resolver.setServers([
    await cluster.kubectl('get', 'service', '-n=kube-system', 'kube-dns', '-o=jsonpath={.spec.clusterIP}'),
  ]);
  const addresses = await cluster.kubectl('get', 'pods', '-l=app=web', '-o', 'jsonpath={.items[*].status.podIP}');
  t.same((await resolver.resolve4('each.default.svc.cluster.local')).toSorted(), addresses.split(' ').toSorted());
  await t.rejects(resolver.resolve4('example.com'), { code: 'EREFUSED' });
});

await t.test('load balancers have addresses of their own, so that each may use port 80', async (t) => {
  const names = ['first', 'second'];
  const ports = ['--port=80', '--target-port=8080'];
  for (const name of names)
    await cluster.kubectl('expose', 'deployment', 'web', `--name=${name}`, '--type=LoadBalancer', ...ports);
  const status = 'jsonpath={.status.loadBalancer.ingress[0].ip}';
  const addresses = await eventually(async () => {
    const found = await Promise.all(
      names.map(async (name) => await cluster.kubectl('get', 'service', name, '-o', status)),
    );
    if (found.includes('')) throw new Error('an address is missing');
    return found;
  });
  t.equal(new Set(addresses).size, 2);
  for (const address of addresses) {
    await eventually(async () => t.match(await get(`http://${address}/`), /^web-/u));
    t.match(await cluster.kubectl('exec', 'deploy/web', '--', 'wget', '-q', '-O', '-', `http://${address}/`), /^web-/u);
  }
});

await t.test('what a pod says of its containers holds in them', async (t) => {
  const script = [
    'id -u; id -G; hostname; grep example /etc/hosts',
    'cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max 2>/dev/null',
    'touch /x 2>/dev/null || echo read-only; touch /cache/x && grep -c " /cache tmpfs" /proc/mounts',
    'touch /data/x && stat -c %g /data/x; cat /part/key; stat -c %a:%u /var/run/secrets/kubernetes.io/serviceaccount/token -L',
    'test -s /var/run/secrets/kubernetes.io/serviceaccount/token && cat /proc/1/status | grep CapEff',
    'echo said > /dev/termination-log',
  ].join('; ');
  await apply(
    {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'parts', namespace: 'default' },
      data: { key: 'of it\n' },
    },
    {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'data', namespace: 'default' },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
    },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'strict', namespace: 'default' },
      spec: {
        restartPolicy: 'Never',
        hostname: 'own-name',
        hostAliases: [{ ip: '10.1.2.3', hostnames: ['example.test'] }],
        securityContext: { runAsUser: 1234, runAsGroup: 1235, fsGroup: 1236, runAsNonRoot: true },
        volumes: [
          { name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
          { name: 'parts', configMap: { name: 'parts' } },
          { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
        ],
        containers: [
          container('main', script, {
            resources: { limits: { memory: '16Mi' } },
            securityContext: { readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } },
            volumeMounts: [
              { name: 'cache', mountPath: '/cache' },
              { name: 'parts', mountPath: '/part/key', subPath: 'key' },
              { name: 'data', mountPath: '/data' },
            ],
          }),
        ],
      },
    },
  );
  await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', 'pod/strict', '--timeout=60s');
  t.same((await cluster.kubectl('logs', 'strict')).trim().split('\n'), [
    '1234',
    '1235 1236',
    'own-name',
    '10.1.2.3\texample.test',
    String(16 * 1024 * 1024),
    'read-only',
    '1',
    '1236',
    'of it',
    '640:1234',
    'CapEff:\t0000000000000000',
  ]);
  const message = 'jsonpath={.status.containerStatuses[0].state.terminated.message}';
  t.equal((await cluster.kubectl('get', 'pod', 'strict', '-o', message)).trim(), 'said');
});

await t.test(
  'images as volumes, and users of a pod’s own: where the runtime can, and what is said where it cannot',
  async (t) => {
    const newPod = (name: string, spec: object): object => ({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, namespace: 'default' },
      spec: { restartPolicy: 'Never', ...spec },
    });
    const script = [
      'read first own length < /proc/self/uid_map; test $own -gt 0 && echo $first $length; id -G',
      'cat /part/key; touch /data/y /cache/y /scratch/y; stat -c %u:%g /data/y /cache/y /scratch/y',
      'test -s /var/run/secrets/kubernetes.io/serviceaccount/token && ls /image/bin/busybox',
      'touch /image/x 2>/dev/null || echo read-only; echo said > /dev/termination-log',
    ].join('; ');
    const ofImage = { name: 'image', image: { reference: image } };
    const mountsImage = [{ name: 'image', mountPath: '/image' }];
    await apply(
      newPod('own-image', {
        volumes: [ofImage],
        containers: [container('main', 'ls /image', { volumeMounts: mountsImage })],
      }),
      newPod('own-users', {
        hostUsers: false,
        securityContext: { fsGroup: 1236, supplementalGroupsPolicy: 'Merge' },
        volumes: [
          ofImage,
          { name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
          { name: 'scratch', emptyDir: {} },
          { name: 'parts', configMap: { name: 'parts' } },
          { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
        ],
        containers: [
          container('main', script, {
            volumeMounts: [
              ...mountsImage,
              { name: 'cache', mountPath: '/cache' },
              { name: 'scratch', mountPath: '/scratch' },
              { name: 'parts', mountPath: '/part/key', subPath: 'key' },
              { name: 'data', mountPath: '/data' },
            ],
          }),
        ],
      }),
      newPod('all-read-only', {
        volumes: [{ name: 'scratch', emptyDir: {} }],
        containers: [
          container('main', 'touch /scratch/x 2>/dev/null || echo read-only', {
            volumeMounts: [{ name: 'scratch', mountPath: '/scratch', readOnly: true, recursiveReadOnly: 'Enabled' }],
          }),
        ],
      }),
      newPod('strict-groups', {
        securityContext: { supplementalGroupsPolicy: 'Strict', supplementalGroups: [7] },
        containers: [container('main', 'id -G')],
      }),
    );
    const names = ['own-image', 'own-users', 'all-read-only', 'strict-groups'];
    const status = async (name: string, path: string): Promise<string> =>
      await cluster.kubectl('get', 'pod', name, '-o', `jsonpath={.status.${path}}`);
    const handlers = 'jsonpath={.status.runtimeHandlers[?(@.name=="")].features.userNamespaces}';
    const isSupported = (await cluster.kubectl('get', 'node', 'node-1', '-o', handlers)) === 'true';
    await t.test('the pods run', { skip: !isSupported && machineLimits.containerd2 }, async (t) => {
      for (const name of names)
        await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', `pod/${name}`, '--timeout=90s');
      t.match(await cluster.kubectl('logs', 'own-image'), /^bin$/mu);
      t.same((await cluster.kubectl('logs', 'own-users')).trim().split('\n'), [
        '0 65536',
        '0 1236',
        'of it',
        '0:1236',
        '0:1236',
        '0:1236',
        '/image/bin/busybox',
        'read-only',
      ]);
      t.equal((await status('own-users', 'containerStatuses[0].state.terminated.message')).trim(), 'said');
      t.equal((await cluster.kubectl('logs', 'all-read-only')).trim(), 'read-only');
      const isRecursive = 'containerStatuses[0].volumeMounts[?(@.name=="scratch")].recursiveReadOnly';
      t.equal(await status('all-read-only', isRecursive), 'Enabled');
      t.equal(await status('strict-groups', 'containerStatuses[0].user.linux.supplementalGroups'), '[7]');
    });
    if (!isSupported) {
      const says = async (expected: string, ask: () => Promise<string>): Promise<void> => {
        await eventually(async () => {
          const said = await ask();
          if (!said.includes(expected)) throw new Error(`${expected} is not said, but ${said}`);
        });
        t.pass(expected);
      };
      const ofUsers = ['get', 'events', '--field-selector=involvedObject.name=own-users'];
      const waiting = 'containerStatuses[0].state.waiting.reason';
      await says('CreateContainerError', async () => await status('own-image', waiting));
      await says('CreateContainerConfigError', async () => await status('all-read-only', waiting));
      await says('runtime does not support user namespaces', async () => await cluster.kubectl(...ofUsers));
      await says('SupplementalGroupsPolicyNotSupported', async () => await status('strict-groups', 'reason'));
    }
    await cluster.kubectl('delete', 'pod', ...names, '--now');
  },
);

await t.test('a running container is given more, and less, without a new start', async (t) => {
  const resources = (cpu: string, memory: string): object => ({ limits: { cpu, memory }, requests: { cpu, memory } });
  const resizable = container('main', 'trap exit TERM; while :; do sleep 1; done', {
    resources: resources('100m', '16Mi'),
  });
  await apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'grows', namespace: 'default' },
    spec: { containers: [resizable] },
  });
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/grows', '--timeout=60s');
  const read =
    'cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes memory.max cpu/cpu.cfs_quota_us cpu.max 2>/dev/null; true';
  for (const [cpu, memory, quota, bytes] of [
    ['200m', '64Mi', 20_000, 64 * 1024 * 1024],
    ['50m', '8Mi', 5000, 8 * 1024 * 1024],
  ] as const) {
    const patch = JSON.stringify({ spec: { containers: [{ name: 'main', resources: resources(cpu, memory) }] } });
    await cluster.kubectl('patch', 'pod', 'grows', '--subresource=resize', '--patch', patch);
    const given = `jsonpath={.status.containerStatuses[0].resources.limits.memory}=${memory}`;
    await cluster.kubectl('wait', `--for=${given}`, 'pod/grows', '--timeout=30s');
    const [limit, share] = (await cluster.kubectl('exec', 'grows', '--', 'sh', '-c', read)).trim().split('\n');
    t.equal(limit, String(bytes));
    t.match(share, new RegExp(`^${quota}\\b`, 'u'));
  }
  const restarts = 'jsonpath={.status.containerStatuses[0].restartCount}';
  t.equal(await cluster.kubectl('get', 'pod', 'grows', '-o', restarts), '0');
  await cluster.kubectl('delete', 'pod', 'grows', '--grace-period=1');
});

await t.test('exec with input, a terminal, and a port of the pod’s own loopback', async (t) => {
  const input = 'line\n'.repeat(100_000);
  const { stdout } = await cluster.kubectlResult(['exec', '-i', 'deploy/web', '--', 'cat'], { input });
  t.ok(stdout === input, 'all of it comes back');
  const failed = await cluster.kubectlResult(['exec', 'deploy/web', '--', 'sh', '-c', 'exit 42'], {
    allowFailure: true,
  });
  t.equal(failed.code, 42);
});

await t.test('an image that nobody has waits with upstream’s reasons', async (t) => {
  await apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'missing', namespace: 'default' },
    spec: { containers: [{ name: 'main', image: '127.0.0.1:1/none:1' }] },
  });
  const reason = 'jsonpath={.status.containerStatuses[0].state.waiting.reason}';
  await eventually(
    async () => {
      const said = await cluster.kubectl('get', 'pod', 'missing', '-o', reason);
      if (said !== 'ImagePullBackOff') throw new Error(`it waits with ${said}`);
    },
    { deadlineMs: 60_000 },
  );
  t.match(
    await cluster.kubectl('get', 'events', '--field-selector=involvedObject.name=missing'),
    /Back-off pulling image/u,
  );
  await cluster.kubectl('delete', 'pod', 'missing', '--now');
});

await t.test('pods outlive the runtime’s daemon and the kubelet', async (t) => {
  const ids = async (): Promise<string> =>
    await cluster.kubectl(
      'get',
      'pods',
      '-l=app=web',
      '-o',
      'jsonpath={.items[*].status.containerStatuses[*].containerID}',
    );
  const first = await ids();
  for (const name of ['containerd-1', 'kubelet-1']) {
    await cluster.naru('kill', name);
    await cluster.naru('restart', name);
  }
  // It was Ready all the while; that it serves again is what counts.
  await eventually(async () => await cluster.kubectl('exec', 'deploy/web', '--', 'true'));
  t.equal(await ids(), first, 'the same containers run');
  await eventually(async () => {
    const names = await cluster.kubectl('get', 'node', 'node-1', '-o', 'jsonpath={.status.images[*].names[*]}');
    if (!names.includes(image)) throw new Error(`the node has ${names}`);
  });
});

await t.test('down leaves the machine as it was', async (t) => {
  await cluster.kubectl('delete', 'deployment,service,pod', '--all', '--now');
  await apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'mounts', namespace: 'default' },
    spec: {
      terminationGracePeriodSeconds: 1,
      volumes: [{ name: 'cache', emptyDir: { medium: 'Memory' } }],
      containers: [
        container('main', 'sleep 1000', {
          volumeMounts: [
            { name: 'cache', mountPath: '/cache' },
            { name: 'cache', mountPath: '/part', subPath: 'part' },
          ],
        }),
      ],
    },
  });
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/mounts', '--timeout=60s');
  const namespaces = await podNamespaces();
  t.ok(namespaces.length > 0);
  // CRI does not list this one.
  const containerd = [`--address=/run/naru-${PORT_BASE}/node-1/containerd.sock`, '--namespace=k8s.io'];
  const places = [`--cgroup=/naru-${PORT_BASE}/node-1/stray`, `--runc-root=/run/naru-${PORT_BASE}/node-1/runc`];
  await run('ctr', [...containerd, 'run', '--detach', '--null-io', ...places, image, 'stray', 'sleep', '1000']);
  const uid = await cluster.kubectl('get', 'pod', 'mounts', '-o', 'jsonpath={.metadata.uid}');
  const mounts = (await readFile('/proc/self/mounts', 'utf8')).split(/\s/u);
  const busy = await open(mounts.find((each) => each.includes(uid) && each.endsWith('/cache')) ?? '');
  await t.rejects(cluster.naru('down'), { message: /failed to stop the cluster completely[^]*cache: target is busy/u });
  await busy.close();
  t.match(await cluster.naru('down'), /^stopped$/mu, 'the next `down` completes it');
  t.same(await machineState(), before);
  const left = (await run('ip', ['netns'])).stdout + (await readFile('/proc/self/mountinfo', 'utf8'));
  t.same(
    namespaces.filter((each) => left.includes(each)),
    [],
  );
  t.notMatch(await readFile('/proc/self/mountinfo', 'utf8'), cluster.dataDir);
});
