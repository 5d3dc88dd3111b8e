// The default suite's histories, with more seeds.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(3);
await import('../requeue.test.ts');
