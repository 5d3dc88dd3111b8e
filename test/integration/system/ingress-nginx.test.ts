import { ensureNginx } from '../../../scripts/programs.ts';
import { testThrough } from '../native-proxies/run.ts';

await testThrough('nginx', await ensureNginx());
