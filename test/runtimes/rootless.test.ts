// `naru up --runtime containerd` and the other commands, as a user without root or cgroups.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, reservePortBase } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { ensureNginx, ensureRootless } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { writeNginxLayout } from '../containers/nginx-registry.ts';
import { RootlessHost } from './rootless-host.ts';

const { portBase } = await reservePortBase();
const ingressPort = portBase + 8;
/** In the host's private network namespace. */
const [REGISTRY_PORT, NODE_PORT] = [5000, 30_080];
const patient = { deadlineMs: 180_000 };

const programs = await ensureRootless();
if (programs === undefined) {
  t.plan(0, 'creating a user for the test needs root, containerd and RootlessKit');
  process.exit(0);
}
const host = await RootlessHost.create(1_890_000);
t.teardown(async () => await host[Symbol.asyncDispose]());
const { naru, kubectl, home, dataDir } = host;
const control = new ControlClient(dataDir);

await writeNginxLayout(join(home, 'layout'), await ensureNginx());
await writeBusyboxImage(join(home, 'busybox.tar'), { name: 'naru.test/busybox:1', busybox: programs.busybox });

/** Starts a registry on the host's localhost. It answers any other request with the client's address. */
async function serve(
  port: number,
  address = '127.0.0.1',
): Promise<AsyncDisposable & { readonly pid: number | undefined }> {
  const server = host.spawn(
    'node',
    host.inCheckout('test/containers/small-internet.ts'),
    `${address}:${port}`,
    'layout',
  );
  await once(server.stdout, 'data');
  return {
    pid: server.pid,
    async [Symbol.asyncDispose]() {
      server.kill();
      await once(server, 'exit');
    },
  };
}
const registry = await serve(REGISTRY_PORT);
const LAN_ADDRESS = '198.51.100.1';
await host.runAsRoot(
  'sh',
  '-ec',
  `ip link add lan up type veth peer name peer; ip link set peer up; ip address add ${LAN_ADDRESS} dev lan`,
);

const flags = [
  '--runtime=containerd',
  `--port-base=${portBase}`,
  '--kv=1',
  '--apiservers=1',
  '--nodes=2',
  '--egress',
  `--registry-mirror=docker.io=http://localhost:${REGISTRY_PORT}`,
  '--timeout=5m',
];
const curl = async (url: string, ...args: readonly string[]): Promise<string> =>
  await host.run('curl', '--fail', '--silent', '--show-error', '--max-time', '20', ...args, url);
const inPod = async (script: string): Promise<string> => await kubectl('exec', 'client', '--', 'sh', '-c', script);
const leftovers = async (): Promise<readonly string[]> =>
  (await host.processes()).filter(({ pid }) => pid !== registry.pid).map(({ name }) => name);
const throughIngress = async (): Promise<string> =>
  await eventually(async () => await curl(`http://localhost:${ingressPort}/`), patient);
const apply = async (object: object): Promise<void> => {
  await writeFile(join(home, 'object.json'), JSON.stringify(object));
  await kubectl('apply', '-f', 'object.json');
};

await t.test('unsupported options and missing requirements are reported before anything is created', async (t) => {
  await t.rejects(naru('up', ...flags, '--listen=0.0.0.0'), { code: 2, stderr: /--listen .* requires root/u });
  await t.rejects(naru('up', ...flags, `--data-dir=${'x'.repeat(70)}`), { code: 2, stderr: /too long/u });
  await host.runAsRoot('chmod', '600', '/dev/net/tun');
  await t.rejects(naru('up', ...flags), {
    code: 2,
    stderr: /requirements .*:\n +no permission to open \/dev\/net\/tun: .*\n$/u,
  });
  await host.runAsRoot('chmod', '666', '/dev/net/tun');
  await using _taken = await serve(ingressPort);
  await t.rejects(naru('up', ...flags), {
    code: 1,
    stdout: new RegExp(`127\\.0\\.0\\.1:${ingressPort} is already in use; .* --port-base`, 'u'),
  });
  t.notOk(existsSync(dataDir));
});

await t.test('containerd 2 is refused without a cgroup, because it would start no pod', async (t) => {
  await mkdir(join(home, 'v2'));
  await writeFile(join(home, 'v2', 'containerd'), '#!/bin/sh\necho containerd v2.1.4\n', { mode: 0o755 });
  const withVersion2 = async (...args: readonly string[]): Promise<string> =>
    await host.run('sh', '-c', 'PATH=$HOME/v2:$PATH exec "$@"', 'sh', ...host.naruCommand, ...args);
  const reason = /containerd 2\.1\.4 starts no pod unless it has .*cgroup/u;
  await t.rejects(withVersion2('up', ...flags), { code: 2, stderr: reason });
  await t.rejects(withVersion2('doctor', '--runtime=containerd'), { code: 1, stdout: reason });
  t.notOk(existsSync(dataDir));
});

