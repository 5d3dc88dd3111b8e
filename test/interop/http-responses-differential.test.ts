import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { skip } from './go-compiler.ts';
import { responsesComparison } from './http-responses/responses-comparison.ts';

await t.test("probes, webhooks and proxies accept the responses that Go's client accepts", { skip }, async (t) => {
  await compareLive(t, responsesComparison);
});
