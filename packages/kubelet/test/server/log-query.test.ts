import t from '@naru/testkit/tap';
import { parseLogQuery } from '../../src/server/log-query.ts';

await t.test('the log query is parsed into follow and tailLines', async (t) => {
  const follows = (query: string): unknown => parseLogQuery(new URLSearchParams(query), 0);
  t.match(follows('follow=False'), { follow: false }, 'booleans may be capitalized, as Python clients send them');
  t.match(follows('follow=True&tailLines=2'), { follow: true, tailLines: 2 });
});
