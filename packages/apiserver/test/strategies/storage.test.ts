import t from '@naru/testkit/tap';
import { checkErrors, create, spec } from './strategy-fixture.ts';

await t.test('a CSIDriver may be empty, but its fsGroupPolicy must be supported', (t) => {
  checkErrors(t, [
    ['CSIDriver', {}, []],
    [
      'CSIDriver',
      { spec: { fsGroupPolicy: 'Some' } },
      ['spec.fsGroupPolicy: Unsupported value: "Some": supported values: "ReadWriteOnceWithFSType", "File", "None"'],
    ],
  ]);
  t.end();
});

await t.test('a VolumeAttributesClass needs parameters', (t) => {
  checkErrors(t, [
    [
      'VolumeAttributesClass',
      { driverName: 'd' },
      ['parameters: Required value: must contain at least one key/value pair'],
    ],
  ]);
  t.end();
});

await t.test('a CSIDriver requires attachment by default, and has its optional features off', async (t) => {
  t.same(spec(create('CSIDriver', {}).object), {
    attachRequired: true,
    podInfoOnMount: false,
    storageCapacity: false,
    fsGroupPolicy: 'ReadWriteOnceWithFSType',
    volumeLifecycleModes: ['Persistent'],
    requiresRepublish: false,
    seLinuxMount: false,
    preventPodSchedulingIfMissing: false,
  });
});

await t.test(
  "a CSIDriver's update period is at least 10 seconds, and its tokens last at least 10 minutes",
  async (t) => {
    const driver = (fields: object, ...errors: string[]) => ['CSIDriver', { spec: fields }, errors] as const;
    checkErrors(t, [
      driver({ nodeAllocatableUpdatePeriodSeconds: 10, tokenRequests: [{ audience: 'a', expirationSeconds: 600 }] }),
      driver(
        { nodeAllocatableUpdatePeriodSeconds: 9 },
        'spec.nodeAllocatableUpdatePeriodSeconds: Invalid value: 9: must be greater than or equal to 10 seconds',
      ),
      driver(
        { tokenRequests: [{ audience: 'a', expirationSeconds: 599 }] },
        'spec.tokenRequests[0].expirationSeconds: Invalid value: 599: may not specify a duration less than 10 minutes',
      ),
    ]);
  },
);
