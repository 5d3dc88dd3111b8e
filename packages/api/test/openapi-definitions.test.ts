import { leases, openApiV3Document } from '@naru/api';
import t from '@naru/testkit/tap';

await t.test('an OpenAPI document lists its schemas in order of name', async (t) => {
  const document = openApiV3Document([leases], { version: 'v1' });
  const names = Object.keys((document as { components: { schemas: object } }).components.schemas);
  t.ok(names.includes('io.k8s.api.coordination.v1.Lease'));
  t.same(names, names.toSorted());
});
