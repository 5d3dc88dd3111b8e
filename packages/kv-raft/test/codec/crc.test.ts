import zlib from 'node:zlib';
import t from '@naru/testkit/tap';
import { crc32c } from '@node-rs/crc32';
import fc from 'fast-check';
import { crc32, portableCrc32c } from '../../src/codec/crc.ts';

await t.test('the JavaScript CRC-32C equals that of the addon, for any initial value', async (t) => {
  const portable = portableCrc32c();
  t.equal(portable(Buffer.from('123456789')), 0xe3_06_92_83);
  const inputs = fc.sample(fc.tuple(fc.uint8Array({ size: 'large' }), fc.nat(2 ** 32 - 1)), { seed: 1 });
  t.strictSame(
    inputs.map((each) => portable(...each)),
    inputs.map((each) => crc32c(...each)),
  );
});

await t.test("the CRC-32 equals zlib's, which wrote the snapshots and hashes of earlier releases", async (t) => {
  const inputs = fc.sample(fc.tuple(fc.uint8Array({ size: 'large' }), fc.nat(2 ** 32 - 1)), { seed: 1 });
  t.strictSame(
    inputs.map((each) => crc32(...each)),
    inputs.map((each) => zlib.crc32(...each)),
  );
});
