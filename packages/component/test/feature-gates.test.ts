import t from '@naru/testkit/tap';
import { parseFeatureGates, UsageError, warnOfIgnoredGates, type Logger } from '../src/index.ts';

await t.test('the last setting of a gate wins, and a malformed one is refused', async (t) => {
  t.same(
    [...parseFeatureGates(['A=true', ' B = False', 'A=0'])],
    [
      ['A', false],
      ['B', false],
    ],
  );
  for (const setting of ['A', 'A=yes', '=true']) t.throws(() => parseFeatureGates([setting]), UsageError, setting);
});

await t.test('gates that the component does not honor are logged', async (t) => {
  const warnings: unknown[] = [];
  const logger = { warn: (fields: unknown) => warnings.push(fields) } as unknown as Logger;
  warnOfIgnoredGates(['A=true'], logger, ['A']);
  warnOfIgnoredGates(['A=true', 'B=false'], logger, ['A']);
  t.same(warnings, [{ gates: ['B'] }]);
});
