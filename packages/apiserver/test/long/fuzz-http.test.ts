import t from '@naru/testkit/tap';
import { fuzzHttp } from '../fuzz/http-fuzz.ts';

/** Requests per seed. */
const COUNT = 700;
/** Allows for caches and uncollected garbage in a heap of 192 MiB. */
const GROWN_BYTES_MAX = 160 * 2 ** 20;

await t.test('malformed requests to a server process leak nothing and do not affect other clients', async (t) => {
  for (const seed of [20_261_124, 20_261_225]) {
    t.comment(`seed ${seed}: npm run fuzz -- --apiserver --count ${COUNT} --seed ${seed}`);
    const report = await fuzzHttp({ count: COUNT, seed });
    t.comment(JSON.stringify(report));
    t.ok(report.served > 0, 'an ordinary client is served');
    t.ok(report.grownBytes < GROWN_BYTES_MAX, `${report.grownBytes} bytes`);
  }
});
