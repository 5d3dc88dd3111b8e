// The comparison of HTTP/1.1 and HTTP/2, with more requests than in the default suite.
import { multiplyScale } from '@naru/testkit/scale';

multiplyScale(5);
await import('../http2-property.test.ts');
