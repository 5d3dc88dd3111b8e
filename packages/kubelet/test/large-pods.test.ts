import { mkdtempSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import type { KubeObject } from '@naru/api';
import { removeTree } from '@naru/node';
import { writeAtomically } from '../src/volume/atomic-writer.ts';
import { mounting, TestNode } from './support/test-node.ts';

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

/** Asserts that the property reads of the objects given to `watch` grow about linearly. */
async function testGrowth(
  title: string,
  create: (node: TestNode, size: number, watch: <T extends object>(value: T) => T) => void,
) {
  const readsAt = async (size: number): Promise<number> => {
    let reads = 0;
    const get = (target: object, key: PropertyKey): unknown => {
      reads++;
      return Reflect.get(target, key);
    };
    await using node = new TestNode();
    await node.start();
    create(node, size, (value) => new Proxy<typeof value>(value, { get }));
    await node.until(() => node.status('p').phase === 'Running');
    return reads;
  };
  await t.test(title, async (t) => {
    const [small, large] = [await readsAt(32), await readsAt(128)];
    t.ok(small > 0 && large < 6 * small, `${small} reads, and ${large} at four times the size`);
  });
}

await testGrowth('a projected source reads only its own keys', (node, size, watch) => {
  const data = watch(Object.fromEntries(times(size, (i) => [`k${i}`, 'v'])));
  node.putObject({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'cm' }, data } as KubeObject);
  const sources = times(size, (i) => ({ configMap: { name: 'cm', items: [{ key: `k${i}`, path: `p${i}` }] } }));
  node.create('p', mounting([{ name: 'v', projected: { sources } }]));
});

await testGrowth("a pod's containers are not searched once for each container", (node, size, watch) => {
  node.create('p', { containers: times(size, (i) => watch({ name: `c${i}`, image: 'host', command: ['x'] })) });
});

await t.test('a pod with more claims than one pass handles starts and ends', async (t) => {
  await using node = new TestNode();
  await node.start();
  const volumes = times(40, (i) => {
    const claim = { metadata: { name: `c${i}`, uid: 'u' }, spec: { volumeName: `v${i}` }, status: { phase: 'Bound' } };
    const volume = { metadata: { name: `v${i}` }, spec: { claimRef: { uid: 'u' }, hostPath: { path: node.dir } } };
    for (const each of [claim, volume]) node.putObject(each as unknown as KubeObject);
    return { name: `v${i}`, persistentVolumeClaim: { claimName: `c${i}` } };
  });
  const pod = node.create('p', mounting(volumes));
  await node.until(() => node.status('p').phase === 'Running');
  t.equal((await node.volumes.claimUsage(pod)).length, volumes.length);
  node.delete('p', 1);
  await node.until(() => node.get('p') === undefined);
  t.strictSame(readdirSync(join(node.dir, 'pods')), []);
});

await t.test('writing many files yields to the event loop', async (t) => {
  const volume = mkdtempSync(join(tmpdir(), 'kubelet-large-'));
  t.teardown(async () => await removeTree(volume));
  const seen = new Promise<number>((resolve) =>
    setImmediate(() => resolve(readdirSync(volume, { recursive: true }).length)),
  );
  await writeAtomically(
    volume,
    new Map(times(100, (i) => [`f${i}`, { data: Buffer.from(''), mode: 0o644 }])),
    new Date(0),
  );
  t.ok((await seen) < 100);
});

await t.test('an environment that expands beyond any usable size is refused', async (t) => {
  await using node = new TestNode();
  await node.start();
  const env = times(26, (i) => ({ name: `V${i}`, value: i === 0 ? 'x' : `$(V${i - 1})$(V${i - 1})` }));
  node.create('p', { containers: [{ name: 'c', image: 'host', command: ['x'], env }] });
  await node.clock.advance(500);
  t.strictSame(node.status('p').containerStatuses?.[0]?.state?.waiting, {
    reason: 'CreateContainerConfigError',
    message: "the container's environment exceeds 16 MiB; use a volume for large values",
  });
});
