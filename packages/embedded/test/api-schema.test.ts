import t from '@naru/testkit/tap';
import { container, core, startYamlCluster } from './yaml-cluster.ts';

const { admin, send } = await startYamlCluster(t);

await t.test('OpenAPI has no enum for an open set', async (t) => {
  const { components } = (await admin.raw('GET', '/openapi/v3/api/v1')) as {
    components: { schemas: Record<string, { properties: Record<string, { enum?: string[] }> }> };
  };
  const enumOf = (type: string, field: string) =>
    components.schemas[`io.k8s.api.core.v1.${type}`]?.properties[field]?.enum;
  t.same([enumOf('Secret', 'type'), enumOf('PodCondition', 'type')], [undefined, undefined]);
  t.same(enumOf('PodSpec', 'restartPolicy'), ['Always', 'Never', 'OnFailure']);
});

await t.test('a field behind a disabled gate passes strict validation, and is dropped', async (t) => {
  const pod = `{metadata: {name: gated}, spec: {${container}, volumes: [{name: v, emptyDir: {mode: 448}}]}}`;
  const { spec } = await send('POST', `${core}/pods?fieldValidation=Strict&dryRun=All`, pod);
  t.same((spec['volumes'] as unknown[])[0], { name: 'v', emptyDir: {} });
});
