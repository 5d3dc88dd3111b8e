// CORPUS=REGEXP selects requests by name. DIFFERENCES=FILE writes all differences to a file, the listed ones too.
import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { corpusComparison } from './differential/corpus-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

const comparison = corpusComparison(['json', 'protobuf']);
const pattern = process.env['CORPUS'];
// The requests that set up namespaces are always sent.
const selected = new RegExp(`^(namespace|default ServiceAccount of) \\S+$|${pattern}`, 'u');
const selection = pattern === undefined ? undefined : comparison.requests.filter(({ name }) => selected.test(name));

await t.test('responses in JSON and protobuf match those of kube-apiserver', { skip }, async (t) => {
  await compareLive(t, comparison, selection);
});
