import assert from 'node:assert/strict';
import { Resolver } from 'node:dns/promises';
import type { Test } from '@naru/testkit/tap';
import { eventually, runProgram as run, type ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { apply, container, field, networkOf } from '../container-cluster.ts';

async function get(url: string): Promise<string> {
  const { body } = await request(url, { signal: AbortSignal.timeout(5000) });
  return (await body.text()).trim();
}

export async function testServices(t: Test, cluster: ProcessCluster): Promise<void> {
  /** Waits for the output, because each node's kube-proxy and the DNS server learn of a Service on their own. */
  const printsInPod = async (script: string, expected: RegExp): Promise<void> =>
    await eventually(async () =>
      assert.match(await cluster.kubectl('exec', 'deploy/web', '--', 'sh', '-c', script), expected),
    );

  await t.test('a Deployment is reachable at its ClusterIP and its NodePort, and from pods', async (t) => {
    const labels = { app: 'web' };
    const serve = 'mkdir /tmp/www; hostname > /tmp/www/index.html; trap exit TERM; httpd -f -p 8080 -h /tmp/www & wait';
    await apply(
      cluster,
      {
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        metadata: { name: 'web' },
        spec: {
          replicas: 2,
          selector: { matchLabels: labels },
          template: {
            metadata: { labels },
            spec: {
              topologySpreadConstraints: [
                {
                  maxSkew: 1,
                  topologyKey: 'kubernetes.io/hostname',
                  whenUnsatisfiable: 'DoNotSchedule',
                  labelSelector: { matchLabels: labels },
                },
              ],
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
        metadata: { name: 'web' },
        spec: { type: 'NodePort', selector: labels, ports: [{ port: 80, targetPort: 8080 }] },
      },
    );
    await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=120s');
    const clusterIP = await cluster.kubectl('get', 'service', 'web', '-o', 'jsonpath={.spec.clusterIP}');
    const nodePort = await field(cluster, 'service/web', '.spec.ports[0].nodePort');
    const nodes = await cluster.kubectl('get', 'pods', '-l=app=web', '-o', 'jsonpath={.items[*].spec.nodeName}');
    t.same(nodes.split(' ').toSorted(), ['node-1', 'node-2']);
    for (const url of [`http://${clusterIP}/`, `http://127.0.0.1:${nodePort}/`]) {
      const names = new Set<string>();
      await eventually(async () => {
        names.add(await get(url));
        if (names.size < 2) throw new Error(`only ${[...names].join()} answered at ${url}`);
      });
    }
    const inside = `wget -q -O - http://${clusterIP}/ && nc -w 3 $KUBERNETES_SERVICE_HOST 443 < /dev/null && echo api`;
    await printsInPod(inside, /^web-\S+\napi\n$/u);
  });

  await t.test('Service names resolve in pods and on the host', async (t) => {
    await apply(
      cluster,
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'far' } },
      {
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name: 'each' },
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
    await printsInPod(script, /^(?:web-\S+\n){5}wget: bad address 'none'\n$/u);
    const resolver = new Resolver({ timeout: 2000 });
    resolver.setServers([
      await cluster.kubectl('get', 'service', '-n=kube-system', 'kube-dns', '-o=jsonpath={.spec.clusterIP}'),
    ]);
    const addresses = await cluster.kubectl('get', 'pods', '-l=app=web', '-o', 'jsonpath={.items[*].status.podIP}');
    await eventually(async () =>
      assert.deepEqual(
        (await resolver.resolve4('each.default.svc.cluster.local')).toSorted(),
        addresses.split(' ').toSorted(),
      ),
    );
    await t.rejects(resolver.resolve4('example.com'), { code: 'EREFUSED' });
  });

  await t.test('each LoadBalancer Service has its own address, so that all can use port 80', async (t) => {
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
      await eventually(async () => assert.match(await get(`http://${address}/`), /^web-/u));
      await printsInPod(`wget -q -O - http://${address}/`, /^web-/u);
    }
  });

  await t.test(
    "another load balancer's address on the nodes' network works through the node that announces it",
    async (t) => {
      const { nodes, nodeCidr, hostInterface } = networkOf(cluster);
      const ip = nodeCidr.replace('.0/24', '.200');
      await apply(cluster, {
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name: 'announced' },
        spec: {
          type: 'LoadBalancer',
          loadBalancerClass: 'example.com/layer-2',
          externalTrafficPolicy: 'Local',
          selector: { app: 'web' },
          ports: [{ port: 80, targetPort: 8080 }],
        },
      });
      const patch = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip }] } } });
      await cluster.kubectl('patch', 'service/announced', '--subresource=status', '-p', patch);
      for (const { name, address } of nodes) {
        // As after an ARP reply of MetalLB's speaker, the packets go to a node that does not have the address.
        await run('ip', ['route', 'replace', ip, 'via', address, 'dev', hostInterface]);
        const pod = await field(
          cluster,
          `pods -l=app=web --field-selector=spec.nodeName=${name}`,
          '.items[0].metadata.name',
        );
        t.equal(await eventually(async () => await get(`http://${ip}/`)), pod);
      }
      await printsInPod(`wget -q -O - http://${ip}/`, /^web-/u);
    },
  );

  await t.test('exec passes stdin through and returns the exit code', async (t) => {
    const input = 'line\n'.repeat(100_000);
    const { stdout } = await cluster.kubectlResult(['exec', '-i', 'deploy/web', '--', 'cat'], { input });
    t.ok(stdout === input, 'the whole input is echoed');
    const failed = await cluster.kubectlResult(['exec', 'deploy/web', '--', 'sh', '-c', 'exit 42'], {
      allowFailure: true,
    });
    t.equal(failed.code, 42);
  });

  await t.test('containers survive a restart of containerd and the kubelet', async (t) => {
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
    // The node has stayed Ready, so only a request shows that the kubelet is back.
    await eventually(async () => await cluster.kubectl('exec', 'deploy/web', '--', 'true'));
    t.equal(await ids(), first, 'the same containers run');
    await eventually(async () => {
      const names = await cluster.kubectl('get', 'node', 'node-1', '-o', 'jsonpath={.status.images[*].names[*]}');
      if (!names.includes(BUSYBOX_IMAGE)) throw new Error(`the node has ${names}`);
    });
  });
}
