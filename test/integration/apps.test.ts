// The manifests of examples/apps on hollow nodes: taken, ready, and taken again without a change.
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { applyApps, appsFolder, deployApps, type Workload } from '../e2e/example-apps.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 17_900;

await t.test('thirty kinds of application apply, become ready, and apply again without a change', async (t) => {
  await using cluster = await ProcessCluster.start({
    root,
    portBase: PORT_BASE,
    flags: [
      '--kv=1',
      '--apiservers=1',
      '--nodes=3',
      '--runtime=hollow',
      '--extra-config=metrics-server.metric-resolution=2s',
      '--extra-config=controller-manager.horizontal-pod-autoscaler-sync-period=2s',
    ],
  });
  const first = await applyApps(cluster.kubeconfig);
  // Objects of new kinds wait for the next time, as with any cluster; and naru says what it cannot do.
  const expected = /ensure CRDs are installed first|^resource mapping not found|^Warning: \S+ has no effect: /u;
  t.strictSame(
    first.stderr.split('\n').filter((line) => line !== '' && !expected.test(line)),
    [],
  );
  await deployApps(cluster.kubeconfig);

  // Of some kinds kubectl says `configured` whatever there is: it compares their lists without what is filled in.
  const versions = async (): Promise<ReadonlyMap<string, string>> => {
    const list = JSON.parse(await cluster.kubectl('get', '-f', appsFolder, '-o', 'json')) as {
      readonly items: readonly (Workload & { readonly metadata: { readonly resourceVersion: string } })[];
    };
    return new Map(
      // An autoscaler's status follows what its pods use.
      list.items
        .filter(({ kind }) => kind !== 'HorizontalPodAutoscaler')
        .map(({ kind, metadata }) => [
          `${kind} ${metadata.namespace ?? ''}/${metadata.name}`,
          metadata.resourceVersion,
        ]),
    );
  };
  const before = await versions();
  t.ok(before.size > 150, `${before.size} objects`);
  const again = await applyApps(cluster.kubeconfig);
  t.equal(again.code, 0, again.stderr);
  t.strictSame(await versions(), before);

  // The site's pods request 50m each, and are to use 70 % of that.
  await cluster.kubectl('annotate', 'pods', '-l', 'app.kubernetes.io/name=site', 'hollow.naru.dev/cpu=100m');
  await eventually(
    async () => {
      const replicas = Number(await cluster.kubectl('get', 'deployment', 'site', '-o', 'jsonpath={.spec.replicas}'));
      if (replicas <= 2) throw new Error(await cluster.kubectl('describe', 'hpa', 'site'));
    },
    { deadlineMs: 120_000 },
  );
  t.match(await cluster.kubectl('top', 'pods', '-l', 'app.kubernetes.io/name=site'), /site-\S+ +100m +1Mi/u);
});