await t.test('nginx from a local registry answers through a Service on port 80 and an Ingress', async (t) => {
  t.match(await naru('up', '--detach', ...flags), /limits are not enforced/u);
  await kubectl('create', 'deployment', 'web', '--image=nginx');
  await kubectl('expose', 'deployment', 'web', '--port=80');
  await kubectl('create', 'ingress', 'web', '--rule=/*=web:80');
  t.match(await naru('load', 'busybox.tar'), /node-1: naru\.test\/busybox:1\nnode-2: /u);
  const script = 'trap "echo terminated >> /home/signals; exit" TERM; sleep 9999 & wait';
  await apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'client' },
    spec: {
      volumes: [{ name: 'home', hostPath: { path: home } }],
      containers: [
        {
          name: 'client',
          image: 'naru.test/busybox:1',
          command: ['sh', '-c', script],
          resources: { limits: { memory: '40Mi' } },
          volumeMounts: [{ name: 'home', mountPath: '/home' }],
        },
      ],
    },
  });
  t.match(await eventually(async () => await inPod('timeout 10 wget -qO- http://web/'), patient), /nginx/u);
  t.match(await throughIngress(), /nginx/u);
  const status = 'jsonpath={.status.loadBalancer.ingress[0].ip}:{.status.loadBalancer.ingress[0].ports[0].port}';
  await eventually(
    async () => (await kubectl('get', 'ingress/web', '-o', status)) === `127.0.0.1:${ingressPort}`,
    patient,
  );
});

await t.test('without cgroups, an event reports that limits are not enforced, and no usage is reported', async (t) => {
  const events = [
    'get',
    'events',
    '--field-selector=reason=NotEnforced',
    '-o=jsonpath={.items[*].involvedObject.name}',
  ];
  t.match(await eventually(async () => (await kubectl(...events)) || false, patient), /^client( client)*$/u);
  const node = await kubectl('get', 'pod/client', '-o=jsonpath={.spec.nodeName}');
  const { pods } = JSON.parse(await kubectl('get', '--raw', `/api/v1/nodes/${node}/proxy/stats/summary`)) as {
    readonly pods: unknown;
  };
  t.notMatch(JSON.stringify(pods), /usageCoreNanoSeconds|workingSetBytes/u);
});

await t.test('a node agent finds its logs, shares its mounts, and may ping', async (t) => {
  const volumes = [
    { name: 'logs', hostPath: { path: '/var/log' } },
    { name: 'pods', hostPath: { path: '/var/lib/kubelet/pods' } },
  ];
  const volumeMounts = [
    { name: 'logs', mountPath: '/var/log', readOnly: true },
    { name: 'pods', mountPath: '/var/lib/kubelet/pods', mountPropagation: 'Bidirectional' },
  ];
  const command = ['sh', '-c', 'cat /proc/sys/net/ipv4/ping_group_range; exec sleep 9999'];
  const agent = {
    name: 'c',
    image: 'naru.test/busybox:1',
    command,
    volumeMounts,
    securityContext: { privileged: true },
  };
  await apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'agent' }, spec: { volumes, containers: [agent] } });
  const readLog = ['exec', 'agent', '--', 'sh', '-c', 'cat /var/log/containers/agent_default_c-*.log'];
  t.match(await eventually(async () => await kubectl(...readLog), patient), /stdout F 0\t65536$/mu);
  await kubectl('delete', 'pod', 'agent', '--now');
});

await t.test('pods reach the host by its name, but not its localhost', async (t) => {
  await using _server = await serve(8000, LAN_ADDRESS);
  t.equal(await inPod('timeout 10 wget -qO- http://host.naru.internal:8000/'), `${LAN_ADDRESS}\n`);
  await t.rejects(inPod(`timeout 10 wget -qO- http://10.0.2.2:${REGISTRY_PORT}/`), { message: /Connection refused/u });
});

await t.test(
  'a NodePort that is taken on the host is reported, served once it is free, and kept by an upgrade',
  async (t) => {
    {
      await using _taken = await serve(NODE_PORT);
      await kubectl('create', 'service', 'nodeport', 'public', '--tcp=80:80', `--node-port=${NODE_PORT}`);
      await kubectl('set', 'selector', 'service/public', 'app=web');
      const events = ['get', 'events', '--field-selector=reason=FailedToOpenPort', '-o=jsonpath={.items[*].message}'];
      t.match(
        await eventually(async () => (await kubectl(...events)) || false, patient),
        /30080.*address already in use/u,
      );
    }
    t.match(await eventually(async () => await curl(`http://localhost:${NODE_PORT}/`), patient), /nginx/u);
    const containers = async (): Promise<string> => await kubectl('get', 'pods', '-o=jsonpath={..containerID}');
    const before = await containers();
    t.match(await naru('upgrade'), /all \d+ processes run/u);
    t.equal(await containers(), before, 'an upgrade keeps the containers and the published port');
    t.match(await curl(`http://localhost:${NODE_PORT}/`), /nginx/u);
    await kubectl('delete', 'service', 'public');
    await eventually(async () => !(await host.run('ss', '-ltn')).includes(`:${NODE_PORT} `), patient);
  },
);

