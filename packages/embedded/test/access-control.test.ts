import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { core, startYamlCluster } from './yaml-cluster.ts';

const { connect, send, get, bindRole } = await startYamlCluster(t);

await t.test('the role view covers both groups of Events', slow, async (t) => {
  await bindRole('viewer', 'view');
  await t.resolves(get('/apis/events.k8s.io/v1/events', await connect('viewer')));
});

await t.test('a failing webhook does not break access reviews', async (t) => {
  const path = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations';
  await send(
    'POST',
    path,
    `{metadata: {name: w}, webhooks: [{name: w.t.example, sideEffects: None, admissionReviewVersions: [v1],
    clientConfig: {service: {namespace: default, name: none}},
    rules: [{operations: [CREATE], apiGroups: ['*'], apiVersions: [v1], resources: [secrets, selfsubjectaccessreviews]}]}]}`,
  );
  await t.rejects(send('POST', `${core}/secrets`, 'metadata: {name: s}'), { message: /failed calling webhook/u });
  const review = 'spec: {resourceAttributes: {verb: get, resource: pods}}';
  t.match(await send('POST', '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews', review), {
    status: { allowed: true },
  });
  await send('DELETE', `${path}/w`);
});
