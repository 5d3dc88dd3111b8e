// tap with strict comparisons. Tests import `t` from here, because tap's own `t.match` accepts any longer array or string, and its
// `t.same` compares with `==`.
import type { Test } from 'tap';
import { differences, mismatches } from './mismatches.ts';
import { root } from './tap-root.ts';

export type { Test };

/** A pattern for any text that contains all of these parts. */
export const containing = (...parts: readonly [string, ...string[]]): RegExp =>
  // Safe regex: the parts are escaped, and each is searched for once.
  new RegExp(`^${parts.map((part) => `(?=.*${RegExp.escape(part)})`).join('')}`, 'su');

/** A plugin cannot do this: tap prefers its built-in methods. `t.throws` and `t.rejects` call the replaced `t.match`. */
function makeStrict(t: Test): void {
  for (const [name, compare, defaultTitle] of [
    ['match', mismatches, 'should match pattern'],
    ['same', differences, 'should be equivalent'],
  ] as const)
    t[name] = (found, wanted, ...[message, extra]) => {
      // tap reports the line that called this function.
      t.currentAssert = t[name];
      const [title, options] = typeof message === 'string' ? [message, extra] : [defaultTitle, message];
      const problems = compare(found, wanted).join('\n');
      return problems === '' ? t.pass(title, { ...options }) : t.fail(title, { ...options, problems });
    };
}

makeStrict(root);
root.beforeEach(makeStrict);

// oxlint-disable-next-line import/no-default-export -- a replacement for tap's default export
export default root;
