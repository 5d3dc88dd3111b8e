// The default suite's properties, with more runs.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(3);
await import('../spdy.test.ts');
