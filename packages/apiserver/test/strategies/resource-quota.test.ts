import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test(
  "a resource that a quota's scope does not support is reported once, even if the scope repeats",
  async (t) => {
    const scopes = ['BestEffort', 'BestEffort'];
    checkErrors(t, [
      ['ResourceQuota', { spec: { hard: { pods: '1' }, scopes } }, []],
      [
        'ResourceQuota',
        { spec: { hard: { cpu: '1' }, scopes } },
        [`spec.scopes: Invalid value: ${JSON.stringify(scopes)}: unsupported scope applied to resource`],
      ],
    ]);
  },
);
