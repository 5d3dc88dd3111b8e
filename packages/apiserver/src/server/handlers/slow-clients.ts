/** Reports what connections and requests hold to the limit on slow clients. Watchers report their queues themselves. */
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { FastifyInstance } from 'fastify';
import { BacklogLimit, type Transfer } from '@naru/component';
import { Http2Response, type HttpResponse } from '@naru/component/http2';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { WatchCache } from '../../cache/watch-cache.ts';

/** The memory of a list's encoder and compressor. */
const LIST_BYTES = 512 * 1024;

export class SlowClients extends BacklogLimit {
  /** Tracks the server's connections and requests. A proxied request has only a pipe's buffer, and never reaches the hook. */
  trackServer(app: FastifyInstance): void {
    const { server } = app;
    server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) =>
      this.trackSocket(socket),
    );
    app.addHook('preParsing', (_request, reply, payload, done) => {
      this.#trackRequest(reply.raw);
      done(null, payload);
    });
  }

  /** Tracks the body that has arrived so far, and the part of an HTTP/2 response that waits for flow control. */
  #trackRequest(response: HttpResponse): void {
    const { req } = response;
    const stream = response instanceof Http2Response ? response.stream : undefined;
    if (response.closed || (stream === undefined && req.complete)) return;
    const start = stream === undefined ? req.socket.bytesRead : 0;
    const received = (): number => stream?.receivedBytes ?? req.socket.bytesRead - start;
    const untrack = this.track({
      heldBytes: () => (req.complete ? 0 : received()) + (stream?.queuedBytes ?? 0),
      position: () => received() + (stream?.sentBytes ?? 0),
      drop: () => response.destroy(),
    });
    response.once('close', untrack);
  }

  /** Tracks objects while a response lists them. Those that the cache has replaced since stay in memory only for this client. */
  trackList(response: HttpResponse, cache: WatchCache, objects: readonly CachedObject[]): Disposable {
    const { socket } = response.req;
    const addReplaced = (sum: number, object: CachedObject): number =>
      object.isOnDisk || cache.get(object.key) === object ? sum : sum + object.size;
    const transfer: Transfer = {
      heldBytes: () => (response.writableNeedDrain ? objects.reduce(addReplaced, LIST_BYTES) : 0),
      position: () => (response instanceof Http2Response ? response.stream.sentBytes : socket.bytesWritten),
      drop: () => response.destroy(),
    };
    return { [Symbol.dispose]: this.track(transfer) };
  }
}
