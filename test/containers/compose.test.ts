/** The README's compose commands, in their order, and then what else happens to such a cluster. */
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { ensureContainerd } from '../../scripts/programs.ts';
import { dashboardUrlIn } from '../e2e/browser.ts';
import { wholeStore } from '../e2e/cluster-status.ts';
import { ComposeProject, ports } from './compose-project.ts';
import { tourDashboard } from '../e2e/dashboard-tour.ts';
import { commandsOf, normalizeOutput, textOf } from '../e2e/manual.ts';
import { killComponents, reboot } from './misfortunes.ts';
import type { Terminal } from '../e2e/shell-session.ts';
import { Tickets } from './tickets.ts';
import { followTutorial } from '../e2e/tutorial.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 19_100;
const patiently = { deadlineMs: 300_000 } as const;
const NGINX = /Welcome to nginx/u;
const ingress = `http://127.0.0.1:${ports.http}/`;
// It shares two cores with other system tests.
t.setTimeout(55 * 60_000);

const noContainerd = (await ensureContainerd()) === undefined && 'container nodes need root and containerd';
const opened = await ComposeProject.open();
if (opened === undefined) {
  t.plan(0, 'no Docker engine with Compose answers, and none can be started: that needs Debian and root');
  process.exit(0);
}
const project = opened;
const { shell, engine, dir } = project;
t.teardown(async () => await project[Symbol.asyncDispose]());

const type = async (command: string): Promise<string> => await shell.type(command);
/** All output of a command that must fail. */
const failure = async (command: string): Promise<string> => await type(`if ${command} 2>&1; then exit 1; fi`);
const lines = async (command: string): Promise<string[]> =>
  (await type(command)).split('\n').filter((each) => each !== '');
const answer = async (args: string): Promise<string> =>
  await eventually(async () => await type(`curl -sf -m 5 ${args}`), patiently);
const withOwnPorts = (command: string): string =>
  command.replaceAll('6443', String(ports.api)).replaceAll('6448', String(ports.http));
const published = (nodePort: string | number): string =>
  `http://127.0.0.1:${Number(nodePort) - 30_080 + ports.firstNodePort}/`;

/** Waits for the ready line of the container's current start. */
async function ready(): Promise<void> {
  const container = '$(docker compose ps --quiet naru)';
  const log = `docker logs --since $(docker inspect --format '{{.State.StartedAt}}' ${container}) ${container}`;
  await eventually(async () => (await type(log)).includes('The cluster is ready'), patiently);
}

async function upAndReady(): Promise<void> {
  await type('docker compose up --detach');
  await ready();
}

/** Requests nginx through the Ingress until `during` has ended. */
async function underTraffic(during: () => Promise<void>): Promise<{ served: number; failures: string[] }> {
  const done = new AbortController();
  const result = { served: 0, failures: [] as string[] };
  const traffic = (async () => {
    for (; !done.signal.aborted; await delay(10)) {
      const text = await request(ingress, { reset: true }).then(async ({ body }) => await body.text(), String);
      if (NGINX.test(text)) result.served++;
      else result.failures.push(text);
    }
  })();
  await during().finally(() => done.abort());
  await traffic;
  return result;
}

