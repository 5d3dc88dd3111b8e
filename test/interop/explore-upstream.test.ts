// `explore()` raises no false alarm for a controller that was not written for it: the one for Deployments in kube-controller-manager.
import t from '@naru/testkit/tap';
import { startCluster } from '@naru/naru';
import { upstreamProgram, withoutUpstream } from './upstream-programs.ts';

const SCRIPT =
  'exec "$0" --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port=0 --controllers=deployment-controller';

function deploymentOf(image: string): object {
  const labels = { app: 'web' };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image }] } };
  const spec = { replicas: 2, selector: { matchLabels: labels }, template };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec };
}

await t.test(
  "upstream's deployment controller passes a rollout and a deletion",
  { skip: withoutUpstream },
  async (t) => {
    await using cluster = await startCluster({ controllers: ['*', '-deployment-controller'] });
    const { ok, trials, summary } = await cluster.explore({
      operator: { command: ['sh', '-c', SCRIPT, upstreamProgram('kube-controller-manager')] },
      async scenario() {
        await cluster.apply(deploymentOf('naru.dev/hello:1'));
        await cluster.waitFor('Deployment/web', ({ status }) => status.availableReplicas === 2);
        await cluster.settle();
        await cluster.apply(deploymentOf('naru.dev/hello:2'));
        await cluster.settle();
        await cluster.delete('Deployment/web');
      },
      budget: { trials: 30 },
    });
    t.ok(ok, `${trials} trials pass`, { summary });
  },
);
