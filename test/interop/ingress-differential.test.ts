// CORPUS=REGEXP selects cases by name.
import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { ingressComparison } from './ingress/ingress-comparison.ts';

const pattern = process.env['CORPUS'];
const selection =
  pattern === undefined
    ? undefined
    : ingressComparison.requests.filter(({ name }) => new RegExp(pattern, 'u').test(name));

await t.test('the ingress forwards as nginx and HAProxy do, except for the listed differences', async (t) => {
  await compareLive(t, ingressComparison, selection);
});
