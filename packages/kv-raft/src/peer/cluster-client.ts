import type { IncomingMessage } from 'node:http';
import { clientTlsOptions, http, https, startTimeout, type DynamicTls } from '@naru/component';
import { EtcdError, grpcCodes } from '@naru/etcd';
import type { PeerReport } from './discovery.ts';
import { HASH_PATH, REPORT_PATH } from './peer-protocol.ts';
import { decodeReport } from './report-codec.ts';

const FETCH_TIMEOUT_MS = 2000;
/** Hashing gigabytes of data takes seconds. */
const HASH_TIMEOUT_MS = 60_000;
const RESPONSE_BYTES_MAX = 1 << 20;

/** @throws Error if the peer returns no report */
export async function fetchReport(
  peerUrl: string,
  tls: DynamicTls,
  { signal }: { readonly signal: AbortSignal },
): Promise<PeerReport> {
  const { status, body } = await get(new URL(REPORT_PATH, peerUrl), tls, { timeoutMs: FETCH_TIMEOUT_MS, signal });
  if (status !== 200) throw new Error(`peer returned HTTP ${status}`);
  return decodeReport(body);
}

/** A peer's response to a hash request. The hash is valid only for these revisions; see KeySpaceHash. */
export interface HashResponse {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly hashVersion: number;
}

/**
 * Fetches a peer's key-space hash at `revision`.
 * @throws EtcdError if the peer cannot hash that revision; Error if it does not respond
 */
export async function fetchHash(peerUrls: readonly string[], revision: number, tls: DynamicTls): Promise<HashResponse> {
  const [peerUrl] = peerUrls;
  if (peerUrl === undefined) throw new Error('the member has no peer URL');
  const url = new URL(`${HASH_PATH}?revision=${revision}`, peerUrl);
  const { status, body } = await get(url, tls, { timeoutMs: HASH_TIMEOUT_MS });
  if (status === 400) throw EtcdError.fromWire(grpcCodes.OutOfRange, body);
  const answer = status === 200 ? (JSON.parse(body) as Partial<HashResponse>) : {};
  const { hash, revision: at, compactRevision, hashVersion } = answer;
  if (hash === undefined || at === undefined || compactRevision === undefined || hashVersion === undefined)
    throw new Error(`peer returned no hash (HTTP ${status})`);
  return { hash, revision: at, compactRevision, hashVersion };
}

/** Sends a GET to a peer port and buffers the response. @throws Error on a network error, a timeout or an oversized response */
function get(
  url: URL,
  tls: DynamicTls,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal },
): Promise<{ readonly status: number | undefined; readonly body: string }> {
  return new Promise((resolve, reject) => {
    const options = { agent: false, ...(signal === undefined ? {} : { signal }) } as const;
    const onResponse = (response: IncomingMessage): void => {
      const parts: Buffer[] = [];
      let length = 0;
      response.on('error', reject);
      response.on('data', (part: Buffer) => {
        parts.push(part);
        length += part.length;
        if (length > RESPONSE_BYTES_MAX) response.destroy(new Error('peer response is too large'));
      });
      response.on('end', () => resolve({ status: response.statusCode, body: Buffer.concat(parts).toString() }));
    };
    const request =
      url.protocol === 'https:'
        ? https.get(url, { ...options, ...clientTlsOptions(tls.current) }, onResponse)
        : http.get(url, options, onResponse);
    const cancelTimeout = startTimeout(timeoutMs, () => request.destroy(new Error('peer request timed out')));
    request.on('close', cancelTimeout);
    request.on('error', reject);
  });
}
