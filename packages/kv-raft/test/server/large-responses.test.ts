/** Responses that are too large to encode at once. */
import t from '@naru/testkit/tap';
import { startTestServer } from './test-server.ts';

const MIB = 1024 * 1024;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

await t.test('a response beyond the size limit is refused, and the member keeps serving', async (t) => {
  await using server = await startTestServer();
  const post = async (path: string, body: object): Promise<Response> =>
    await fetch(`${server.url}/v3/kv/${path}`, { method: 'POST', body: JSON.stringify(body) });
  for (let i = 0; i < 20; i++) await post('put', { key: base64(`a${i}`), value: base64('x'.repeat(MIB)) });
  const all = { key: base64('a'), range_end: base64('b') };
  const refused = await post('txn', { success: Array.from({ length: 20 }, () => ({ request_range: all })) });
  t.equal(refused.status, 429);
  t.match(await refused.json(), { code: 8, message: /larger than max/u });
  t.match(await (await post('range', { ...all, keys_only: true })).json(), { count: '20' });
});
