import { namespaces, pods } from '@naru/api';
import t, { containing } from '@naru/testkit/tap';
import { admit, cluster, newPod, plugins } from '../admission-fixture.ts';

await t.test('the baseline level rejects a host in each type of probe and hook, and names the container', async (t) => {
  const labels = { 'pod-security.kubernetes.io/enforce': 'baseline' };
  const store = cluster().set(namespaces, { metadata: { name: 'ns', labels } });
  const handler = { httpGet: { host: 'db', port: 80 } };
  for (const fields of [
    { livenessProbe: handler },
    { readinessProbe: handler },
    { startupProbe: handler },
    { lifecycle: { postStart: handler } },
    { lifecycle: { preStop: handler } },
  ])
    await t.rejects(
      admit(plugins(), store, {
        resource: pods,
        object: newPod({ containers: [{ name: 'c', image: 'i', ...fields }] }),
      }),
      { code: 403, message: containing('(container "c" uses probe or lifecycle host "db")') },
      JSON.stringify(fields),
    );
});
