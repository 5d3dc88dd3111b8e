import t from '@naru/testkit/tap';
import { testRandomObjects } from './fuzz-server.ts';

await testRandomObjects(t, 20_261_124, 1);
