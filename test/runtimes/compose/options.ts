// The volumes of a release with containerd 1.6, and the variables that set options.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { addonRoles, type KubeList, type Node } from '@naru/api';
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { patiently, type ComposeProject } from '../../containers/compose-project.ts';
import { container } from '../../containers/container-cluster.ts';
import { networkPlugin, webServerOn } from '../../containers/network-plugin.ts';
import { checkoutOf } from '../../../scripts/earlier-commit.ts';

export async function testOptions(t: Test, project: ComposeProject): Promise<void> {
  const { type, failure, lines, ready, apply, build } = project;
  const inPod = async (pod: string, command: string): Promise<string> =>
    (await eventually(async () => await type(`kubectl exec ${pod} -- timeout 5 ${command}`), patiently)).trim();
  const runtimes = async (): Promise<string> =>
    await type("kubectl get nodes -o 'jsonpath={..containerRuntimeVersion}'");
  const preflight = async (variable: string): Promise<string> =>
    await failure(`${variable} docker compose run --rm -T preflight < /dev/null`);

  async function up(command: string): Promise<void> {
    await build(command);
    await ready();
    await type('docker compose exec -T naru cat /naru/admin.kubeconfig < /dev/null > admin.kubeconfig');
    await type('export KUBECONFIG=$PWD/admin.kubeconfig');
  }

  await t.test("the volumes of release 0.2.0 keep their pods' data and images", async (t) => {
    const release = await checkoutOf('0.2.0');
    await project.engine?.importNodeImage('node:24-bookworm-slim');
    const old = `docker compose -f ${release}/docker-compose.yml -f test.json`;
    await build(`${old} build`);
    await up(`${old} up --detach`);
    t.match(await runtimes(), /^containerd:\/\/1\.6\./u);
    await project.loadBusybox();
    const volumes = [
      { name: 'claim', persistentVolumeClaim: { claimName: 'data' } },
      { name: 'empty', emptyDir: {} },
    ];
    const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
    const containers = [
      container('c', 'trap exit TERM; sleep 100000 & wait', { volumeMounts, imagePullPolicy: 'Never' }),
    ];
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
    await apply(
      { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claim },
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name: 'keeper' },
        spec: { dnsPolicy: 'Default', containers, volumes },
      },
    );
    await inPod('keeper', "sh -c 'echo kept | tee /claim/file /empty/file'");
    await up('docker compose up --detach');
    await eventually(async () => assert.doesNotMatch(await runtimes(), /\/1\.6\./u), patiently);
    t.equal(await inPod('keeper', 'cat /claim/file /empty/file'), 'kept\nkept');
  });

  await t.test('nodes that swap their addresses, as recreated ones may, are reachable again', async (t) => {
    const addressOf = async (node: string): Promise<string> =>
      await type(`kubectl get node ${node} -o 'jsonpath={.status.addresses[0].address}'`);
    const nodes = ['node-1', 'node-2'];
    const addresses: string[][] = [];
    // The engine gives the lowest free address to the container that starts first.
    for (const order of [nodes, nodes.toReversed()]) {
      await type('docker compose stop node-1 node-2');
      for (const node of order) await type(`docker start $(docker compose ps --all --quiet ${node})`);
      await eventually(
        async () => assert.match(await project.naru('status'), /node-1 +node +running\s+node-2 +node +running/u),
        patiently,
      );
      addresses.push([await addressOf('node-1'), await addressOf('node-2')]);
    }
    t.same(addresses[1], addresses[0]?.toReversed());
  });

  await t.test('NARU_DISABLE removes the add-ons of a running cluster, and nodes keep a resolver', async (t) => {
    t.match(await preflight('NARU_DISABLE=traefik'), /"traefik" .* must be one of/u);
    await up(`NARU_DISABLE=${Object.keys(addonRoles).join()} docker compose up --detach --wait`);
    t.same(await lines('kubectl get services,ingressclasses,storageclasses -A -o name'), ['service/kubernetes']);
    t.notMatch(await type('kubectl get clusterroles,apiservices -o name'), /metrics|ingress|cluster-dns/u);
    t.notMatch(await project.naru('status'), /ingress|unavailable/u);
    t.equal(await inPod('keeper', 'cat /claim/file'), 'kept');
    t.match(await inPod('keeper', 'nslookup -type=a kv-1.'), /^Name:\s+kv-1$/mu);
  });

  await t.test("with NARU_CNI=none, a new cluster uses the user's network plugin", async (t) => {
    t.match(await preflight('NARU_CNI=none'), /created with NARU_CNI=bridge/u);
    await type('docker compose down --volumes');
    const others =
      'NARU_NODE_CAPACITY=cpu=7,memory=9Gi NARU_TLS_SAN=a.example,b.example NARU_CERTIFICATE_VALIDITY_PERIOD=48h';
    await up(`NARU_CNI=none ${others} docker compose up --detach --wait`);
    t.match(await project.naru('status'), /^node-1 +node +no network plugin/mu);
    await project.loadBusybox();
    const nodes = JSON.parse(await type('kubectl get nodes -o json')) as KubeList<Node>;
    await apply(...networkPlugin(nodes), ...['node-1', 'node-2'].flatMap(webServerOn));
    const address = await inPod('node-2', 'hostname -i');
    t.equal(await inPod('node-1', `wget -qO- ${address}`), 'node-2');
    t.equal(await inPod('node-1', 'wget -qO- node-2.default.svc.cluster.local'), 'node-2');
  });

  await t.test('the other variables reach the kubelets and the certificates', async (t) => {
    t.match(JSON.parse(await type('kubectl get node node-2 -o json')), {
      status: { capacity: { cpu: '7', memory: '9Gi' } },
    });
    const certificate = new X509Certificate(
      await type('docker compose exec -T naru cat /naru/apiserver.crt < /dev/null'),
    );
    t.equal(certificate.checkHost('b.example'), 'b.example');
    t.equal(Math.round((Date.parse(certificate.validTo) - Date.now()) / 86_400_000), 2);
  });
}
