import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * The entry file of a component such as `kv-raft`. Under `npm test` this is the bundle, which starts several times faster; the
 * test runner builds the bundles and sets NARU_TEST_BUNDLES to their directory. Otherwise it is the source file.
 */
export function componentMain(name: string): string {
  const bundles = process.env['NARU_TEST_BUNDLES'];
  return bundles === undefined
    ? fileURLToPath(import.meta.resolve(`../../${name}/src/main.ts`))
    : join(bundles, `${name}.mjs`);
}
