import { pipeline } from 'node:stream/promises';
import type { FastifyInstance } from 'fastify';
import type { Logger } from '@naru/component';
import * as etcd from '@naru/etcd';
import type { TxnResult } from '../mvcc/operation.ts';
import type { CredentialsOf } from './auth-guard.ts';
import { encodeError, toEtcdError } from './gateway-errors.ts';
import type { KvServer } from './kv-server.ts';
import type { RpcMetrics } from './rpc-metrics.ts';

/**
 * Results beyond this many bytes are encoded one at a time, as the client reads them. If it stalls until a result's value has been
 * replaced and compacted, that line can be an internal error.
 */
const BUFFERED_BYTES_MAX = 256 * 1024;

interface BatchRouteOptions {
  readonly kv: KvServer;
  readonly rpcs: RpcMetrics;
  readonly credentialsOf: CredentialsOf;
  readonly logger: Logger;
}

/** Serves the batch call. Each transaction is checked, authorized and proposed as if it had arrived alone. */
export function addBatchRoute(app: FastifyInstance, { kv, rpcs, credentialsOf, logger }: BatchRouteOptions): void {
  const lineOf = async (result: PromiseSettledResult<TxnResult>): Promise<string> => {
    try {
      if (result.status === 'rejected') throw result.reason;
      return rpcs.sending(`${etcd.encodeTxnResponse(await kv.txnResponse(result.value, 'json'))}\n`);
    } catch (error) {
      return `${encodeError(toEtcdError(error, logger, etcd.BATCH_PATH))}\n`;
    }
  };
  async function* linesOf(results: readonly PromiseSettledResult<TxnResult>[]): AsyncGenerator<string> {
    for (const result of results) yield await lineOf(result);
  }
  app.post(etcd.BATCH_PATH, { bodyLimit: etcd.BATCH_BYTES_MAX }, async (request, reply) => {
    const credentials = credentialsOf(request);
    const txns = etcd.decodeBatchRequest(request.body);
    const results = await Promise.allSettled(
      txns.map(async (each) => {
        const end = rpcs.start('/etcdserverpb.KV/Txn');
        try {
          const result = await kv.runTxn(etcd.decodeTxnRequest(each), credentials);
          end('OK');
          return result;
        } catch (error) {
          end(etcd.isEtcdError(error) ? error.grpcCode : 'Unknown');
          throw error;
        }
      }),
    );
    const response = reply.hijack().raw;
    response.setHeader('content-type', 'application/x-ndjson');
    let text = '';
    for (const [i, result] of results.entries()) {
      if (text.length > BUFFERED_BYTES_MAX) {
        response.write(text);
        // A failure closes the connection, so the client sees that the response is incomplete.
        await pipeline(linesOf(results.slice(i)), response).catch(() => undefined);
        return;
      }
      text += await lineOf(result);
    }
    response.end(text);
  });
}
