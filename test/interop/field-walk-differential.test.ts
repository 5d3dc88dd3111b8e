// KINDS=Pod,Service limits the walk. FINDINGS=FILE writes all differences to a file. ENCODING=protobuf sends all creates, and reads
// all responses, as protobuf.
import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { fieldWalkComparison } from './field-walk/field-walk-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

const kinds = process.env['KINDS']?.split(',');
const encoding = process.env['ENCODING'] === 'protobuf' ? ({ encoding: 'protobuf' } as const) : undefined;
const selection =
  kinds === undefined && encoding === undefined
    ? undefined
    : fieldWalkComparison.requests
        .filter(({ kind }) => kinds?.includes(kind) ?? true)
        .map((plan) => ({ ...plan, probes: plan.probes.map((each) => ({ ...each, ...encoding })) }));

await t.test('every field accepts the same values as on kube-apiserver', { skip }, async (t) => {
  await compareLive(t, fieldWalkComparison, selection);
});
