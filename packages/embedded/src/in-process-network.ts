import { Duplex } from 'node:stream';
import type { Connect } from '@naru/component';

/** A server that takes connections as streams. */
export interface Acceptor {
  accept(stream: Duplex): void;
}

/**
 * Carries all connections between the components of one cluster. As on a real network, a write reaches its reader in a later turn
 * of the event loop. Writes are delivered in the order in which they were made.
 */
export class InProcessNetwork implements Disposable {
  readonly #sockets = new Set<InProcessSocket>();
  #pending: (() => void)[] = [];
  #flush: NodeJS.Immediate | undefined;
  #isClosed = false;

  /** Whether no chunk, end of stream or reset is on its way. Data that a paused reader has not consumed counts as delivered. */
  get isIdle(): boolean {
    return this.#flush === undefined;
  }

  /** Returns the `connect` option for the clients of a server. */
  connectTo(server: Acceptor): Connect {
    return () => {
      if (this.#isClosed) throw Object.assign(new Error('the cluster has stopped'), { code: 'ECONNREFUSED' });
      const [client, accepted] = InProcessSocket.pair(this.#send);
      for (const socket of [client, accepted]) {
        this.#sockets.add(socket);
        socket.once('close', () => this.#sockets.delete(socket));
      }
      server.accept(accepted);
      return client;
    };
  }

  /** Closes all connections, and refuses new ones. */
  [Symbol.dispose](): void {
    this.#isClosed = true;
    clearImmediate(this.#flush);
    this.#flush = undefined;
    this.#pending = [];
    for (const socket of this.#sockets) socket.destroy();
  }

  readonly #send = (deliver: () => void): void => {
    if (this.#isClosed) return;
    this.#pending.push(deliver);
    this.#flush ??= setImmediate(() => this.#deliver());
  };

  #deliver(): void {
    const batch = this.#pending;
    this.#pending = [];
    this.#flush = undefined;
    for (const deliver of batch) deliver();
  }
}

type Send = (deliver: () => void) => void;

/** How much a writer may send ahead of its reader, like the buffers of a TCP connection. */
const WINDOW_BYTES = 256 * 1024;

/** One end of a connection, with the members of `net.Socket` that HTTP clients and servers use. It has no timeouts. */
class InProcessSocket extends Duplex {
  readonly remoteAddress = '127.0.0.1';
  bytesRead = 0;
  readonly #send: Send;
  #peer: InProcessSocket = this;
  /** Bytes that were written but not delivered. */
  #inFlightBytes = 0;
  /** Completes the write that filled the window. */
  #unblock: (() => void) | undefined;

  private constructor(send: Send) {
    super({ allowHalfOpen: false });
    this.#send = send;
  }

  static pair(send: Send): readonly [InProcessSocket, InProcessSocket] {
    const [a, b] = [new InProcessSocket(send), new InProcessSocket(send)];
    a.#peer = b;
    b.#peer = a;
    return [a, b];
  }

  override _read(): void {
    this.#peer.#release();
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    // This copies even a single chunk, since the writer may reuse its buffer.
    const data = Buffer.concat(chunks.map(({ chunk }) => chunk));
    const peer = this.#peer;
    this.#inFlightBytes += data.length;
    this.#send(() => {
      this.#inFlightBytes -= data.length;
      peer.bytesRead += data.length;
      if (!peer.destroyed && data.length > 0) peer.push(data);
      if (!this.#isWindowFull) this.#release();
    });
    if (this.#isWindowFull) this.#unblock = done;
    else done();
  }

  override _final(done: () => void): void {
    this.#send(() => this.#peer.push(null));
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const peer = this.#peer;
    // The peer still reads what was sent before, and then sees the end of the stream.
    this.#send(() => {
      peer.push(null);
      peer.#release();
    });
    done(error);
  }

  /** As in `net.Socket`, it includes buffered data. */
  get bytesWritten(): number {
    return this.#peer.bytesRead + this.writableLength;
  }

  get #isWindowFull(): boolean {
    return !this.#peer.destroyed && this.#inFlightBytes + this.#peer.readableLength > WINDOW_BYTES;
  }

  #release(): void {
    const unblock = this.#unblock;
    this.#unblock = undefined;
    unblock?.();
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  setTimeout(): this {
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}
