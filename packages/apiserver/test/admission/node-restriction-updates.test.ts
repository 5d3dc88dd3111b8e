/** NodeRestriction on a kubelet's updates of pod status, and on its updates and deletion of Nodes. */
import { nodes, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { nodeRestriction } from '../../src/admission/node-restriction.ts';
import { admit, cluster, newPod, type AdmissionRequest } from '../admission-fixture.ts';

const user = { name: 'system:node:n1', groups: ['system:nodes'] };
const asKubelet = async (request: AdmissionRequest): Promise<unknown> =>
  await admit([nodeRestriction(undefined)], cluster(), { ...request, user });

await t.test('a kubelet cannot change labels or resource claim statuses through pods/status', async (t) => {
  const pod = (labels: object, status: object) => ({ ...newPod({ nodeName: 'n1' }, { labels }), status });
  const update = async (labels: object, status: object): Promise<unknown> =>
    await asKubelet({
      resource: pods,
      operation: 'UPDATE',
      subresource: 'status',
      object: pod(labels, status),
      oldObject: pod({ app: 'a' }, {}),
    });
  await t.resolves(update({ app: 'a' }, { phase: 'Running' }));
  for (const [labels, status, message] of [
    [{ app: 'b' }, {}, /cannot update labels through pod status$/u],
    [{}, {}, /cannot update labels through pod status$/u],
    [{ app: 'a' }, { resourceClaimStatuses: [{ name: 'gpu' }] }, /cannot update resource claim stat/u],
    [{ app: 'a' }, { extendedResourceClaimStatus: { resourceClaimName: 'c' } }, /cannot update extended resource/u],
  ] as const)
    await t.rejects(update(labels, status), { code: 403, message }, JSON.stringify({ labels, status }));
});

await t.test('NodeRestriction admits the deletion of a Node only by its own kubelet', async (t) => {
  const remove = async (name: string): Promise<unknown> =>
    await asKubelet({
      resource: nodes,
      operation: 'DELETE',
      oldObject: { metadata: { name }, spec: { taints: [{ key: 'k', effect: 'NoSchedule' }] } },
    });
  await t.resolves(remove('n1'));
  await t.rejects(remove('n2'), { code: 403, message: /node "n1" is not allowed to modify node "n2"$/u });
});
