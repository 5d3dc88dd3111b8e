// The default suite's properties, with more runs.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(10);
await import('../proxy-property.test.ts');
