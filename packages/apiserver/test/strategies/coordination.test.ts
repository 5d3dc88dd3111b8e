import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test('the duration of a Lease must be positive', (t) => {
  checkErrors(t, [
    [
      'Lease',
      { spec: { leaseDurationSeconds: 0 } },
      ['spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0'],
    ],
  ]);
  t.end();
});
