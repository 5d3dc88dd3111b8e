// The default suite's property, with more runs.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(3);
await import('../network-policy-model.test.ts');
