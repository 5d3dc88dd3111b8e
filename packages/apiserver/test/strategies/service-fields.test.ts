import t from '@naru/testkit/tap';
import { keepAllocatedFields } from '../../src/registry/strategies/core/service-fields.ts';

type Spec = Parameters<typeof keepAllocatedFields>[0];

await t.test('an update keeps an omitted cluster IP, unless the Service becomes an ExternalName', async (t) => {
  const addresses = { clusterIP: '10.0.0.1', clusterIPs: ['10.0.0.1'] };
  const updated = (spec: Spec): Spec => {
    keepAllocatedFields(spec, { type: 'ClusterIP', ...addresses });
    return spec;
  };
  t.same(updated({ type: 'NodePort' }), { type: 'NodePort', ...addresses });
  t.same(updated({ type: 'ExternalName' }), { type: 'ExternalName' });
  t.same(updated({ type: 'ExternalName', ...addresses }), { type: 'ExternalName' }, 'unchanged addresses are dropped');
  t.same(
    updated({ type: 'ExternalName', clusterIP: '10.0.0.2' }),
    { type: 'ExternalName', clusterIP: '10.0.0.2' },
    'a changed address is left for validation to reject',
  );
});
