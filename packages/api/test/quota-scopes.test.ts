import { podMatchesScope, type Pod } from '@naru/api';
import t from '@naru/testkit/tap';

await t.test('the PriorityClass scope treats an empty priorityClassName as unset', async (t) => {
  const matchingOperators = (priorityClassName: string, values: string[]): string[] => {
    const pod: Pod = { apiVersion: 'v1', kind: 'Pod', metadata: {}, spec: { containers: [], priorityClassName } };
    return ['In', 'NotIn', 'Exists', 'DoesNotExist'].filter((operator) =>
      podMatchesScope(pod, { scopeName: 'PriorityClass', operator, values }),
    );
  };
  t.same(matchingOperators('high', ['high']), ['In', 'Exists']);
  t.same(matchingOperators('low', ['high']), ['NotIn', 'Exists']);
  t.same(matchingOperators('', ['']), ['NotIn', 'DoesNotExist']);
});
