import t from '@naru/testkit/tap';
import { testRandomObjects } from '../fuzz/fuzz-server.ts';
import { testZeroValues } from '../fuzz/zero-values.ts';

for (const seed of [20_261_124, 20_261_225]) await testRandomObjects(t, seed, 2);
await t.test('a protobuf round trip changes nothing', async (t) => await testZeroValues(t, 8));
