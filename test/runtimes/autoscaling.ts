// `npm run test:autoscaling`: a HorizontalPodAutoscaler with default settings follows the CPU usage of real pods. It scales up within about
// two minutes, and down after the five-minute stabilization window.
import t, { containing } from '@naru/testkit/tap';
import { ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { startContainerCluster } from '../containers/container-cluster.ts';
import { ScaledApp, type Observation } from '../containers/scaled-app.ts';

/** Each pod's CPU request in millicores, and a total load that needs three pods. */
const REQUEST = 20;
const LOAD = 58;
/** The utilization in percent at which fewer than three pods suffice. */
const LOW = 66;
const SYNC_MS = 15_000;
const WINDOW_MS = 15_000;
const STABILIZATION_MS = 300_000;
/** Observations are timed when kubectl reports them, which can be this late. */
const LATE_MS = 2000;
t.setTimeout(20 * 60_000);

const hasContainers = (await ensureContainerd()) !== undefined;
const cluster = hasContainers
  ? await startContainerCluster(t, { nodes: 1 })
  : await ProcessCluster.start({ flags: ['--kv=1', '--apiservers=1', '--nodes=1'] });
if (!hasContainers) t.teardown(async () => await cluster[Symbol.asyncDispose]());

await t.test('the default behavior scales up at once, and down after the stabilization window', async (t) => {
  const target = { type: 'Utilization', averageUtilization: 100 };
  const metrics = [{ type: 'Resource', resource: { name: 'cpu', target } }];
  await using app = await ScaledApp.start(cluster, 'web', {
    request: REQUEST,
    load: 0,
    spec: { maxReplicas: 5, metrics },
  });
  const isLow = ({ utilization }: Observation): boolean => utilization !== undefined && utilization <= LOW;
  await app.says(isLow);

  const busyMs = Date.now();
  await app.setLoad(LOAD);
  await app.hasReplicas(3);
  t.comment(`three pods after ${Date.now() - busyMs} ms`);
  const describe = async (): Promise<string> => await cluster.kubectl('describe', 'hpa', app.name);
  t.match(
    await describe(),
    containing('New size: 3; reason: cpu resource utilization (percentage of request) above target'),
  );
  // All three have been measured, and are enough.
  for (let i = 0; i < 3; i++) t.match(await app.says(() => true), { desiredReplicas: 3 });

  const before = app.changes.length;
  const idleMs = Date.now();
  await app.setLoad(0);
  // Until this observation, the autoscaler still recommended three replicas.
  const { at: lowMs, ability } = await app.says(isLow);
  t.equal(ability, 'ScaleDownStabilized');
  t.match(
    await describe(),
    /recent recommendations were higher than current one, applying the highest recent recommendation/u,
  );
  await app.hasReplicas(1);
  const [first, last] = [app.changes[before]?.at ?? 0, app.changes.at(-1)?.at ?? 0];
  t.comment(`fewer pods ${first - idleMs} ms after the load's end, one after ${last - idleMs} ms`);
  t.ok(
    first - lowMs >= STABILIZATION_MS - SYNC_MS - LATE_MS,
    `the scale-down waits for the window: ${first - lowMs} ms`,
  );
  t.ok(
    last - lowMs <= STABILIZATION_MS + 2 * SYNC_MS + WINDOW_MS,
    `the scale-down completes soon after the window: ${last - lowMs} ms`,
  );
  t.match(await describe(), containing('New size: 1; reason: All metrics below target'));
});
