import t from '@naru/testkit/tap';
import { expand } from '../../src/plan/expansion.ts';

await t.test('$(NAME) references are expanded once, and $$ escapes them', async (t) => {
  const known = (name: string): string | undefined => ({ A: 'a', B: '$(A)' })[name];
  const cases = {
    '$(A)-$(X)': 'a-$(X)',
    '$$(A)': '$(A)',
    '$$$(A)': '$a',
    $A: '$A',
    '$(B)': '$(A)',
    '$(A': '$(A',
    '100$': '100$',
  };
  for (const [text, expected] of Object.entries(cases)) t.equal(expand(text, known), expected, text);
});
