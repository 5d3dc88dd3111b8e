// The version in the images of Compose, with more runs of the properties.
import { multiplyScale } from '@naru/testkit/scale';
import { ensureImageProxy } from '../../scripts/programs.ts';
import { longFiles, testThrough } from '../integration/native-proxies/run.ts';

multiplyScale(6);
await testThrough('nginx', await ensureImageProxy('nginx'), longFiles);
