import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { container, core, startYamlCluster } from './yaml-cluster.ts';

const { send, get, conditionOf, createPod } = await startYamlCluster(t);

await t.test('a bound claim reports whether a pod uses it', slow, async (t) => {
  const claim = `${core}/persistentvolumeclaims/data`;
  await send(
    'POST',
    `${core}/persistentvolumeclaims`,
    '{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}',
  );
  t.equal(await conditionOf(claim, 'Unused'), undefined);
  await createPod('user', `${container}, volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]`);
  t.match(await conditionOf(claim, 'Unused'), { status: 'False', reason: 'PodUsingPVC' });
  await send('DELETE', `${core}/pods/user`);
  t.match(await conditionOf(claim, 'Unused'), { status: 'True', reason: 'NoPodsUsingPVC' });
});

await t.test('an autoscaler reports the generation that it has seen', async (t) => {
  const path = '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers';
  await send(
    'POST',
    path,
    '{metadata: {name: h}, spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: d}, maxReplicas: 3}}',
  );
  await send('PATCH', `${path}/h`, 'spec: {maxReplicas: 4}');
  t.match(await get(`${path}/h`), {
    metadata: { generation: 2 },
    status: { observedGeneration: 2, conditions: [{ observedGeneration: 2 }] },
  });
  await send('DELETE', `${path}/h`);
});
