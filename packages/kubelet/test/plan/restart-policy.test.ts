import t from '@naru/testkit/tap';
import { lastRestartAllAt } from '../../src/plan/restart-policy.ts';
import { newPod, ready, runtime } from './fixtures.ts';

await t.test('only the exit of a container with a matching code triggers RestartAllContainers', async (t) => {
  const restartPolicyRules = [{ action: 'RestartAllContainers', exitCodes: { operator: 'NotIn', values: [1] } }];
  const pod = newPod({ containers: [{ name: 'main', image: 'a', restartPolicyRules }] });
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 0, { finishedAt: 7 }]])), 7);
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 1]])), -Infinity);
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 'running']])), -Infinity);
});
