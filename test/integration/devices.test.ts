// Dynamic resource allocation in a test cluster, as docs/guides/devices.md shows it.
import { join } from 'node:path';
import type { Pod, ResourceClaim, ResourceSlice } from '@naru/api';
import { startCluster } from 'naru';
import t from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 2 });
await cluster.apply(join(import.meta.dirname, '../../examples/gpus.yaml'));

/** The device of each running pod, after the pods that wait for one have had their retries. */
async function runningPods(): Promise<Record<string, string>> {
  await cluster.advance('15s');
  const claims = await cluster.list<ResourceClaim>('ResourceClaim');
  const running = (await cluster.list<Pod>('Pod')).filter(({ status }) => status?.phase === 'Running');
  return Object.fromEntries(
    running.map(({ metadata, status }) => {
      const claim = claims.find((each) => each.metadata.name === status?.resourceClaimStatuses?.[0]?.resourceClaimName);
      return [claim?.status?.allocation?.devices?.results?.[0]?.device ?? '', metadata.name ?? ''];
    }),
  );
}

await t.test("pods get their templates' devices, and a deleted pod's device goes to another", async (t) => {
  const before = await runningPods();
  t.same(Object.keys(before).sort(), ['gpu-1', 'gpu-2']);
  await cluster.delete(`Pod/${before['gpu-1'] ?? ''}`);
  const after = await runningPods();
  t.same(Object.keys(after).sort(), ['gpu-1', 'gpu-2']);
  t.not(after['gpu-1'], before['gpu-1']);
  t.equal((await cluster.list('ResourceClaim')).length, 3);
});

await t.test('a NoExecute taint evicts the pod of that device, and keeps others off it', async (t) => {
  const before = await runningPods();
  const slice = await cluster.get<ResourceSlice>('ResourceSlice/node-1-gpus');
  Object.assign(slice.spec.devices?.[1] ?? {}, { taints: [{ key: 'broken', effect: 'NoExecute' }] });
  await cluster.apply({ ...slice, metadata: { name: slice.metadata.name } });
  t.same(await runningPods(), { 'gpu-2': before['gpu-2'] });
});
