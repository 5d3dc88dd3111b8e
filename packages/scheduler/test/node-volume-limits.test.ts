import type { VolumeAttachment } from '@naru/api';
import t from '@naru/testkit/tap';
import { nodeVolumeLimits } from '../src/plugins/node-volume-limits.ts';
import { cacheOf, infoOf, volumesOf } from './fixtures.ts';

await t.test("a node is rejected if the pod's new CSI volumes would exceed the driver's limit", async (t) => {
  const drivers = { a: 'limited', b: 'limited', c: 'limited', d: 'unlimited' };
  const volumes = volumesOf({
    claims: Object.keys(drivers).map((name) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name },
      spec: { volumeName: name },
    })),
    volumes: Object.entries(drivers).map(([name, driver]) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: { csi: { driver, volumeHandle: name } },
    })),
    csiNodes: [
      {
        apiVersion: 'storage.k8s.io/v1',
        kind: 'CSINode',
        metadata: { name: 'n' },
        spec: { drivers: [{ name: 'limited', nodeID: 'n', allocatable: { count: 2 } }] },
      },
    ],
  });
  const using = (...names: string[]) => ({
    spec: { volumes: names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })) },
  });
  const attachments: VolumeAttachment[] = [];
  const cache = cacheOf([{ name: 'n' }], [{ ...using('a'), nodeName: 'n' }], {
    volumes: { ...volumes, attachments: () => attachments },
  });
  const fits = (...names: string[]): boolean => {
    const pod = infoOf(using(...names));
    const result = nodeVolumeLimits.preFilter?.(pod, cache);
    return (
      result?.kind !== 'filter' ||
      cache.nodes.every((node) => nodeVolumeLimits.filter?.(pod, node, result.state) === undefined)
    );
  };
  t.ok(fits('b'), 'a second volume fits');
  t.notOk(fits('b', 'c'), 'a third volume does not fit');
  t.ok(fits('a', 'b'), 'a volume that is in use on the node counts once');
  t.ok(fits('b', 'd'), 'the volume of another driver does not count');
  attachments.push({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'VolumeAttachment',
    metadata: {},
    spec: { attacher: 'limited', nodeName: 'n', source: { persistentVolumeName: 'c' } },
  });
  t.notOk(fits('b'), 'a volume that is still attached counts');
});
