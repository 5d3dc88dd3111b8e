import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';

/** The names that each package exported at run time. */
const released = JSON.parse(readFileSync(join(import.meta.dirname, '29c474f-exports.json'), 'utf8')) as Record<
  string,
  string[]
>;
/** Removed from `api` on purpose, as unused. */
const withdrawn = new Set(['isCIdentifier', 'isEnvVarName', 'isTooManyRequests']);

await t.test('the packages export what the first release did', async (t) => {
  for (const [folder, names] of Object.entries(released)) {
    const today = (await import(`../../packages/${folder}/src/index.ts`)) as object;
    t.strictSame(
      names.filter((name) => !(name in today) && !withdrawn.has(name)),
      [],
      folder,
    );
  }
});