await t.test("the README's commands", async (t) => {
  await project.prepare();
  let up: Terminal | undefined;
  /** What each command must show; all others must succeed. */
  const expected: readonly (readonly [RegExp, (t: Test, command: string) => Promise<unknown>])[] = [
    [
      /^docker compose up$/u,
      async (_, command) => {
        up = shell.open(command);
        await up.sees(/The cluster is ready/u);
      },
    ],
    [/\/nodes$/u, async (t, command) => t.match(await type(command), /"node-1"[^]*"node-2"/u, command)],
    [/^curl http:/u, async (t, command) => t.match(await answer(command.slice('curl'.length)), NGINX, command)],
    [
      /compose kill .* leader/u,
      async (t, command) => {
        const members = ['kv-1', 'kv-2', 'kv-3'];
        let killed = '';
        const { served, failures } = await underTraffic(async () => {
          await type(command);
          const running = await lines('docker compose ps --services');
          killed = members.filter((each) => !running.includes(each)).join();
          await up?.sees(new RegExp(`kv-\\d is the leader \\(term \\d+\\) · ${killed} is down · writes succeed`, 'u'));
        });
        t.match(up?.shown, `${killed} is the leader`, `${killed} was the leader`);
        t.strictSame(failures, [], 'no request failed during the election');
        t.ok(served > 0, `${served} were served`);
        t.match(await type('docker compose exec -T naru naru status'), new RegExp(`^${killed} +kv +unavailable`, 'mu'));
        t.notOk((await lines('docker compose ps --services')).includes(killed), 'it stays down');
      },
    ],
    [
      /compose start kv-/u,
      async (t, command) => {
        await type(command);
        await up?.sees(/ is down[^]*3 of 3/u);
        const shown = normalizeOutput(up?.shown ?? '');
        for (const line of normalizeOutput(await textOf('README.md', 'Watch a failover')).split('\n'))
          t.match(shown, line, 'the README shows real output');
      },
    ],
    [/pod\.yaml$/u, async (t, command) => t.match(await type(command), /"kind": ?"Pod"/u, command)],
    [
      /watch=true/u,
      async (_, command) => {
        const watch = shell.open(`${command} --silent`);
        await watch.sees(/\{"type":"(ADDED|MODIFIED)".*"name":"ferry".*"phase":"Running"/u);
        await watch.interrupt();
      },
    ],
    [
      /naru status$/u,
      async (_, command) =>
        await eventually(async () =>
          /running +leader[^]*^node-2 +node +running/mu.test(await type(`${command} < /dev/null`)),
        ),
    ],
    [
      /--scale apiserver=3$/u,
      async (t, command) => {
        const before = await lines('docker compose ps --quiet');
        await type(command);
        t.equal((await lines('docker compose ps --quiet apiserver')).length, 3, command);
        const after = await lines('docker compose ps --quiet');
        t.strictSame(
          before.filter((each) => !after.includes(each)),
          [],
          'new files in the checkout recreate no container',
        );
      },
    ],
    [
      /compose down$/u,
      async (t, command) => {
        const before = up?.shown.length;
        await type(command);
        t.equal((await type('docker compose ps --quiet')).trim(), '', 'the last one stops everything');
        await up?.interrupt();
        t.notMatch(up?.shown.slice(before), /are down|fail|exited with code [^0]/u, '`down` reports no error');
        t.notMatch(up?.shown, /"level"|^\S* *\| +at /mu, 'the terminal shows no component log and no stack trace');
      },
    ],
  ];
  const commands = [
    ...(await commandsOf('README.md', 'Run it with Docker Compose')),
    ...(await commandsOf('README.md', 'Watch a failover')),
    ...(await commandsOf('docs/compose.md', 'Everyday commands')),
  ].map(withOwnPorts);
  for (const [pattern] of expected)
    t.ok(
      commands.some((each) => pattern.test(each)),
      `${String(pattern)} is in the manual`,
    );
  for (const command of commands) {
    t.comment(command);
    const check = expected.find(([pattern]) => pattern.test(command))?.[1];
    await (check === undefined ? type(command) : check(t, command));
  }
});

interface PodList {
  readonly items: readonly {
    readonly status?: {
      readonly conditions?: readonly { readonly type: string; readonly status: string }[];
      readonly containerStatuses?: readonly { readonly restartCount: number }[];
    };
  }[];
}

const pods = async (): Promise<PodList['items']> =>
  (JSON.parse(await type('k $API/api/v1/namespaces/default/pods')) as PodList).items;

async function allReady(count: number): Promise<void> {
  await eventually(async () => {
    const items = await pods();
    const ready = items.filter(({ status }) =>
      status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True'),
    );
    if (items.length !== count || ready.length < count)
      throw new Error(`${ready.length} of ${items.length} are ready, want ${count}`);
  }, patiently);
}

/** An answer may be lost where a server is restarted; the next try finds the object then. */
const written = /"ConfigMap"|"AlreadyExists"/u;
const write = async (name: string): Promise<string> =>
  await type(
    `k $API/api/v1/namespaces/default/configmaps -H 'content-type: application/json' -d '{"metadata":{"name":"${name}"}}'`,
  );

await t.test('a port that is taken is named before anything starts, with its variable', async (t) => {
  for (const [variable, port] of [['NARU_API_PORT', ports.api] as const, ['NARU_HTTP_PORT', ports.http] as const]) {
    await using taken = createServer().listen({ host: '127.0.0.1', port });
    await once(taken, 'listening');
    const command =
      variable === 'NARU_API_PORT' ? 'docker compose up' : 'docker compose run --rm -T preflight < /dev/null';
    t.match(
      await failure(command),
      new RegExp(`Port ${port} is already in use.*${variable}=\\d+ docker compose up`, 'u'),
    );
    t.equal((await type('docker compose ps --quiet')).trim(), '', 'nothing runs');
  }
});

const inCompose = {
  naru: async (...args: readonly string[]): Promise<string> =>
    await type(`docker compose exec -T naru naru ${args.join(' ')} < /dev/null`),
};
const terminal = async (): Promise<string> => await type('docker compose logs naru');

await t.test(
  'a second start keeps the data, replaces a lost member, and is ready only when the nodes run',
  async (t) => {
    // Earlier releases had no volume `store`.
    await type('docker compose down && docker volume rm naru-test_kv-1 naru-test_store');
    await type('docker compose up --detach $(docker compose config --services | grep -v node-)');
    await eventually(
      async () => (await type('docker compose logs naru')).includes('waiting for 2 of 2 nodes'),
      patiently,
    );
    t.notMatch(await type('docker compose logs naru'), /is ready/u, 'the stored Ready conditions do not count');
    await type('docker compose up --detach --wait');
    await ready();
    t.match(await type('k $API/api/v1/namespaces/default/pods/ferry'), /"kind": ?"Pod"/u);
    await allReady(1 + 2);
    await wholeStore(inCompose);
    t.match(await terminal(), /kv-1 has lost its data; replacing it[^]*kv-1 has been replaced/u);
  },
);

await t.test('a damaged member leaves the cluster degraded until the printed command replaces it', async (t) => {
  const [, before] = await wholeStore(inCompose);
  const damage = 'printf XXXXXXXX | dd of=$(ls /data/member/wal/*.wal | head -1) bs=1 seek=9000 conv=notrunc';
  await type(`docker compose exec -T kv-2 bash -c '${damage}' < /dev/null 2>&1`);
  await type('docker compose restart kv-2 naru');
  await ready();
  const [, command = 'false'] =
    /degraded: 2 of 3[^]*: (docker compose exec .* replace kv-2)/u.exec(await terminal()) ?? [];
  t.match(await type(`${command} < /dev/null`), /replaced kv-2/u, command);
  t.not((await wholeStore(inCompose))[1]?.id, before?.id);
  t.match(await type('docker compose exec -T kv-2 ls /data < /dev/null'), /^member\.replaced-/mu);
});

await t.test('the host reaches what it reaches with `naru up`', async (t) => {
  t.match(await answer(`--insecure https://127.0.0.1:${ports.https}/`), NGINX, 'an Ingress over HTTPS');
  for (const kind of ['NodePort', 'LoadBalancer']) {
    const name = kind.toLowerCase();
    await type(`kubectl expose deployment web --name=${name} --type=${kind} --port=80`);
    const nodePort = await type(`kubectl get service ${name} -o 'jsonpath={.spec.ports[0].nodePort}'`);
    t.match(await answer(published(nodePort)), NGINX, `a ${kind} Service at its allocated port ${nodePort}`);
  }
  await type('kubectl create service nodeport unpublished --tcp=80 --node-port=32767');
  t.match(await eventually(async () => await type('kubectl top node node-2'), patiently), /^node-2 +\d+m/mu);
  const name = 'kubernetes.default.svc.cluster.local';
  t.match(await type(`k --resolve ${name}:${ports.api}:127.0.0.1 https://${name}:${ports.api}/version`), /gitVersion/u);
  t.match(
    await type('kubectl -n kube-system get configmap extension-apiserver-authentication -o yaml'),
    /requestheader-client-ca-file/u,
  );
  t.match(await type('k $API/api/v1/namespaces/default/services/web:80/proxy/'), NGINX, 'the API server reaches pods');
  const roots = await type('docker compose exec -T node-1 cat /etc/ssl/certs/ca-certificates.crt');
  t.ok(roots.includes(await type('docker compose exec -T node-1 cat /etc/ssl/certs/ISRG_Root_X1.pem')), 'public roots');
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
  await type(`kubectl apply -f ${policy}`);
  const nodePort = await type("kubectl get service nodeport -o 'jsonpath={.spec.ports[0].nodePort}'");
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

await t.test('restarted nodes start each container once more, and only once', async (t) => {
  const restarts = async (): Promise<readonly (number | undefined)[]> =>
    (await pods()).map(({ status }) => status?.containerStatuses?.[0]?.restartCount);
  const before = await restarts();
  await type('docker compose restart node-1 node-2');
  await eventually(async () => {
    const now = await restarts();
    if (now.some((each, i) => each !== (before[i] ?? 0) + 1)) throw new Error(`${now.join()} after ${before.join()}`);
  }, patiently);
  t.notOk(
    (await type('k $API/api/v1/namespaces/default/pods')).includes('1970-'),
    'no end before there were containers',
  );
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

await t.test('without quorum, curl, kubectl and the terminal report the cause', async (t) => {
  const cause = /2 of 3 members of the store are down/u;
  await type('docker compose kill kv-1 kv-2');
  t.match(await write('two-down'), cause);
  t.match(await failure('kubectl get pods'), cause);
  await eventually(async () => cause.test(await type('docker compose logs naru')));
  await type('docker compose start kv-1 kv-2');
  await eventually(async () => written.test(await write('all-up')), patiently);
});

await t.test('the dashboard', async (t) => {
  const url = dashboardUrlIn(await inCompose.naru('dashboard'));
  t.match(await terminal(), `dashboard: ${url}`, 'the terminal shows the same URL');
  t.match(await type('docker compose port naru 6470'), /^127\.0\.0\.1:16470$/mu, 'it is published only on loopback');
  await tourDashboard(t, { url, runCommand: type });
  await type('kubectl delete namespace naru-demo');
});

await t.test('the tutorial, with the changes that it lists for Compose', async (t) => {
  await followTutorial(t, {
    run: type,
    adapt: ({ script, output }) => {
      if (script.includes('$IP')) return undefined;
      const adapted = withOwnPorts(script)
        .replace('PEM=.naru/admin.pem', 'docker compose cp naru:/naru/admin.pem . 2>/dev/null && PEM=admin.pem')
        .replace('http://127.0.0.1:30080/', published(30_080))
        .replace('npx naru leader', 'docker compose exec -T naru naru leader </dev/null')
        .replace('npx naru kill', '2>/dev/null docker compose kill')
        .replaceAll('npx naru restart', '2>/dev/null docker compose start');
      // Compose reports its progress on stderr, in its own words.
      return { script: adapted, output: script.includes('npx naru') ? '' : output };
    },
  });
});

await t.test('an application from loaded images survives a lost node, a restore and an engine restart', async (t) => {
  const loaded = await lines('docker save tickets:1 postgres:17 | docker compose exec -T naru naru load -');
  t.strictSame(
    loaded.toSorted(),
    ['node-1', 'node-2'].flatMap((node) =>
      ['postgres:17', 'tickets:1'].map((each) => `${node}: docker.io/library/${each}`),
    ),
  );
  // Docker does not keep the order between stdout and stderr.
  const printed = await type('gzip < registry/image.tar | docker compose exec -T node-1 naru load - 2>&1');
  t.match(printed, /^node-1: docker.io\/library\/nginx:latest$/mu, 'one node can be loaded alone, and from gzip');
  t.match(printed, /imagePullPolicy/u, 'with a hint about the tag');
  const tickets = new Tickets(published(30_081).slice(0, -1), async (args) => await type(`kubectl -n tickets ${args}`));
  await type('kubectl create namespace tickets');
  await tickets.start();
  await tickets.survivesChange(t);
  const node = await type('kubectl -n tickets get pod database-0 -o jsonpath={.spec.nodeName}');
  await type('kubectl create service nodeport web-fixed --tcp=80 --node-port=30080');
  await type('kubectl set selector service web-fixed app=web');
  await type(`docker compose kill ${node}`);
  t.match(await answer(published(30_080)), NGINX, 'without one of the nodes');
  t.match(
    await failure('docker compose exec -T naru naru load - < registry/image.tar'),
    new RegExp(`${node}: the node is not running`, 'u'),
  );
  await type(`docker compose start ${node}`);
  await tickets.hasAll(t, 'after its node was killed');
  await type('docker compose kill kube-proxy');
  t.match(await answer(published(30_080)), NGINX, 'without the service kube-proxy');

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
  await t.test('the engine restarts', { skip }, async (t) => {
    const before = (await lines('docker compose ps --quiet')).toSorted();
    await engine?.restart();
    await ready();
    t.strictSame((await lines('docker compose ps --quiet')).toSorted(), before, 'every container runs again');
    await tickets.hasAll(t, 'after the engine was restarted');
    t.match(await answer(ingress), NGINX);
  });
});

await t.test('unprivileged nodes, built from changed sources', async (t) => {
  await type('docker compose down');
  await project.override(['docker-compose.processes.yml']);
  const source = join(dir, 'packages', 'naru', 'src', 'compose', 'front-service.ts');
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
  await type('docker compose up -d --scale apiserver=3');
  t.equal((await lines('docker compose ps --quiet apiserver')).length, 3);
  t.match(await eventually(async () => await type('kubectl top node node-1'), patiently), /^node-1 +\d+m/mu);
  await type('docker compose down --volumes');
  t.strictSame(await lines('docker ps --quiet --filter label=com.docker.compose.project=naru-test'), []);
});

await t.test('the same images on nodes of this machine', { skip: noContainerd }, async (t) => {
  const flags = ['--runtime=containerd', '--nodes=2'];
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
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
  await reboot(cluster, 2);
  await tickets.hasAll(t, 'after the machine was restarted');
});
