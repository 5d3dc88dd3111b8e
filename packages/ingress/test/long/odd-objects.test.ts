// The default suite's properties, with more runs.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(5);
await import('../odd-objects.test.ts');
