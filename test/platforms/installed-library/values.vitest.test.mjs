import { createRequire } from 'node:module';
import * as naru from 'naru';
import { expect, test } from 'vitest';
import { checkValues } from './check-values.cjs';

test("values belong to the test's realm, and require() returns the same class", { timeout: 300_000 }, async () => {
  await checkValues(naru, expect);
  expect(createRequire(import.meta.url)('naru').ClusterError).toBe(naru.ClusterError);
});
