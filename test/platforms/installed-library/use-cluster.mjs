import assert from 'node:assert/strict';
import { startCluster } from 'naru';

/** Starts a cluster, calls most of its methods, and stops it. */
export async function useCluster() {
  const cluster = await startCluster({ nodes: 2 });
  try {
    await cluster.apply(['crds/*.yaml', 'rbac.yaml']);
    assert.match(await cluster.kubeconfigFor({ user: 'alice' }), /client-certificate-data/u);
    assert.match((await cluster.webhookCertificate()).cert, /BEGIN CERTIFICATE/u);
    const clean = await cluster.snapshot();
    await cluster.apply(`
      apiVersion: v1
      kind: ConfigMap
      metadata: { name: settings }
      data: { mode: test }
    `);
    const container = { name: 'web', image: 'web', volumeMounts: [{ name: 'settings', mountPath: '/etc/web' }] };
    const spec = { containers: [container], volumes: [{ name: 'settings', configMap: { name: 'settings' } }] };
    await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
    const pod = await cluster.waitFor('Pod/web', ({ status }) => status.phase === 'Running');
    await cluster.failPod('Pod/web');
    await cluster.failNode(pod.spec.nodeName);
    await cluster.advance('10m');
    assert.ok((await cluster.get('Pod/web')).metadata.deletionTimestamp, 'the pod is evicted');
    await cluster.recoverNode(pod.spec.nodeName);
    await cluster.waitForDeletion('Pod/web');
    await cluster.restore(clean);
    await assert.rejects(cluster.get('ConfigMap/settings'), /not found/u);
  } finally {
    await cluster.stop();
  }
}
