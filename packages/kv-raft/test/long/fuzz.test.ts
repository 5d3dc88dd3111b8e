import t from '@naru/testkit/tap';
import { fuzz } from '../fuzz/fuzz.ts';

const COUNT = 10_000;
/** Allows for caches and for garbage that is not collected yet. */
const GROWN_BYTES_MAX = 32 * 2 ** 20;

await t.test(`${COUNT} malformed requests, messages and files neither stop a member nor leak memory`, async (t) => {
  const seed = 20_261_225;
  t.comment(`seed ${seed}: npm run fuzz -- --count ${COUNT} --seed ${seed}`);
  const report = await fuzz({ count: COUNT, seed });
  t.comment(JSON.stringify(report));
  t.ok(report.grownBytes < GROWN_BYTES_MAX, `${report.grownBytes} bytes`);
});
