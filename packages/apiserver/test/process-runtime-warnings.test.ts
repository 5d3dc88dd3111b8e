import { cronJobs, deployments, nodes, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { admit, cluster, newPod, plugins, type AdmissionRequest } from './admission-fixture.ts';

async function warningsOf(request: AdmissionRequest, runtimes: readonly string[] = ['process']): Promise<string[]> {
  const store = cluster();
  for (const runtime of runtimes)
    store.set(nodes, {
      metadata: { name: runtime, labels: { runtime } },
      status: { nodeInfo: { containerRuntimeVersion: `${runtime}://1` } } as object,
    });
  const warnings: string[] = [];
  await admit(plugins(), store, { ...request, warn: (each) => warnings.push(each) });
  return warnings;
}

const nginx = { containers: [{ name: 'web', image: 'nginx' }] };
const workload = (spec: object) => ({ metadata: { name: 'w', namespace: 'ns' }, spec });
const deployment = (spec: object) => workload({ template: { spec } });
const cannotRun = /^container "web" will not start .* the image "nginx"\. To run images, use /u;

await t.test('pods and workloads whose image a process node cannot run get a warning', async (t) => {
  const cronJob = workload({ jobTemplate: { spec: { template: { spec: nginx } } } });
  t.match(await warningsOf({ resource: pods, object: newPod(nginx) }), [cannotRun]);
  t.match(await warningsOf({ resource: deployments, object: deployment(nginx) }), [cannotRun]);
  t.match(await warningsOf({ resource: cronJobs, object: cronJob }), [cannotRun]);
});

await t.test('a command that would run on the host gets a warning; the built-in image gets none', async (t) => {
  const spec = {
    initContainers: [{ name: 'init', image: 'alpine', command: ['true'] }],
    containers: [{ name: 'web', image: 'naru.dev/hello:2' }],
  };
  const warnings = await warningsOf({ resource: pods, object: newPod(spec) });
  t.equal(warnings.length, 1);
  t.match(warnings[0], /^container "init" will run its command directly on the host.* ignores the image "alpine"/u);
});

await t.test('there is no warning where no process node can get the pod', async (t) => {
  const count = async (spec: object, runtimes: readonly string[]): Promise<number> =>
    (await warningsOf({ resource: pods, object: newPod({ ...nginx, ...spec }) }, runtimes)).length;
  const mixed = ['containerd', 'process'];
  t.equal(await count({}, ['containerd', 'hollow']), 0);
  t.equal(await count({}, mixed), 1);
  t.equal(await count({ nodeName: 'containerd' }, mixed), 0);
  t.equal(await count({ nodeSelector: { runtime: 'containerd' } }, mixed), 0);
  t.equal(await count({ nodeSelector: { runtime: 'process' } }, mixed), 1);
});

await t.test('an update warns only of changed containers, and controllers are not warned', async (t) => {
  const update = { resource: deployments, operation: 'UPDATE', object: deployment(nginx) } as const;
  const hello = { containers: [{ name: 'web', image: 'naru.dev/hello:1' }] };
  t.match(await warningsOf({ ...update, oldObject: deployment(hello) }), [cannotRun]);
  t.same(await warningsOf({ ...update, oldObject: deployment(nginx) }), []);
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'r', uid: 'u', controller: true }];
  t.same(await warningsOf({ resource: pods, object: newPod(nginx, { ownerReferences }) }), []);
});
