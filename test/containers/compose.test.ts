// The main path of Docker Compose: the README's commands, a second start, and a lost quorum. test/runtimes/compose.test.ts has the rest.
import { once } from 'node:events';
import { createServer } from 'node:net';
import t, { containing } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { wholeStore } from '../e2e/cluster-status.ts';
import { ComposeProject, NGINX, patiently, ports, published, written } from './compose-project.ts';
import { followReadme } from './compose-readme.ts';
import { podWithDevice } from './subjects/devices.ts';
import { BUSYBOX_IMAGE } from './busybox-image.ts';
import { appendToVolumes } from './volume-writer.ts';

const project = await ComposeProject.open(t);
const { type, failure, answer, terminal, write, allReady, ready } = project;
await project.prepare();

await t.test("the README's commands work", async (t) => await followReadme(t, project));
// The other tests need its cluster and aliases, and their failures would bury the cause.
if (!t.passing()) throw new Error("the README's commands failed");

await t.test('a port conflict is reported with the variable to set, before anything starts', async (t) => {
  for (const [variable, port] of [['NARU_API_PORT', ports.api] as const, ['NARU_HTTP_PORT', ports.http] as const]) {
    await using taken = createServer().listen({ host: '127.0.0.1', port });
    await once(taken, 'listening');
    const command =
      variable === 'NARU_API_PORT' ? 'docker compose up' : 'docker compose run --rm -T preflight < /dev/null';
    t.match(
      await failure(command),
      new RegExp(`Port ${port} is already in use.*${variable}=\\d+ docker compose up`, 'u'),
    );
    t.equal((await type('docker compose ps --quiet')).trim(), '', 'no container runs');
  }
});

await t.test('a changed API port also moves the other default ports', async (t) => {
  const config = await type('env -u NARU_HTTP_PORT -u NARU_HTTPS_PORT -u NARU_DASHBOARD_PORT docker compose config');
  for (const port of [16_448, 16_449, 16_470]) t.match(config, containing(`published: "${port}"`));
});

await t.test(
  'a second start keeps the data, replaces a lost member, and is ready only when the nodes run',
  async (t) => {
    // Earlier releases had no volume `store`.
    await type('docker compose down && docker volume rm naru-test_kv-1 naru-test_store');
    await type('docker compose up --detach $(docker compose config --services | grep -v node-)');
    await eventually(
      async () => (await type('docker compose logs naru')).includes('waiting for nodes to be Ready'),
      patiently,
    );
    t.notMatch(await type('docker compose logs naru'), /is ready/u, 'stale Ready conditions are ignored');
    await type('docker compose up --detach --wait || ! docker compose logs --timestamps --tail=20 naru >&2');
    await ready();
    t.match(await type('k $API/api/v1/namespaces/default/pods/ferry'), /"kind": ?"Pod"/u);
    await allReady(1 + 2);
    await wholeStore(project);
    t.match(await terminal(), /kv-1 has lost its data; replacing it[^]*kv-1 has been replaced/u);
  },
);

