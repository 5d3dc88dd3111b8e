import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { autoscalingComparison } from '../interop/controllers/autoscaling-comparison.ts';

await t.test('the HorizontalPodAutoscaler controller decides as recorded from Kubernetes 1.34', async (t) => {
  await replay(t, autoscalingComparison);
});
