import { pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { ObjectGraph } from '../../src/garbage-collector/plan/graph.ts';

await t.test(
  'when its last dependent is deleted, an observed owner stays in the graph and a virtual one goes',
  async (t) => {
    const graph = new ObjectGraph();
    const ownerReferences = ['observed', 'virtual'].map((uid) => ({ apiVersion: 'v1', kind: 'Pod', name: uid, uid }));
    graph.observe({ resource: pods, metadata: { name: 'observed', uid: 'observed', namespace: 'ns' } });
    for (const uid of ['a', 'b'])
      graph.observe({ resource: pods, metadata: { name: uid, uid, namespace: 'ns', ownerReferences } });
    const owners = (): string[] => ownerReferences.flatMap(({ uid }) => graph.get(uid)?.uid ?? []);
    graph.remove('a');
    t.same(owners(), ['observed', 'virtual']);
    graph.remove('b');
    t.same(owners(), ['observed']);
  },
);
