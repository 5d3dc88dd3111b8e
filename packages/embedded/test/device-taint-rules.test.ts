import t from '@naru/testkit/tap';
import { container, core, startYamlCluster } from './yaml-cluster.ts';

const { cluster, send, get, conditionOf, createPod } = await startYamlCluster(t);

const devices = '/apis/resource.k8s.io/v1';

await t.test('a DeviceTaintRule can be tried, evicts pods, and keeps new ones off the device', async (t) => {
  await send('POST', `${devices}/deviceclasses`, '{metadata: {name: gpu}, spec: {}}');
  await send(
    'POST',
    `${devices}/resourceslices`,
    `{metadata: {name: s},
    spec: {driver: gpu.example, nodeName: node-1, pool: {name: p, generation: 1, resourceSliceCount: 1}, devices: [{name: d}]}}`,
  );
  await send(
    'POST',
    `${devices}/namespaces/default/resourceclaimtemplates`,
    '{metadata: {name: gpu}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}',
  );
  t.equal((await get(`${devices}/resourceslices?fieldSelector=spec.pool.name%3Dp`)).items.length, 1);
  const spec = `${container}, resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]`;
  await createPod('first', spec);
  const rule = `${devices}/devicetaintrules/repair`;
  await send(
    'POST',
    `${devices}/devicetaintrules`,
    '{metadata: {name: other}, spec: {deviceSelector: {pool: q}, taint: {key: k, effect: NoExecute}}}',
  );
  await send(
    'POST',
    `${devices}/devicetaintrules`,
    '{metadata: {name: repair}, spec: {deviceSelector: {pool: p}, taint: {key: k, effect: None}}}',
  );
  t.match(await conditionOf(rule, 'EvictionInProgress'), {
    reason: 'NoEffect',
    message: /1 allocated device selected\. 1 pod would be evicted in 1 namespace/u,
  });
  await send('PATCH', rule, 'spec: {taint: {effect: NoExecute}}');
  await cluster.advance('2s');
  await t.rejects(get(`${core}/pods/first`), { code: 404 });
  t.match(await conditionOf(rule, 'EvictionInProgress'), {
    status: 'False',
    reason: 'Completed',
    message: /^1 pod evicted/u,
  });
  await createPod('second', spec);
  t.match(await conditionOf(`${core}/pods/second`, 'PodScheduled'), { status: 'False' });
  await send('DELETE', rule);
  await cluster.advance('10s');
  t.equal((await get(`${core}/pods/second`)).status['phase'], 'Running');
});
