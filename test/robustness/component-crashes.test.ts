// Each component of a `naru up` cluster is killed in turn while a Deployment scales.
import { ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { crashWhileScaling, scalingComponents } from '../e2e/workloads/component-crash.ts';
import { HelloDeployment } from '../e2e/workloads/hello-deployment.ts';

await using cluster = await ProcessCluster.start();
const hello = new HelloDeployment(cluster);
await hello.apply();
await hello.scale(5);

for (const name of scalingComponents)
  await t.test(`${name} restarts after SIGKILL, and no pod is lost or started twice`, async (t) => {
    await crashWhileScaling(t, hello, [name]);
  });
