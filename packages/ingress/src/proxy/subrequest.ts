/** Sends a request of the proxy's own, of whose response only the head matters. */
import type { ResponseHead } from '@naru/component';
import type { BackendProtocol } from '../plan/model/route.ts';
import { serverNameOf } from './attempt.ts';
import { NoResponseError, type BackendConnection, type BackendRequest } from './backend.ts';
import type { EndpointPools } from './endpoint-pools.ts';
import { CONNECT_TIMEOUT_MS, TRIES_MAX } from './limits.ts';
import { protocolWith, type TlsClient } from './tls-client.ts';

interface SubrequestOptions {
  readonly pools: EndpointPools;
  readonly protocol: BackendProtocol;
  readonly tls: TlsClient | undefined;
  /** The endpoints, in the order to try. */
  readonly addresses: readonly string[];
  /** For the whole response of one endpoint. */
  readonly timeoutMs: number;
}

/** The request must have no body and be safe to repeat. @throws Error if no endpoint responds */
export async function sendSubrequest(request: BackendRequest, options: SubrequestOptions): Promise<ResponseHead> {
  const { pools, tls, addresses } = options;
  const protocol = protocolWith(tls, options.protocol);
  const serverName = protocol === 'https' || protocol === 'h2' ? serverNameOf(request.host) : '';
  let cause: unknown;
  for (const address of addresses.slice(0, TRIES_MAX))
    // The endpoint may have closed an idle connection just now, so a new one is tried as well.
    for (const isNew of [false, true]) {
      const pool = pools.get(protocol, address, tls);
      const connection = isNew
        ? await pool
            ?.connect({ serverName, timeoutMs: CONNECT_TIMEOUT_MS })
            .catch((error: unknown) => void (cause = error))
        : pool?.reuse(serverName);
      try {
        if (connection !== undefined) return await headOf(request, connection, options);
      } catch (error) {
        if (!(error instanceof NoResponseError)) throw error;
        cause = error;
      }
    }
  throw cause instanceof Error ? cause : new Error('too many requests in flight');
}

/** The body is read and discarded, so that the connection can be reused. */
async function headOf(
  request: BackendRequest,
  connection: BackendConnection,
  { pools, timeoutMs }: SubrequestOptions,
): Promise<ResponseHead> {
  const { promise, resolve, reject } = Promise.withResolvers<ResponseHead>();
  const ignore = (): void => undefined;
  const cancel = pools.clock.after(timeoutMs, () => {
    stream.abort();
    reject(new Error('timed out'));
  });
  const fail = (error: unknown): void => {
    cancel();
    reject(error);
  };
  const stream = connection.send(request, {
    onHead(head) {
      if (head.status >= 200) resolve(head);
    },
    onData: ignore,
    onFlush: ignore,
    onDrain: ignore,
    onEnd: cancel,
    onError: fail,
    onUpgrade(_head, socket) {
      socket.destroy();
      fail(new Error('unexpected upgrade'));
    },
  });
  return await promise;
}
