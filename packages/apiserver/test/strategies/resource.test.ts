import t from '@naru/testkit/tap';
import { checkErrors, create, spec, type Json } from './strategy-fixture.ts';

const claim = (...requests: readonly Json[]): Json => ({ spec: { devices: { requests } } });
const gpu = { deviceClassName: 'gpu.example.com' };

await t.test('a device request defaults to exactly one device', (t) => {
  const { object, errors } = create('ResourceClaim', claim({ name: 'a', exactly: gpu }));
  t.same(errors, []);
  t.same(spec(object), claim({ name: 'a', exactly: { ...gpu, allocationMode: 'ExactCount', count: 1 } })['spec']);
  t.end();
});

await t.test('device requests need unique names, and one of exactly and firstAvailable', (t) => {
  checkErrors(t, [
    [
      'ResourceClaim',
      claim({ name: 'a', exactly: gpu }, { name: 'a', exactly: gpu }),
      ['spec.devices.requests[1].name: Duplicate value: "a"'],
    ],
    [
      'ResourceClaim',
      claim({ name: 'a' }),
      ['spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required'],
    ],
  ]);
  t.end();
});

await t.test('a ResourceSlice must select its nodes', (t) => {
  checkErrors(t, [
    [
      'ResourceSlice',
      { spec: { driver: 'd', pool: { name: 'p', resourceSliceCount: 1 }, devices: [] } },
      [
        'spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required',
      ],
    ],
  ]);
  t.end();
});
