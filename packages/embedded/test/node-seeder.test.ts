import t from '@naru/testkit/tap';
import { leases, nodes, nodesOfGroups } from '@naru/api';
import { hollowNodeOptions, HollowNodes } from '@naru/kubelet';
import { testEnvironment } from '@naru/testkit';
import { startTimed } from './time/timed-cluster.ts';

const group = {
  count: 1,
  labels: { 'node-role.kubernetes.io/gpu': '' },
  taints: [{ key: 'gpu', value: '', effect: 'NoSchedule' }],
  capacity: { memory: '1024Mi' },
};
const nodeGroups = [{ count: 1 }, group];

/** Masks UIDs, times, revisions and ports. Managed fields are ordered by time, so they are sorted. */
const comparable = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value).replaceAll(/[\da-f]{8}-[\da-f-]{27}|\d{4}-[\d-]{5}T[\d:.]+Z/gu, ''),
    (key, each: unknown) => {
      if (key === 'resourceVersion' || key === 'Port') return typeof each;
      if (key !== 'managedFields') return each;
      return (each as { readonly manager: string }[]).toSorted((a, b) => a.manager.localeCompare(b.manager));
    },
  );

for (const controllers of [['*'], ['garbage-collector-controller']])
  await t.test(
    `seeded Nodes and Leases equal registered ones, with the controllers ${controllers.join()}`,
    async (t) => {
      const { cluster, client, list } = await startTimed(t, { nodes: 0, nodeGroups, controllers });
      const objects = async (): Promise<unknown> => {
        await cluster.settle();
        return comparable([await list(nodes), (await client.list(leases, { namespace: 'kube-node-lease' })).items]);
      };
      const seeded = await objects();
      const writes = String(await client.raw('GET', '/metrics'))
        .split('\n')
        .filter(
          (line) => /^apiserver_request_total.*"(?:nodes|leases)"/u.test(line) && /"(?:POST|PUT|PATCH)"/u.test(line),
        );
      t.same(writes, []);

      const environment = testEnvironment();
      const tls = await cluster.issueCertificate({ hosts: ['127.0.0.1'] });
      await using stack = new AsyncDisposableStack();
      const shared = stack.use(
        await HollowNodes.start({ ...hollowNodeOptions(''), api: cluster.api, tls }, environment),
      );
      for (const node of nodesOfGroups(nodeGroups)) {
        const initialPodCIDR = (await client.get(nodes, node.name)).spec?.podCIDR;
        await cluster.stopNode(node.name);
        await client.delete(nodes, node.name);
        await cluster.settle();
        const podCIDR = initialPodCIDR ?? '127.2.0.0/19';
        stack.use(await shared.startNode({ ...node, initialPodCIDR, podCIDR }, environment));
      }
      t.same(seeded, await objects());
    },
  );
