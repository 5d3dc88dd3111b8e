import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { testZeroValues } from './zero-values.ts';

// Only the minimal objects. ../long/fuzz-objects.test.ts adds random ones.
await t.test('a protobuf round trip changes nothing', slow, async (t) => await testZeroValues(t, 1));
