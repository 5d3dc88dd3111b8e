import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test('the percentage of a PodDisruptionBudget may not exceed 100', (t) => {
  checkErrors(t, [
    [
      'PodDisruptionBudget',
      { spec: { minAvailable: '150%' } },
      ['spec.minAvailable: Invalid value: "150%": must not be greater than 100%'],
    ],
  ]);
  t.end();
});
