import t from '@naru/testkit/tap';
import { fileSystemSize } from '../src/file-system-size.ts';

await t.test('blocks are counted in frsize, or in bsize if Node does not report it', async (t) => {
  const counts = { blocks: 10, bfree: 3, bavail: 2 };
  const size = { capacityBytes: 40_960, freeBytes: 12_288, availableBytes: 8192 };
  t.strictSame(fileSystemSize({ ...counts, bsize: 2 ** 20, frsize: 4096 }), size);
  t.strictSame(fileSystemSize({ ...counts, bsize: 4096 }), size);
});
