// Each step of an operator's test, written without type annotations. The declarations must accept it as it is.
import { startCluster } from 'naru';
await using cluster = await startCluster({ nodes: 2 }); // all controllers, hollow nodes
await cluster.apply('crds/*.yaml'); // paths, YAML text or objects
const clean = await cluster.snapshot();
await cluster.apply('ferry.yaml');
await cluster.waitFor('Ferry/one', (ferry) => ferry.status?.phase === 'Ready');
await cluster.advance('3h'); // CronJobs, TTLs and evictions fire in order
await cluster.restore(clean);
