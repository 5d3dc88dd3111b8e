import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { autoscalingComparison } from './controllers/autoscaling-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('the HorizontalPodAutoscaler controller decides as that of Kubernetes does', { skip }, async (t) => {
  await compareLive(t, autoscalingComparison);
});
