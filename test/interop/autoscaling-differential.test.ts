import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { autoscalingComparison } from './controllers/autoscaling-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('the HorizontalPodAutoscaler controller decides as that of Kubernetes 1.34 does', { skip }, async (t) => {
  await compareLive(t, autoscalingComparison);
});
