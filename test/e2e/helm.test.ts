// Helm with the chart that `helm create` generates. `helm test` needs real pods, and is in test/e2e/clients.test.ts.
import t from '@naru/testkit/tap';
import { startCluster } from '@naru/naru';
import { clientPrograms } from '../integration/client-programs.ts';

await t.test('helm installs, upgrades, rolls back and uninstalls a chart', async (t) => {
  await using cluster = await startCluster();
  const { helm, kubectl } = clientPrograms(cluster.kubeconfigPath, t.testdir());
  const values = '--set=image.repository=naru.dev/hello,image.tag=1,podLabels.tour=helm';
  const instance = '-l app.kubernetes.io/instance=web';
  const deployed = async (): Promise<unknown> => {
    await cluster.settle();
    const { spec, status } = await cluster.get('Deployment/web-demo');
    return [spec.replicas, status.readyReplicas, spec.template.spec.containers[0].image];
  };

  await helm('create demo');
  t.match(await helm('lint demo'), /0 chart\(s\) failed/u);
  t.match(await helm(`install web demo ${values} --dry-run=server`), /kind: Deployment/u);
  t.match(await helm(`install web demo ${values} --wait`), /STATUS: deployed/u);
  t.match(await helm('list'), /web\s+default\s+1\s.*deployed\s+demo-0\.1\.0/u);
  t.match(await helm('status web'), /STATUS: deployed/u);
  t.match(await helm('get manifest web'), /kind: ServiceAccount/u);
  t.match(await helm('get values web'), /repository: naru\.dev\/hello/u);
  t.match((await kubectl(`get all ${instance}`)).stdout, /deployment\.apps\/web-demo +1\/1/u);

  t.match(
    await helm(`upgrade web demo ${values} --set=replicaCount=2,image.tag=2 --wait`),
    /STATUS: deployed\nREVISION: 2/u,
  );
  t.strictSame(await deployed(), [2, 2, 'naru.dev/hello:2']);
  t.match(await helm('history web'), /1\s.*superseded[\s\S]*2\s.*deployed/u);

  await helm('rollback web 1 --wait');
  t.strictSame(await deployed(), [1, 1, 'naru.dev/hello:1']);
  t.match(await helm('history web'), /3\s.*deployed.*Rollback to 1/u);

  t.match(await helm('uninstall web --wait'), /release "web" uninstalled/u);
  await cluster.settle();
  t.equal((await kubectl(`get all,serviceaccounts,secrets ${instance} -o name`)).stdout, '');
  t.equal((await helm('list -q')).trim(), '');
});