await t.test('the commands work from outside the namespaces', async (t) => {
  t.match(await naru('doctor', '--runtime=containerd'), /^containerd: available.*\n {2}- .* limits are not enforced/u);
  t.match(await naru('image', 'list'), /busybox:1 .* loaded +node-1,node-2$/mu);
  t.match(await naru('leader'), /kv-1/u);
  t.match(await naru('status'), /kubelet-2 .*running/u);
  t.match(await naru('logs', 'scheduler'), /listening/u);
  t.match(await curl(/http:[^#]+/u.exec(await naru('dashboard'))?.[0] ?? ''), /<html/u);
  t.match(await naru('kill', 'scheduler'), /killed scheduler/u);
  t.match(await naru('restart', 'scheduler'), /restarted scheduler/u);
  t.match(await naru('backup', 'backup.db'), /MiB/u);
  await kubectl('create', 'configmap', 'after-backup');
});

await t.test(
  'after kill -9 of the supervisor, down terminates the pods gracefully and leaves no process',
  async (t) => {
    process.kill((await control.status()).supervisorPid, 'SIGKILL');
    t.match(await naru('down'), /stopped\n$/u);
    t.equal(await readFile(join(home, 'signals'), 'utf8'), 'terminated\n');
    t.strictSame(await leftovers(), []);
    await t.rejects(naru('down'), { code: 1, stderr: /no cluster is running/u });
    await t.rejects(naru('load', 'busybox.tar'), { code: 1, stderr: /no cluster is running/u });
    await t.rejects(host.runAsRoot(process.execPath, ...host.naruCommand.slice(1), 'up', `--data-dir=${dataDir}`), {
      code: 2,
      stderr: /was created without root/u,
    });
  },
);

await t.test(
  'a restored cluster starts; after kill -9 of RootlessKit it starts again, and Ctrl-C stops it',
  async (t) => {
    await naru('restore', 'backup.db');
    await naru('up', '--detach', '--timeout=5m');
    t.notMatch(await kubectl('get', 'configmaps'), /after-backup/u);
    t.match(await throughIngress(), /nginx/u);
    const before = (await host.processes()).filter(({ pid }) => pid !== registry.pid);
    for (const { pid } of before.filter(({ name }) => name === 'rootlesskit')) process.kill(pid, 'SIGKILL');
    await eventually(async () => !(await control.isRunning()), patient);

    const up = host.spawn(...host.naruCommand, 'up', '--timeout=5m');
    let output = '';
    up.stdout.on('data', (data: Buffer) => (output += data.toString()));
    const exited = once(up, 'close');
    await eventually(() => output.includes('Ctrl-C stops') || up.exitCode !== null, patient);
    t.match(output, /stopped what was left over/u);
    t.strictSame(
      (await host.processes()).filter(({ pid }) => before.some((each) => each.pid === pid)),
      [],
    );
    t.match(await throughIngress(), /nginx/u);
    // A terminal signals the whole process group.
    process.kill(-Number(up.pid), 'SIGINT');
    t.strictSame(await exited, [0, null]);
    t.strictSame(await leftovers(), []);
  },
);

await t.test('reset deletes the files of subordinate IDs, and those in a volume with --volumes', async (t) => {
  const owner = await host.runAsRoot('find', dataDir, '-uid', `+${host.uid}`, '-printf', '%U', '-quit');
  t.match(owner, /^\d+$/u);
  const volumes = join(dataDir, 'node-1', 'local-volumes');
  const script =
    'install -d -o "$1" -g "$1" "$0"; install -d -o "$2" -g "$2" -m 700 "$0/pvc-a"; touch "$0/pvc-a/file"; chown "$2:$2" "$0/pvc-a/file"';
  await host.runAsRoot('sh', '-ec', script, volumes, String(host.uid), owner);
  t.match(await naru('reset'), /^deleted the cluster in .*\nkept these volumes.*\n.*pvc-a\n/u);
  t.equal(await naru('reset', '--volumes'), `deleted ${dataDir}\n`);
  t.notOk(existsSync(dataDir));
});
