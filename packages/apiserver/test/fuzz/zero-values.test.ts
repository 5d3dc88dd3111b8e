import t from '@naru/testkit/tap';
import { testZeroValues } from './zero-values.ts';

await t.test('a protobuf round trip changes nothing', async (t) => await testZeroValues(t, 2));
