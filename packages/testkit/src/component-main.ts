import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * The file that runs a component such as `kv-raft`. Under `npm test` it is the bundle, which starts several times faster: the runner has
 * just built the bundles and names their folder in NARU_TEST_BUNDLES. Otherwise it is the source.
 */
export function componentMain(name: string): string {
  const bundles = process.env['NARU_TEST_BUNDLES'];
  return bundles === undefined
    ? fileURLToPath(import.meta.resolve(`../../${name}/src/main.ts`))
    : join(bundles, `${name}.mjs`);
}
