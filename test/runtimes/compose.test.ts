// Docker Compose beyond the main path of test/containers/compose.test.ts. The README's commands create the cluster and its workloads.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { dashboardUrlIn } from '../e2e/browser.ts';
import { wholeStore } from '../e2e/cluster-status.ts';
import { tourDashboard } from '../e2e/dashboard-tour.ts';
import { followTutorial } from '../e2e/tutorial.ts';
import {
  ComposeProject,
  ingress,
  NGINX,
  patiently,
  ports,
  published,
  withOwnPorts,
  written,
} from '../containers/compose-project.ts';
import { followReadme } from '../containers/compose-readme.ts';
import { appendToVolumes } from '../containers/volume-writer.ts';
import { killComponents, reboot } from './cluster-faults.ts';
import { buildImages, Tickets } from './tickets.ts';

const root = join(import.meta.dirname, '..', '..');
const noContainerd = (await ensureContainerd()) === undefined && 'container nodes need root and containerd';
const project = await ComposeProject.open(t);
const { dir, engine, type, failure, lines, answer, terminal, write, pods, allReady, ready } = project;

async function upAndReady(): Promise<void> {
  await type('docker compose up --detach');
  await ready();
}

await project.prepare();

await t.test("the README's commands work, and their cluster starts again", async (t) => {
  await followReadme(t, project);
  await upAndReady();
  await allReady(1 + 2);
});

await t.test('a damaged member leaves the cluster degraded until the printed command replaces it', async (t) => {
  const [, before] = await wholeStore(project);
  const damage = 'printf XXXXXXXX | dd of=$(ls /data/member/wal/*.wal | head -1) bs=1 seek=9000 conv=notrunc';
  await type(`docker compose exec -T kv-2 bash -c '${damage}' < /dev/null 2>&1`);
  await type('docker compose restart kv-2 naru');
  await ready();
  const [, command = 'false'] =
    /degraded: 2 of 3[^]*: (docker compose exec .* replace kv-2)/u.exec(await terminal()) ?? [];
  t.match(await type(`${command} < /dev/null`), /replaced kv-2/u, command);
  t.not((await wholeStore(project))[1]?.id, before?.id);
  t.match(await type('docker compose exec -T kv-2 ls /data < /dev/null'), /^member\.replaced-/mu);
});

await t.test('a NetworkPolicy selects the ingress, and pods reach it', async (t) => {
  const [policy, relay] = [join(dir, 'policy.yaml'), join(dir, 'relay.yaml')];
  await writeFile(
    policy,
    `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: only-ingress }
spec:
  podSelector: { matchLabels: { app: web } }
  ingress: [{ from: [{ namespaceSelector: {}, podSelector: { matchLabels: { app.kubernetes.io/name: naru-ingress } } }] }]
`,
  );
  await type('kubectl expose deployment web --name=side-door --type=NodePort --port=80');
  const nodePort = await type("kubectl get service side-door -o 'jsonpath={.spec.ports[0].nodePort}'");
  t.match(await answer(published(nodePort)), NGINX);
  await type(`kubectl apply -f ${policy}`);
  await eventually(
    async () => (await type(`curl -sf -m 2 ${published(nodePort)} || echo blocked`)).trim() === 'blocked',
    patiently,
  );
  // This drops its established connections, and may change its address.
  await type('docker compose restart ingress');
  t.match(await answer(ingress), NGINX);

  const address = (await type('docker compose exec -T ingress hostname -i < /dev/null')).trim();
  const status = "kubectl get ingress web -o 'jsonpath={.status.loadBalancer.ingress}'";
  await eventually(async () => (await type(status)).includes(`"${address}"`), patiently);
  const tcp = [ports.http, ports.https].map((port) => ({ port, protocol: 'TCP' }));
  t.strictSame(JSON.parse(await type(status)), [{ ip: '127.0.0.1', ports: tcp }, { ip: address }]);
  // The image has no HTTP client other than nginx itself.
  await writeFile(
    relay,
    `apiVersion: v1
kind: ConfigMap
metadata: { name: relay }
data:
  nginx.conf: 'daemon off; events {} http { server { listen 80; location / { proxy_pass http://${address}; } } }'
---
apiVersion: v1
kind: Pod
metadata: { name: relay }
spec:
  containers:
    - { name: relay, image: nginx, command: [/usr/sbin/nginx, -c, /relay/nginx.conf], volumeMounts: [{ name: relay, mountPath: /relay }] }
  volumes: [{ name: relay, configMap: { name: relay } }]
`,
  );
  await type(`kubectl apply -f ${relay}`);
  const relayed = 'k -m 10 $API/api/v1/namespaces/default/pods/relay:80/proxy/';
  t.ok(await eventually(async () => NGINX.test(await type(relayed)), patiently));
  await type(`kubectl delete -f ${policy} -f ${relay}`);
});

