import t from '@naru/testkit/tap';
import { isHostImage } from '../../src/plan/host-images.ts';

await t.test('only the image "host" and the listed images run commands on the host', (t) => {
  const digest = `@sha256:${'a'.repeat(64)}`;
  const cases: readonly (readonly [image: string, listed: readonly string[], expected: boolean])[] = [
    ['host', [], true],
    ['host:2', [], true],
    ['busybox', [], false],
    ['example.com/host', [], false],
    ['someone/host', [], false],
    ['', [], false],
    ['busybox', [''], false],
    ['busybox:1', ['busybox'], true],
    [`docker.io/library/busybox${digest}`, ['busybox'], true],
    ['example.com/busybox', ['busybox'], false],
    ['busybox:1', ['alpine', 'busybox:1'], true],
    ['busybox:2', ['busybox:1'], false],
    ['busybox', ['busybox:latest'], true],
    ['busybox', [`busybox${digest}`], false],
    ['localhost:5000/app:1', ['localhost:5000/app'], true],
    ['anything', ['*'], true],
  ];
  for (const [image, listed, expected] of cases)
    t.equal(isHostImage(image, listed), expected, `${image} in ${listed.join()}`);
  t.end();
});
