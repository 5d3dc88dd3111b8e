/** Which managedFields entry a write goes to, and the last-applied-configuration annotation. */
import {
  applyConfiguration,
  trackUpdate,
  wellKnownAnnotations,
  type FieldOwnership,
  type UnstructuredObject,
  type Versioned,
} from '@naru/api';
import t from '@naru/testkit/tap';
import { sorted } from '../src/managed-fields/field-set.ts';

const owner = (subresource = ''): FieldOwnership => ({
  manager: 'kubectl',
  subresource,
  apiVersion: 'v1',
  modelOf: () => ({ model: 'V1Service' }),
  resetFields: [subresource === '' ? 'status' : 'spec'],
  now: '2026-01-01T00:00:00Z',
});

const service = (fields: object, metadata: object = {}): UnstructuredObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 's', ...metadata },
  ...fields,
});

function resultOf<T>(work: Versioned<T>): T {
  const step = work.next();
  if (step.done !== true) throw new Error('unexpected version conversion');
  return step.value;
}

await t.test('a manager has separate entries for an object and for its status', async (t) => {
  const created = service({ spec: { type: 'LoadBalancer' } }, { uid: 'u' });
  resultOf(trackUpdate(created, undefined, owner()));
  const updated = { ...structuredClone(created), status: { loadBalancer: { ingress: [{ hostname: 'h' }] } } };
  resultOf(trackUpdate(updated, created, owner('status')));
  t.same(
    updated.metadata.managedFields?.map(({ subresource = '', fieldsV1 = {} }) => [subresource, Object.keys(fieldsV1)]),
    [
      ['', ['f:spec']],
      ['status', ['f:status']],
    ],
  );
});

await t.test("kubectl's server-side apply updates an existing last-applied-configuration annotation", async (t) => {
  const { lastApplied } = wellKnownAnnotations;
  const lastAppliedAfter = (manager: string, metadata: object): string | undefined => {
    const live = service({}, { uid: 'u', annotations: { [lastApplied]: '{}' } });
    const config = service({}, metadata);
    const applied = resultOf(applyConfiguration(live, { ...owner(), manager, config, force: true }));
    return applied.metadata.annotations?.[lastApplied];
  };
  t.equal(lastAppliedAfter('kubectl', {}), '{"apiVersion":"v1","kind":"Service","metadata":{"name":"s"}}\n');
  t.equal(
    lastAppliedAfter('kubectl', { annotations: { note: 'n', [lastApplied]: 'stale' } }),
    '{"apiVersion":"v1","kind":"Service","metadata":{"annotations":{"note":"n"},"name":"s"}}\n',
    'it includes the other annotations, but not itself',
  );
  t.equal(lastAppliedAfter('other', {}), '{}', 'another manager leaves it unchanged');
});

await t.test('sorting a field set orders every level, and does not copy a sorted set', async (t) => {
  const set = sorted({ 'f:b': { 'f:d': {}, 'f:c': {} }, 'f:a': {} });
  t.equal(JSON.stringify(set), '{"f:a":{},"f:b":{"f:c":{},"f:d":{}}}');
  t.equal(sorted(set), set);
});
