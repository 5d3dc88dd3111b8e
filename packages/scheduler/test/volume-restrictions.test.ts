import t from '@naru/testkit/tap';
import { volumeRestrictions } from '../src/plugins/volume-restrictions.ts';
import { cacheOf, infoOf } from './fixtures.ts';

await t.test('two pods on a node may use the same disk only if both mount it read-only', async (t) => {
  const using = (pdName: string, readOnly: boolean) => ({
    spec: { volumes: [{ name: 'v', gcePersistentDisk: { pdName, readOnly } }] },
  });
  for (const [disk, isFirstReadOnly, isSecondReadOnly, wanted] of [
    ['same', true, true, true],
    ['same', true, false, false],
    ['same', false, true, false],
    ['other', false, false, true],
  ] as const) {
    const cache = cacheOf([{ name: 'n' }], [{ ...using('same', isFirstReadOnly), nodeName: 'n' }]);
    const pod = infoOf(using(disk, isSecondReadOnly));
    const result = volumeRestrictions.preFilter?.(pod, cache);
    const fits =
      result?.kind !== 'filter' ||
      cache.nodes.every((node) => volumeRestrictions.filter?.(pod, node, result.state) === undefined);
    t.equal(fits, wanted, `the ${disk} disk, read-only: ${isFirstReadOnly} and ${isSecondReadOnly}`);
  }
});
