// The store's leader of a `naru up` cluster is killed and restarted again and again, under writes.
import { ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { failOver } from '../e2e/failover.ts';

const FAILOVERS = 10;

await using cluster = await ProcessCluster.start({ flags: ['--nodes=0'] });

for (let i = 1; i <= FAILOVERS; i++)
  await t.test(`failover ${i}: writes continue, and none is lost`, async (t) => await failOver(t, cluster));
