import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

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
