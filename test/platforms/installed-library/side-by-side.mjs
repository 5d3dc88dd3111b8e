// Uses two clusters at once. The process must then exit by itself.
import { useCluster } from './use-cluster.mjs';

await Promise.all([useCluster(), useCluster()]);
console.log('done');
