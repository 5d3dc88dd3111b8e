/** Tells an API server that is away from one that refuses a request, and waits for it. */
import { configMaps, isStatusError } from '@naru/api';
import { RestClient } from '@naru/client';
import { pause } from '@naru/component/poll';
import { RefusedError } from '../../base/errors.ts';
import { INFO } from './cluster-objects.ts';

export const REQUEST_TIMEOUT_MS = 5000;
const RETRY_PAUSE_MS = 1000;
const REPORT_INTERVAL_MS = 10_000;

/** Why the server could not serve a request; undefined if it refused the request, which waiting would not change. */
export function outageOf(error: unknown): string | undefined {
  if (isStatusError(error) && error.code < 500 && error.code !== 429) return undefined;
  const { message, code } = error as NodeJS.ErrnoException;
  return message.trim() || String(code);
}

/**
 * Waits until `server` can serve a join. It sends no credentials, and trusts nothing in the response.
 * @throws RefusedError after `timeoutMs`, unless that is 0, or when the signal aborts
 */
export async function awaitServer(
  server: string,
  timeoutMs: number,
  { print, signal }: { readonly print: (line: string) => void; readonly signal: AbortSignal },
): Promise<void> {
  await using client = new RestClient({ server, insecureSkipTlsVerify: true, timeoutMs: REQUEST_TIMEOUT_MS });
  const startedMs = performance.now();
  let reportedMs = -Infinity;
  while (!signal.aborted) {
    const outage = await client.get(configMaps, INFO.name, { ...INFO, signal }).then(() => undefined, outageOf);
    if (signal.aborted) break;
    if (outage === undefined) return;
    const waitedMs = performance.now() - startedMs;
    const waited = `${(waitedMs / 1000).toFixed(1)} s`;
    if (timeoutMs > 0 && waitedMs >= timeoutMs)
      throw new RefusedError(
        `${server} did not answer within ${waited}: ${outage}\nCheck the address, and that the cluster runs with --listen.`,
      );
    if (waitedMs - reportedMs >= REPORT_INTERVAL_MS) {
      print(`waiting for ${server}: ${outage} (${waited})`);
      reportedMs = waitedMs;
    }
    await pause(RETRY_PAUSE_MS, signal);
  }
  throw new RefusedError(`interrupted while waiting for ${server}`);
}
