import { configMaps } from '@naru/api';
import { loadKubeconfig, RestClient, unlessGone } from '@naru/client';
import { startCluster } from '@naru/naru';
import t from '@naru/testkit/tap';
import { publishRegistry } from '../../../packages/naru/src/supervisor/services/addons/local-registry.ts';

await t.test('local-registry-hosting follows the registry flags, until the user edits it', async (t) => {
  await using cluster = await startCluster({ nodes: 0 });
  await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
  const [name, key, options] = ['local-registry-hosting', 'localRegistryHosting.v1', { namespace: 'kube-public' }];
  const publish = async (host: string | undefined): Promise<string | undefined> => {
    await publishRegistry(client, host);
    return (await unlessGone(client.get(configMaps, name, options)))?.data?.[key];
  };
  for (const host of [undefined, 'localhost:5000', 'r.localhost:5001', undefined, 'localhost:5000'])
    t.equal(await publish(host), host && `host: "${host}"\n`);
  await client.patch(
    configMaps,
    name,
    'merge',
    { data: { [key]: 'host: mine' } },
    { ...options, fieldManager: 'kubectl-edit' },
  );
  for (const host of ['localhost:5000', undefined]) t.equal(await publish(host), 'host: mine');
});
