import t from '@naru/testkit/tap';
import { haproxy } from '../src/native/haproxy.ts';
import { lineSplitter } from '../src/native/log-lines.ts';

const forked = '[NOTICE]   (1) : New worker (3) forked';
const loaded = '[NOTICE]   (1) : Loading success.';
const output = `[WARNING]  (2) : Proxy web${forked}\n${loaded}\n stop${loaded}\nped.\nmore\n`;

await t.test("the lines of HAProxy's master are separated from a worker's line that they interrupt", async (t) => {
  for (const chunks of [[output], output.split('')]) {
    const split = lineSplitter(haproxy.stderrLineStart);
    t.strictSame(
      chunks.flatMap((each) => split(each)),
      [forked, loaded, loaded, '[WARNING]  (2) : Proxy web stopped.', 'more'],
    );
  }
});

await t.test('without a pattern, only a line feed starts a line', async (t) => {
  t.strictSame(lineSplitter()(`request\u2028${loaded}\nnext`), [`request\u2028${loaded}`]);
});