await t.test('the host reaches Ingresses, NodePorts, metrics and pods, as with `naru up`', async (t) => {
  t.match(await answer(`--insecure https://127.0.0.1:${ports.https}/`), NGINX, 'an Ingress answers over HTTPS');
  for (const kind of ['NodePort', 'LoadBalancer']) {
    const name = kind.toLowerCase();
    await type(`kubectl expose deployment web --name=${name} --type=${kind} --port=80`);
    const nodePort = await type(`kubectl get service ${name} -o 'jsonpath={.spec.ports[0].nodePort}'`);
    t.match(await answer(published(nodePort)), NGINX, `a ${kind} Service answers at its allocated port ${nodePort}`);
  }
  t.match(await terminal(), /cannot reach a Service's EXTERNAL-IP/u);
  t.match(await type('docker compose exec -T node-1 curl -sS localhost:10249/proxyMode'), /^(?:nf|ip)tables$/u);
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
  t.ok(
    roots.includes(await type('docker compose exec -T node-1 cat /etc/ssl/certs/ISRG_Root_X1.pem')),
    'the node trusts the public root CAs',
  );
});

await t.test('the service naru lists the control plane for Prometheus, and forwards scrapes', async (t) => {
  const token = (await type('kubectl create token default')).trim();
  await type(
    'kubectl create clusterrolebinding scraper --clusterrole=system:monitoring --serviceaccount=default:default',
  );
  const curl = `docker compose exec -T node-1 curl -sSf --cacert /naru/.naru/pki/ca.crt --oauth2-bearer ${token} https://naru:6471`;
  const targets = await eventually(async () => await type(`${curl}/targets`), patiently);
  const names = [
    'kv-1',
    'kv-2',
    'kv-3',
    'controller-manager',
    'scheduler',
    'metrics-server',
    'cluster-dns',
    'ingress',
    'kube-proxy',
  ];
  t.strictSame([...(targets.match(/(?<=\/metrics\/)[^"]+/gu) ?? [])], names);
  for (const name of names) t.match(await type(`${curl}/metrics/${name}`), /^process_start_time_seconds /mu, name);
});

await t.test('a pod gets a DRA device', async (t) => {
  await type('docker compose exec --detach node-1 node /checkout/test/containers/dra-driver.ts /naru/.naru/node');
  await project.loadBusybox();
  await project.apply(...podWithDevice('gpu'));
  await type('kubectl wait --for=condition=Ready pod/gpu --timeout=120s');
  t.equal((await type('kubectl exec gpu --container=main -- head -c 3 /dev/gpu | wc -c')).trim(), '3');
});

await t.test("a pod without root reads the API server's trust bundle and an image volume", async (t) => {
  await project.loadBusybox();
  const clusterTrustBundle = { signerName: 'kubernetes.io/kube-apiserver-serving', labelSelector: {}, path: 'ca.pem' };
  const volumes = [
    { name: 'trust', projected: { sources: [{ clusterTrustBundle }] } },
    { name: 'image', image: { reference: BUSYBOX_IMAGE, pullPolicy: 'Never' } },
  ];
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  await project.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'volumes' },
    spec: {
      terminationGracePeriodSeconds: 0,
      securityContext: { runAsUser: 1000 },
      containers: [{ name: 'main', image: BUSYBOX_IMAGE, command: ['sleep', '600'], volumeMounts }],
      volumes,
    },
  });
  await type('kubectl wait --for=condition=Ready pod/volumes --timeout=120s');
  const read = async (path: string): Promise<string> => (await type(`kubectl exec volumes -- cat ${path}`)).trim();
  t.equal(await read('/trust/ca.pem'), await read('/var/run/secrets/kubernetes.io/serviceaccount/ca.crt'));
  t.match(await type('kubectl exec volumes -- ls /image/bin'), /^busybox$/mu);
  await type('kubectl delete pod volumes');
});

await t.test('pods resolve the host, and naru image reaches both nodes', async (t) => {
  t.match(
    await type('kubectl exec gpu --container=main -- nslookup -type=a host.naru.internal'),
    /internal\nAddress: /u,
  );
  for (const host of ['naru', 'node-2'])
    t.match(await type(`kubectl exec gpu --container=main -- nslookup -type=a ${host}.`), /Name:.*\nAddress: /u, host);
  await type('kubectl delete pod gpu');
  t.match(await project.naru('image', 'list'), /busybox:1 .* loaded +node-1,node-2$/mu);
  t.match(await project.naru('image', 'remove', 'naru.test/busybox:1'), /^node-1: removed .*\nnode-2: removed /u);
});

await t.test('hostPath volumes and provisioned volumes keep their data across down and up', async (t) => {
  const writer = { type, image: BUSYBOX_IMAGE, shell: 'sh', hostPaths: ['/storage', '/mnt/x', '/var/lib/foo'] };
  await project.loadBusybox();
  await appendToVolumes(writer, 'before');
  await type("docker compose exec -T node-1 sh -c 'printf shell- >> /mnt/x/words'");
  await type('docker compose down && docker compose up --detach --wait');
  t.strictSame(await appendToVolumes(writer, 'after'), [
    'before after',
    'before shell-after',
    'before after',
    'before after',
  ]);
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
