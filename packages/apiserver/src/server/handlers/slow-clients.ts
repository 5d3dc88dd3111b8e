/** Reports what connections and requests hold to the limit on slow clients. Watchers report their queues themselves. */
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { FastifyInstance } from 'fastify';
import { BacklogLimit, STALLED_BYTES_MIN, type Transfer } from '@naru/component';
import { Http2Response, type HttpResponse } from '@naru/component/http2';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { WatchCache } from '../../cache/watch-cache.ts';

/** The memory of a list's encoder and compressor. */
const LIST_BYTES = 512 * 1024;

export class SlowClients extends BacklogLimit {
  /** Tracks the server's connections and uploads. A proxied request has only a pipe's buffer, and never reaches the hook. */
  trackServer(app: FastifyInstance): void {
    const { server } = app;
    server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) =>
      this.trackSocket(socket),
    );
    app.addHook('preParsing', (_request, reply, payload, done) => {
      this.#trackUpload(reply.raw);
      done(null, payload);
    });
  }

  /** Tracks the part of a large request body that has arrived. */
  #trackUpload(response: HttpResponse): void {
    const { req } = response;
    if (req.complete || response.closed || Number(req.headers['content-length']) < STALLED_BYTES_MIN) return;
    const start = req.socket.bytesRead;
    const received = (): number =>
      response instanceof Http2Response ? response.stream.receivedBytes : req.socket.bytesRead - start;
    const heldBytes = (): number => (req.complete ? 0 : received());
    response.once('close', this.track({ heldBytes, position: received, drop: () => response.destroy() }));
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
