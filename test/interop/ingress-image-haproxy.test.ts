// The version in the images of Compose, with more runs of the properties.
import { ensureImageProxy } from '../../scripts/programs.ts';
import { testThrough } from '../integration/native-proxies/run.ts';

process.env['RUNS'] ??= '100';
await testThrough('haproxy', await ensureImageProxy('haproxy'));
