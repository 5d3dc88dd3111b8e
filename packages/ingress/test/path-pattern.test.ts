import t from '@naru/testkit/tap';
import { compilePattern } from '../src/plan/model/path-pattern.ts';

await t.test('a path pattern may have at most 1024 characters, however simple it is', async (t) => {
  const ofLength = (length: number): string => `[${'a'.repeat(length - 2)}]`;
  t.type(compilePattern(ofLength(1024)), 'object');
  t.equal(compilePattern(ofLength(1025)), 'longer than 1024 characters');
});
