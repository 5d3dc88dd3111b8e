import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { endpointSlices } from '@naru/api';
import type { RestClient } from '@naru/client';
import { request } from 'undici';
import { HOST, type RunningProxy } from './proxies.ts';

const CHANGES = 10;
const TIMEOUT_MS = 30_000;

/**
 * Replaces the endpoint of `web` several times in a row. A change ends when nginx or HAProxy itself reaches the new endpoint. While
 * nginx reloads, the built-in proxy reaches it earlier; those responses close their connections, and do not count.
 * @returns the time of the slowest change
 */
export async function slowestEndpointChangeMs(client: RestClient, { url }: RunningProxy): Promise<number> {
  await using pods = new AsyncDisposableStack();
  let slowest = 0;
  for (let i = 0; i < CHANGES; i++) {
    const pod = pods.use(createServer((_, response) => response.end(String(i))));
    await once(pod.listen(0, '127.0.0.1'), 'listening');
    const ports = [{ port: (pod.address() as AddressInfo).port }];
    const [startedAt, signal] = [performance.now(), AbortSignal.timeout(TIMEOUT_MS)];
    await client.patch(endpointSlices, 'web', 'merge', { ports }, { namespace: 'default' });
    for (; ; await delay(5)) {
      const { headers, body } = await request(url, { headers: { host: HOST }, signal });
      if ((await body.text()) === String(i) && headers['connection'] !== 'close') break;
    }
    slowest = Math.max(slowest, performance.now() - startedAt);
  }
  return slowest;
}
