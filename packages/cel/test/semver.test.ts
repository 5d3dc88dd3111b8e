import t from '@naru/testkit/tap';
import { Semver } from '../src/semver-functions.ts';

await t.test('numeric pre-release identifiers sort by value, and before alphanumeric ones', async (t) => {
  const ascending = ['2', '10', '1a', 'a', 'a.1', 'a.b', 'b'].map((each) => `1.0.0-${each}`).concat('1.0.0');
  for (const [i, a] of ascending.entries())
    t.same(
      ascending.map((b) => new Semver(a).compare(new Semver(b))),
      ascending.map((_, j) => Math.sign(i - j)),
      a,
    );
});
