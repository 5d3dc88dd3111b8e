import { ensureHaproxy } from '../../../scripts/programs.ts';
import { testThrough } from '../native-proxies/run.ts';

await testThrough('haproxy', await ensureHaproxy());
