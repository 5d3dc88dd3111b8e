import { deployments, nodes, persistentVolumes, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { admit, cluster, newPod, plugins, type AdmissionRequest } from './admission-fixture.ts';

const containerNode = { kubeletVersion: 'v1.36.0+naru.0.4.0', containerRuntimeVersion: 'containerd://2' };

async function warningsOf(request: AdmissionRequest, nodeInfo = containerNode): Promise<string[]> {
  const store = cluster();
  store.set(nodes, { metadata: { name: 'n' }, status: { nodeInfo } as object });
  const warnings: string[] = [];
  await admit(plugins(), store, { ...request, warn: (each) => warnings.push(each) });
  return warnings;
}

const spec = {
  volumes: [
    { name: 'shared', nfs: { server: 'nas', path: '/' } },
    { name: 'disk', iscsi: { targetPortal: 'nas', iqn: 'iqn.2001-04.com.example:a', lun: 0 } },
  ],
};
const pod = { resource: pods, object: newPod(spec) };

await t.test('a volume that no node can mount gets a warning that names its CSI driver', async (t) => {
  const warning = `volume "disk" has the type iscsi, which naru's nodes cannot mount; use the CSI driver iscsi.csi.k8s.io`;
  const object = { metadata: { name: 'd', namespace: 'ns' }, spec: { template: { spec } } };
  t.same(await warningsOf(pod), [warning]);
  t.same(await warningsOf({ resource: deployments, object }), [warning]);
  t.same(await warningsOf({ resource: deployments, object, oldObject: object, operation: 'UPDATE' }), []);
  const volume = { metadata: { name: 'v' }, spec: { rbd: { monitors: ['a'], image: 'i' } } };
  t.match(await warningsOf({ resource: persistentVolumes, object: volume }), [/^the volume .* rbd\.csi\.ceph\.com$/u]);
});

await t.test("hollow nodes and Kubernetes' own kubelet cause no warning", async (t) => {
  t.same(await warningsOf(pod, { ...containerNode, containerRuntimeVersion: 'hollow://1' }), []);
  t.same(await warningsOf(pod, { ...containerNode, kubeletVersion: 'v1.36.2' }), []);
});
