import { nodes, wellKnownLabels } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster } from '@naru/naru';
import { eventually, testEnvironment } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { keepRoleLabel } from '../../packages/naru/src/supervisor/services/nodes/role-label.ts';

await t.test("a control-plane machine keeps its own Node labeled, and leaves the user's value", slow, async (t) => {
  await using cluster = await startCluster({ nodes: 0 });
  await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
  const label = wellKnownLabels.controlPlaneRole;
  const register = async (name: string): Promise<unknown> =>
    await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name } });
  const roleOf = async (name: string): Promise<string | undefined> =>
    (await client.get(nodes, name)).metadata.labels?.[label];
  const setRole = async (value: string | null): Promise<unknown> =>
    await client.patch(nodes, 'server', 'merge', { metadata: { labels: { [label]: value } } });
  const labeled = async (): Promise<unknown> => await eventually(async () => (await roleOf('server')) === 'true');
  for (const name of ['server', 'worker']) await register(name);
  {
    await using _keeper = await keepRoleLabel(client, 'server', testEnvironment());
    t.same([await roleOf('server'), await roleOf('worker')], ['true', undefined]);
    await client.delete(nodes, 'server');
    await register('server');
    await t.resolves(labeled(), 'after the Node is created again');
    await setRole(null);
    await t.resolves(labeled(), 'after the label is removed');
    await setRole('');
  }
  await using _restarted = await keepRoleLabel(client, 'server', testEnvironment());
  t.equal(await roleOf('server'), '');
});
