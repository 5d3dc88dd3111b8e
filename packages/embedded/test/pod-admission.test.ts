import t from '@naru/testkit/tap';
import { container, core, startYamlCluster } from './yaml-cluster.ts';

const { cluster, send, get, conditionOf, createPod } = await startYamlCluster(t);

await t.test('a Binding with an invalid label is refused', async (t) => {
  await createPod('unbound', `schedulerName: own, ${container}`);
  const bind = async (rack: string) =>
    await send(
      'POST',
      `${core}/pods/unbound/binding`,
      `{metadata: {name: unbound, labels: {rack: ${rack}}}, target: {name: node-1}}`,
    );
  await t.rejects(bind('row 4'), { message: /^metadata\.labels: Invalid value/u });
  await bind('row-4');
  t.match(await get(`${core}/pods/unbound`), { metadata: { labels: { rack: 'row-4' } }, status: { phase: 'Running' } });
});

await t.test('pod-level resources are completed after the defaults of a LimitRange', async (t) => {
  await send(
    'POST',
    `${core}/limitranges`,
    '{metadata: {name: l}, spec: {limits: [{type: Container, default: {cpu: 200m, memory: 1Mi}}]}}',
  );
  const [partial, empty] = [
    await createPod('partial', `resources: {requests: {cpu: 300m}}, ${container}`),
    await createPod('empty', `resources: {}, ${container}`),
  ];
  await send('DELETE', `${core}/limitranges/l`);
  t.same(partial.spec['resources'], {
    limits: { cpu: '300m', memory: '1Mi' },
    requests: { cpu: '300m', memory: '1Mi' },
  });
  t.equal(empty.status['qosClass'], 'Guaranteed');
  const updated = await send('PATCH', `${core}/pods/partial`, 'spec: {resources: null}');
  t.same(updated.spec['resources'], partial.spec['resources']);
});

await t.test('a node gets a pod, or a resize, only if it declares the feature that is needed', async (t) => {
  const resizable = `resources: {requests: {cpu: 10m}}, ${container}`;
  await createPod('resized', `nodeName: node-2, ${resizable}`);
  const resize = async (cpu: string) =>
    await send('PATCH', `${core}/pods/resized/resize`, `spec: {resources: {requests: {cpu: ${cpu}}}}`);
  await resize('20m');
  await cluster.stopNode('node-2');
  await send('PATCH', '/api/v1/nodes/node-2/status', 'status: {declaredFeatures: null}');
  await t.rejects(resize('30m'), { message: /requires features InPlacePodLevelResourcesVerticalScaling/u });
  await createPod(
    'restarts',
    `nodeSelector: {kubernetes.io/hostname: node-2}, containers: [{name: c, image: i, restartPolicy: Never,
    restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: In, values: [1]}}]}]`,
  );
  t.match(await conditionOf(`${core}/pods/restarts`, 'PodScheduled'), {
    message: /didn't match Pod's required features/u,
  });
  await cluster.startNode('node-2');
  await cluster.advance('20s');
  t.equal((await get(`${core}/pods/restarts`)).status['phase'], 'Running');
});
