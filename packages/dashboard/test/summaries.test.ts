import type { EndpointSlice, Service, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import type { ServiceLookup } from '../src/model/ingress-routes.ts';
import { summarize } from '../src/model/summaries.ts';

const noService: ServiceLookup = () => ({ service: undefined, slices: [] });

function summaryOf(kind: string, fields: object, lookup = noService) {
  return summarize({ kind, metadata: { name: 'web', namespace: 'shop', generation: 2 }, ...fields } as Stored, lookup);
}

await t.test('a Service shows the addresses that a client can connect to', async (t) => {
  const ports = [{ port: 80, targetPort: 8080 }];
  for (const [spec, type, address] of [
    [{ clusterIP: '10.96.0.7', ports }, 'ClusterIP', '10.96.0.7:80'],
    [{ clusterIP: 'fd00::7', ports }, 'ClusterIP', '[fd00::7]:80'],
    [{ clusterIP: 'None', ports }, 'Headless', 'web.shop:8080'],
    [{ clusterIP: 'None' }, 'Headless', 'web.shop'],
  ] as const) {
    t.match(summaryOf('Service', { spec }), { type, addresses: [address] });
  }
});

await t.test("a pod's state follows kubectl's STATUS, its phase and its Ready condition", async (t) => {
  const spec = { nodeName: 'n', containers: [{ name: 'app', resources: { requests: { cpu: '1' } } }] };
  const running = { running: {} };
  for (const [phase, container, ready, state, status, milliCpu] of [
    [
      'Pending',
      { state: { waiting: { reason: 'ContainerCreating' } } },
      'False',
      'starting',
      'ContainerCreating',
      1000,
    ],
    ['Pending', { state: { waiting: { reason: 'ErrImagePull' } } }, 'False', 'failing', 'ErrImagePull', 1000],
    ['Running', { state: running, ready: true }, 'True', 'ready', 'Running', 1000],
    // A failing readiness probe, and a dead kubelet.
    ['Running', { state: running, ready: false }, 'False', 'notReady', 'Running', 1000],
    ['Running', { state: running, ready: true }, 'False', 'notReady', 'Running', 1000],
    ['Failed', { state: { terminated: { reason: 'Error', exitCode: 1 } } }, 'False', 'failed', 'Error', 0],
    [
      'Succeeded',
      { state: { terminated: { reason: 'Completed', exitCode: 0 } } },
      'False',
      'completed',
      'Completed',
      0,
    ],
  ] as const) {
    const conditions = [{ type: 'Ready', status: ready }];
    const pod = { spec, status: { phase, conditions, containerStatuses: [container] } };
    t.match(summaryOf('Pod', pod), { state, status, requests: { milliCpu } }, JSON.stringify(pod.status));
  }
});

await t.test('a rollout is complete only when its current spec has all replicas, and no old ones remain', async (t) => {
  const one = { observedGeneration: 2, replicas: 1, readyReplicas: 1, availableReplicas: 1, updatedReplicas: 1 };
  const daemons = { observedGeneration: 2, desiredNumberScheduled: 1, numberReady: 1, updatedNumberScheduled: 1 };
  const timedOut = [{ type: 'Progressing', status: 'False', reason: 'ProgressDeadlineExceeded' }];
  const partitioned = { updateStrategy: { rollingUpdate: { partition: 1 } } };
  for (const [kind, spec, status, expected] of [
    ['Deployment', {}, one, { complete: true }],
    ['Deployment', {}, { ...one, replicas: 2 }, { complete: false }],
    ['Deployment', {}, { ...one, replicas: 2, conditions: timedOut }, { failure: 'ProgressDeadlineExceeded' }],
    ['StatefulSet', {}, { ...one, observedGeneration: 1 }, { complete: false }],
    ['StatefulSet', {}, { ...one, updatedReplicas: 0 }, { complete: false }],
    ['StatefulSet', partitioned, { ...one, updatedReplicas: 0 }, { complete: true }],
    ['DaemonSet', {}, daemons, { complete: false }],
    ['DaemonSet', {}, { ...daemons, numberAvailable: 1 }, { complete: true }],
    ['ReplicaSet', {}, { ...one, updatedReplicas: 0 }, { complete: true }],
  ] as const)
    t.match(
      summaryOf(kind, { spec: { template: {}, ...spec }, status }),
      expected,
      `${kind} ${JSON.stringify(status)}`,
    );
});

await t.test('a path of an Ingress has a problem if the ingress finds no endpoint for it', async (t) => {
  const ports = [
    { name: 'http', port: 80 },
    { name: 'admin', port: 90 },
    { name: 'dns', port: 53, protocol: 'UDP' },
  ];
  const slice = {
    addressType: 'IPv4',
    ports: [{ name: 'http', port: 8080 }],
    endpoints: [{ addresses: ['10.0.0.1'] }],
  };
  const web = { service: { spec: { ports } } as Service, slices: [slice as EndpointSlice] };
  for (const [name, port, problem] of [
    ['web', { number: 80 }, undefined],
    ['web', { name: 'http' }, undefined],
    ['web', { number: 8080 }, 'noPort'],
    ['web', { number: 53 }, 'noPort'],
    ['web', { name: 'admin' }, 'noEndpoints'],
    ['other', { number: 80 }, 'noService'],
  ] as const) {
    const spec = { defaultBackend: { service: { name, port } } };
    const summary = summaryOf('Ingress', { spec }, (namespace, each) =>
      each === 'web' ? web : noService(namespace, each),
    );
    t.strictSame(
      summary?.kind === 'Ingress' && summary.routes.map((each) => each.problem),
      [problem],
      JSON.stringify(spec),
    );
  }
});

await t.test('a cordoned node is marked', async (t) => {
  t.match(
    [summaryOf('Node', {}), summaryOf('Node', { spec: { unschedulable: true } })],
    [{ cordoned: false }, { cordoned: true }],
  );
});
