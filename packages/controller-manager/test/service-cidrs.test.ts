import t from '@naru/testkit/tap';
import type { IPAddress, ServiceCIDR, Stored } from '@naru/api';
import { FINALIZER, planServiceCidr } from '../src/servicecidrs/plan.ts';

const nowMs = Date.parse('2026-01-01T00:00:30Z');

function cidr(name: string, range: string, metadata: object = {}, status?: ServiceCIDR['status']): Stored<ServiceCIDR> {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'ServiceCIDR',
    metadata: { name, uid: name, finalizers: [FINALIZER], ...metadata },
    spec: { cidrs: [range] },
    ...(status === undefined ? {} : { status }),
  };
}

const address = (name: string): Stored<IPAddress> => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'IPAddress',
  metadata: { name, uid: name },
  spec: { parentRef: { resource: 'services', name: 's' } },
});

await t.test(
  'a ServiceCIDR becomes Ready, and keeps its finalizer while only it covers an allocated address',
  async (t) => {
    const main = cidr('kubernetes', '10.0.0.0/24');
    const plan = (
      object: Stored<ServiceCIDR>,
      others: readonly Stored<ServiceCIDR>[] = [],
      addresses: readonly string[] = [],
    ) => planServiceCidr(object, [object, ...others], addresses.map(address), nowMs);
    t.same(plan(cidr('more', '10.1.0.0/24', { finalizers: [] })), { type: 'add-finalizer' });
    const first = plan(cidr('more', '10.1.0.0/24'));
    t.match(first, { type: 'set-condition', condition: { type: 'Ready', status: 'True' } });
    if (first.type !== 'set-condition') throw new Error(first.type);
    const status = { conditions: [{ ...first.condition, lastTransitionTime: '2026-01-01T00:00:00Z' }] };
    t.same(plan(cidr('more', '10.1.0.0/24', {}, status)), { type: 'none' });

    const leaving = cidr('more', '10.1.0.0/24', { deletionTimestamp: '2026-01-01T00:00:00Z' });
    t.match(plan(leaving, [main], ['10.1.0.7']), {
      type: 'set-condition',
      condition: { status: 'False', reason: 'Terminating' },
    });
    t.same(plan(leaving, [main], ['10.0.0.7']), { type: 'remove-finalizer' });
    t.same(
      plan(leaving, [cidr('wide', '10.0.0.0/8')], ['10.1.0.7']),
      { type: 'remove-finalizer' },
      'another ServiceCIDR covers the address',
    );
    const justNow = cidr('more', '10.1.0.0/24', { deletionTimestamp: '2026-01-01T00:00:25Z' });
    t.same(
      plan(justNow, [main]),
      { type: 'wait', ms: 5000 },
      'the finalizer stays until API servers have seen the deletion',
    );
  },
);
