import { testSeed } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { testRandomObjects } from './fuzz-server.ts';

await testRandomObjects(t, testSeed, 1);
