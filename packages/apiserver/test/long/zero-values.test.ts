import t from '@naru/testkit/tap';
import { testZeroValues } from '../fuzz/zero-values.ts';

await t.test('a protobuf round trip changes no random object', async (t) => await testZeroValues(t, 2));