await t.test('a restart of the nodes restarts each container exactly once', async (t) => {
  const restarts = async (): Promise<readonly (number | undefined)[]> =>
    (await pods()).map(({ status }) => status?.containerStatuses?.[0]?.restartCount);
  const before = await restarts();
  await type('docker compose restart node-1 node-2');
  await eventually(async () => {
    const now = await restarts();
    if (now.some((each, i) => each !== (before[i] ?? 0) + 1)) throw new Error(`${now.join()} after ${before.join()}`);
  }, patiently);
  t.notOk((await type('k $API/api/v1/namespaces/default/pods')).includes('1970-'), 'no status has a zero timestamp');
});

await t.test('any service can be restarted', async (t) => {
  const services = (await lines('docker compose ps --services')).filter((each) => each !== 'registry').toSorted();
  t.ok(services.length > 10);
  for (const service of services) {
    await type(`docker compose restart ${service}`);
    await eventually(async () => written.test(await write(`after-${service}`)), patiently);
  }
  await allReady(1 + 2);
  t.match(await answer(ingress), NGINX);
  await ready();
});

await t.test('the dashboard works through its published port', async (t) => {
  const url = dashboardUrlIn(await project.naru('dashboard'));
  t.match(await terminal(), containing(`dashboard: ${url}`), 'the terminal shows the same URL');
  t.match(
    await type('docker compose port naru 6470'),
    new RegExp(`^127\\.0\\.0\\.1:${ports.dashboard}$`, 'mu'),
    'the dashboard is published only on loopback',
  );
  await tourDashboard(t, { url, runCommand: type });
  await type('kubectl delete namespace naru-demo');
});

await t.test('the tutorial works with the changes that it lists for Compose', async (t) => {
  await followTutorial(t, {
    run: type,
    adapt: ({ script, output }) => {
      const adapted = withOwnPorts(script)
        .replace('PEM=.naru/admin.pem', 'docker compose cp naru:/naru/admin.pem . 2>/dev/null && PEM=admin.pem')
        .replace('http://127.0.0.1:30080/', published(30_080))
        .replace('naru leader', 'docker compose exec -T naru naru leader </dev/null')
        .replace('naru kill', '2>/dev/null docker compose kill')
        .replaceAll('naru restart', '2>/dev/null docker compose start');
      // Compose reports its progress on stderr, in its own words.
      return { script: adapted, output: /^naru /mu.test(script) ? '' : output };
    },
  });
});

await t.test('an application from loaded images survives a lost node, a restore and an engine restart', async (t) => {
  await buildImages(project.build, { dir, flags: project.buildFlags });
  const loaded = await lines('docker save tickets:1 postgres:17 | docker compose exec -T naru naru load -');
  t.strictSame(
    loaded.toSorted(),
    ['node-1', 'node-2'].flatMap((node) =>
      ['postgres:17', 'tickets:1'].map((each) => `${node}: docker.io/library/${each}`),
    ),
  );
  // Docker does not keep the order between stdout and stderr.
  const printed = await type('gzip < registry/image.tar | docker compose exec -T node-1 naru load - 2>&1');
  t.match(
    printed,
    /^node-1: docker.io\/library\/nginx:latest$/mu,
    'a gzipped archive can be loaded into a single node',
  );
  t.match(printed, /imagePullPolicy/u, 'the output has a hint about imagePullPolicy');
  const tickets = new Tickets(published(30_081).slice(0, -1), async (args) => await type(`kubectl -n tickets ${args}`));
  await type('kubectl create namespace tickets');
  await tickets.start();
  await tickets.survivesChange(t);
  const node = await type('kubectl -n tickets get pod database-0 -o jsonpath={.spec.nodeName}');
  await type('kubectl create service nodeport web-fixed --tcp=80 --node-port=30080');
  await type('kubectl set selector service web-fixed app=web');
  await type(`docker compose kill ${node}`);
  t.match(await answer(published(30_080)), NGINX, 'the NodePort answers while a node is down');
  t.match(
    await failure('docker compose exec -T naru naru load - < registry/image.tar'),
    new RegExp(`${node}: the node is not running`, 'u'),
  );
  await type(`docker compose start ${node}`);
  await tickets.hasAll(t, 'after its node was killed');
  await type('docker compose kill kube-proxy');
  t.match(await answer(published(30_080)), NGINX, 'the NodePort answers while the kube-proxy service is down');

  await type('docker compose exec -T naru naru backup - > cluster.db');
  t.match(await type('docker compose exec -T naru node dist/naru.mjs backup /tmp/c.db --data-dir /naru'), /MiB/u);
  await type('kubectl create configmap after-backup');
  t.match(await failure('docker compose run --rm -T restore < cluster.db'), /kv-1 is running/u);
  await type('docker compose down');
  await type('docker compose run --rm -T backup < /dev/null > stopped.db');
  await type('grep -q after-backup stopped.db && docker compose run --rm -T restore < stopped.db');
  t.match(await failure('head -c 100000 cluster.db | docker compose run --rm -T restore'), /no data was changed/u);
  await type('docker compose run --rm -T restore < cluster.db');
  await upAndReady();
  await tickets.hasAll(t, 'after down, restore and up');
  t.match(await failure('kubectl get configmap after-backup'), /NotFound/u);

  const skip = engine === undefined && "the machine's own Docker engine is not restarted";
  await t.test('the cluster recovers from a restart of the Docker engine', { skip }, async (t) => {
    const before = (await lines('docker compose ps --quiet')).toSorted();
    await engine?.restart();
    await ready();
    t.strictSame((await lines('docker compose ps --quiet')).toSorted(), before, 'every container runs again');
    await tickets.hasAll(t, 'after the engine was restarted');
    t.match(await answer(ingress), NGINX);
  });
});

