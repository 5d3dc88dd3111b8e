import t from '@naru/testkit/tap';
import { HOLDERS_ANNOTATION, holdersOf } from '../src/plan/announcement.ts';

await t.test("malformed entries in the Lease's holders annotation are ignored", async (t) => {
  const valid = { addresses: ['192.0.2.1'], renewal: 'r', leaseDurationSeconds: 5 };
  for (const entry of [null, 'text', [], { ...valid, addresses: [1] }, { ...valid, leaseDurationSeconds: '5' }]) {
    const annotations = { [HOLDERS_ANNOTATION]: JSON.stringify({ a: entry, b: valid }) };
    const holders = holdersOf({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { annotations } });
    t.same([...holders], [['b', valid]], JSON.stringify(entry));
  }
});
