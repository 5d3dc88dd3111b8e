/** The scheduler's and the kubelet's features that call other programs, or whose code is loaded at first use. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { SCHEDULER_PORT } from './configuration.ts';
import type { Installation } from './installation.ts';

/** Answers every gRPC call with the health status SERVING. */
const HEALTH_SERVER = `require('http2').createServer().on('stream', (stream) => {
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 })).on('error', () => {}).resume();
  stream.end(Buffer.from('00000000020801', 'hex'));
}).listen(9000, process.env.POD_IP)`;

export async function testNodes(t: Test, installation: Installation): Promise<void> {
  await installation.apply(`
apiVersion: v1
kind: Pod
metadata: { name: unwanted }
spec: { containers: [{ name: main, image: none }] }
---
apiVersion: v1
kind: Pod
metadata: { name: probed, labels: { app: probed } }
spec:
  terminationGracePeriodSeconds: 0
  # The kubelet accesses another file system than its own through a helper process.
  volumes: [{ name: shared, hostPath: { path: /proc/sys/kernel, type: Directory } }]
  containers:
    - name: main
      image: host
      command: [node, -e, ${JSON.stringify(HEALTH_SERVER)}]
      env: [{ name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }]
      volumeMounts: [{ name: shared, mountPath: /shared }]
      startupProbe: { tcpSocket: { port: 9000 }, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 120 }
      readinessProbe: { grpc: { port: 9000 }, periodSeconds: 1, timeoutSeconds: 30 }`);

  await t.test("an extender's verdict keeps a pod pending", async (t) => {
    await installation.sh('kubectl wait --for=condition=PodScheduled=false pod/unwanted --timeout=120s');
    t.match(await installation.field('pod unwanted', '.status.conditions[0].message'), /refused by the extender/u);
  });

  await t.test('a pod with a hostPath volume passes its TCP and gRPC probes', async (t) => {
    await installation.sh('kubectl wait --for=condition=Ready pod/probed --timeout=120s');
    t.equal(await installation.sh(`kubectl exec probed -- sh -c 'cat $NARU_ROOT/shared/ostype'`), 'Linux\n');
  });

  await t.test('the kubelet reads its configuration file', async (t) => {
    t.equal(await installation.field('node node-1', '.status.capacity.pods'), '77');
  });

  await t.test('the scheduler serves HTTPS with a self-signed certificate', async (t) => {
    t.equal(
      await installation.sh(`curl -sfk https://127.0.0.1:${installation.portBase + SCHEDULER_PORT}/healthz`),
      'ok',
    );
  });

  await t.test('a static pod has a mirror pod', async (t) => {
    await t.resolves(
      eventually(async () => (await installation.field('pod static-node-1', '.status.phase')) === 'Running'),
    );
  });

  await t.test("the scheduler evaluates a claim's CEL selector", async (t) => {
    await installation.sh(`kubectl apply -f ${installation.packageDir}/examples/gpus.yaml`);
    const allocated = async (): Promise<string> => await installation.field('resourceclaims', '..results[0].device');
    await t.resolves(eventually(async () => (await allocated()).split(' ').toSorted().join() === 'gpu-1,gpu-2'));
    await installation.sh('kubectl delete --wait=false deployment/trainer');
  });

  await t.test('kubectl top and the monitoring port report metrics', async (t) => {
    t.match(await eventually(async () => await installation.sh('kubectl top node')), /^node-1 +\d+m/mu);
    const scrape = `curl -sf --cacert .naru/monitoring.pem --cert .naru/monitoring.pem https://127.0.0.1:${installation.portBase + 31}`;
    t.match(await installation.sh(`${scrape}/metrics/kv-1`), /^etcd_server_has_leader 1$/mu);
    t.match(await installation.sh(`${scrape}/targets`), /"kubelet-1"/u);
    t.match(await installation.sh(`${scrape}/metrics`), /^naru_/mu);
  });
}
