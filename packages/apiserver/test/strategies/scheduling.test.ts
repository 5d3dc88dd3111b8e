import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test('the value of a user-defined PriorityClass is limited', (t) => {
  checkErrors(t, [
    [
      'PriorityClass',
      { metadata: { name: 'x' }, value: 2_000_000_000 },
      ['value: Forbidden: maximum allowed value of a user defined priority is 1000000000'],
    ],
  ]);
  t.end();
});