await t.test('unprivileged nodes work, and changed sources are rebuilt', async (t) => {
  await type('docker compose down');
  await project.override(['docker-compose.processes.yml']);
  const source = join(dir, 'packages', 'naru', 'src', 'places', 'compose', 'front-service.ts');
  await writeFile(source, (await readFile(source, 'utf8')).replace('In another terminal', 'Rebuilt'));
  t.match(
    await failure('docker compose up'),
    /has nodes that run images[^]*COMPOSE_FILE=docker-compose.yml docker compose up/u,
  );
  await type('docker compose down --volumes --remove-orphans');
  await upAndReady();
  t.match(await type('docker compose logs naru'), /The cluster is ready. Rebuilt/u);
  const rights = "docker inspect --format '{{.HostConfig.CapAdd}}' $(docker compose ps --quiet)";
  t.strictSame(new Set(await lines(rights)), new Set(['[]']), 'no container has added capabilities');
  await type('docker compose cp naru:/naru/admin.kubeconfig .');
  await type('kubectl apply -f examples/hello.yaml -f examples/ingress.yaml');
  await type('kubectl rollout status deployment/hello --timeout=120s');
  t.match(await answer(published(30_080)), /^hello from hello-/u);
  t.match(await answer(`-H 'host: hello.example' ${ingress}`), /^hello from hello-/u);
  const writer = { type, image: 'host', shell: 'sh', hostPaths: ['/data/x', '/mnt/x', '/srv/x', '/var/lib/foo'] };
  await appendToVolumes(writer, 'before');
  t.match(await failure('docker compose exec -T kubelet-1 mkdir /storage'), /Read-only file system/u);
  await type('kubectl run refused --image=busybox --command -- true');
  await type('docker compose down');
  await upAndReady();
  t.match(await type('docker compose logs naru'), /default: pod\/refused \(busybox\)\n.*NARU_HOST_IMAGES=/u);
  await type('kubectl delete pod refused');
  t.strictSame(await appendToVolumes(writer, 'after'), Array(5).fill('before after'), 'the volumes keep their data');
  await type('docker compose up -d --scale apiserver=3');
  t.equal((await lines('docker compose ps --quiet apiserver')).length, 3);
  t.match(await eventually(async () => await type('kubectl top node node-1'), patiently), /^node-1 +\d+m/mu);
  await type('docker compose down --volumes');
  t.strictSame(await lines('docker ps --quiet --filter label=com.docker.compose.project=naru-test'), []);
});

await t.test(
  'the same application survives faults on container nodes of the host',
  { skip: noContainerd },
  async (t) => {
    const flags = ['--runtime=containerd', '--nodes=2'];
    await using cluster = await ProcessCluster.start({ flags });
    const naru = `${process.execPath} ${join(root, 'packages', 'naru', 'src', 'main.ts')}`;
    const loaded = await lines(`docker save tickets:1 postgres:17 | ${naru} load - --data-dir ${cluster.dataDir}`);
    t.equal(loaded.length, 2 * 2, 'stdin reaches both nodes');
    const kubectl = async (args: string): Promise<string> => await cluster.kubectl(...args.split(' '));
    const tickets = new Tickets('http://127.0.0.1:30081', kubectl);
    await tickets.start();
    await tickets.survivesChange(t);
    const node = await cluster.kubectl('get', 'pod', 'database-0', '-o', 'jsonpath={.spec.nodeName}');
    await cluster.naru('kill', node);
    await cluster.naru('restart', node);
    await tickets.hasAll(t, 'after its node was killed');
    await cluster.naru('down');
    await cluster.up();
    await tickets.hasAll(t, 'after the cluster was stopped and started');
    await cluster.kubectl('delete', 'pod', 'database-0', '--force', '--grace-period=0');
    await tickets.hasAll(t, 'after the database was deleted by force');
    await killComponents(cluster);
    await tickets.hasAll(t, 'after kubelets and the controller-manager were killed');
    await reboot(cluster);
    await tickets.hasAll(t, 'after the machine was restarted');
  },
);
