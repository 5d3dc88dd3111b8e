import { cronJobs, deployments, nodes, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { admit, cluster, newPod, plugins, type AdmissionRequest } from './admission-fixture.ts';

const ADVICE = 'To run images, run: COMMAND';

async function warningsOf(request: AdmissionRequest, runtimes: readonly string[] = ['process']): Promise<string[]> {
  const store = cluster();
  for (const runtime of runtimes)
    store.set(nodes, {
      metadata: { name: runtime, labels: { runtime } },
      status: { nodeInfo: { containerRuntimeVersion: `${runtime}://1` } } as object,
    });
  const warnings: string[] = [];
  await admit(plugins({ imageAdvice: ADVICE }), store, { ...request, warn: (each) => warnings.push(each) });
  return warnings;
}

const nginx = { containers: [{ name: 'web', image: 'nginx' }] };
const workload = (spec: object) => ({ metadata: { name: 'w', namespace: 'ns' }, spec });
const deployment = (spec: object) => workload({ template: { spec } });
const cannotRun = /^container "web" will not start .* the image "nginx"$/u;

await t.test('pods and workloads whose image a process node cannot run get a warning', async (t) => {
  const cronJob = workload({ jobTemplate: { spec: { template: { spec: nginx } } } });
  t.match(await warningsOf({ resource: pods, object: newPod(nginx) }), [cannotRun, ADVICE]);
  t.match(await warningsOf({ resource: deployments, object: deployment(nginx) }), [cannotRun, ADVICE]);
  t.match(await warningsOf({ resource: cronJobs, object: cronJob }), [cannotRun, ADVICE]);
});

await t.test('a command that would run on the host gets a warning; the built-in image gets none', async (t) => {
  const spec = {
    initContainers: [
      { name: 'init', image: 'alpine', command: ['true'] },
      { name: 'own', image: 'host', command: ['true'] },
    ],
    containers: [{ name: 'web', image: 'naru.dev/hello:2' }],
  };
  const warnings = await warningsOf({ resource: pods, object: newPod(spec) });
  t.match(warnings, [
    /^container "init" will not start .* unless --host-images has the image "alpine"/u,
    /^container "own" will run its command directly on the host/u,
    ADVICE,
  ]);
});

await t.test('there is no warning where no process node can get the pod', async (t) => {
  const count = async (spec: object, runtimes: readonly string[]): Promise<number> =>
    (await warningsOf({ resource: pods, object: newPod({ ...nginx, ...spec }) }, runtimes)).length;
  const mixed = ['containerd', 'process'];
  t.equal(await count({}, ['containerd', 'hollow']), 0);
  t.equal(await count({}, mixed), 2);
  t.equal(await count({ nodeName: 'containerd' }, mixed), 0);
  t.equal(await count({ nodeSelector: { runtime: 'containerd' } }, mixed), 0);
  t.equal(await count({ nodeSelector: { runtime: 'process' } }, mixed), 2);
});

await t.test('an update warns only of changed containers, and controllers are not warned', async (t) => {
  const update = { resource: deployments, operation: 'UPDATE', object: deployment(nginx) } as const;
  const hello = { containers: [{ name: 'web', image: 'naru.dev/hello:1' }] };
  t.match(await warningsOf({ ...update, oldObject: deployment(hello) }), [cannotRun, ADVICE]);
  t.same(await warningsOf({ ...update, oldObject: deployment(nginx) }), []);
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'r', uid: 'u', controller: true }];
  t.same(await warningsOf({ resource: pods, object: newPod(nginx, { ownerReferences }) }), []);
});

await t.test('a container with arguments or a terminal but no command is told about --command', async (t) => {
  const containers = [{ args: ['sh'] }, { stdin: true }].map((each, i) => ({
    name: `c${i}`,
    image: 'busybox',
    ...each,
  }));
  const hint = /will not start .* --command -- sh`$/u;
  t.match(await warningsOf({ resource: pods, object: newPod({ containers }) }), [hint, hint, ADVICE]);
});

await t.test('a container that will run is told where its volumes are, unless it uses $NARU_ROOT', async (t) => {
  const volumes = [
    { name: 'data', emptyDir: {} },
    { name: 'same', hostPath: { path: '/srv' } },
  ];
  const volumeMounts = [
    { name: 'data', mountPath: '/data' },
    { name: 'same', mountPath: '/srv' },
  ];
  const warned = async (fields: object): Promise<string[]> => {
    const containers = [{ name: 'web', image: 'nginx', volumeMounts, ...fields }];
    return await warningsOf({ resource: pods, object: newPod({ volumes, containers }) });
  };
  const moved = `container "web" will see the host's files at /data: the process runtime puts its volumes at $NARU_ROOT/data`;
  t.match(await warned({ command: ['ls', '/data'] }), [/on the host/u, moved, ADVICE]);
  t.same(await warned({ image: 'naru.dev/hello:1' }), []);
  t.match(await warned({ command: ['sh', '-c'], args: ['ls $NARU_ROOT/data'] }), [/on the host/u, ADVICE]);
  t.match(await warned({}), [cannotRun, ADVICE]);
});
