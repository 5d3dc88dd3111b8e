import type { IncomingMessage, ServerResponse } from 'node:http';
import { messageOf, startTimeout, type Logger } from '@naru/component';
import type { MsgSnap } from '../raft/message.ts';
import type { WalMetadata } from '../wal/record.ts';
import type { HashResponse } from './cluster-client.ts';
import { decodeMessage, FRAME_BYTES_MAX, FrameDecoder } from './message-codec.ts';
import { PeerListener, type PeerListenerOptions } from './peer-listener.ts';
import {
  CLUSTER_HEADER,
  FROM_HEADER,
  idText,
  KEEPALIVE_TIMEOUT_MS,
  MEMBERS_PATH,
  PEER_URLS_HEADER,
  REPORT_PATH,
  SNAPSHOT_PATH,
  STREAM_PATH,
  TO_HEADER,
} from './peer-protocol.ts';
import { encodeMembers, encodeReport } from './report-codec.ts';
import type { TransportHandlers } from './transport.ts';

/** The idle timeout of a peer's socket, which is the first part of the keepalive timeout. */
const IDLE_MS = KEEPALIVE_TIMEOUT_MS / 2;

interface PeerServerOptions extends PeerListenerOptions {
  readonly ids: WalMetadata;
  readonly logger: Logger;
  readonly isRemoved: (id: bigint) => boolean;
  /** Computes this member's key-space hash at a revision. @throws EtcdError */
  readonly hashKv?: ((revision: number) => Promise<HashResponse>) | undefined;
  /** Called when a member opens a stream, with the peer URLs that it advertises. */
  readonly onConnected: (id: bigint, urls: readonly string[]) => void;
  readonly onReceived: (id: bigint, bytes: number) => void;
}

/** Serves the peer port: Raft message streams, snapshots, and membership and hash queries. */
export class PeerServer implements AsyncDisposable {
  readonly #options: PeerServerOptions;
  readonly #handlers: TransportHandlers;
  readonly #listener: PeerListener;
  /** The inbound stream of each member. A new stream replaces the old one, which is assumed dead. */
  readonly #streams = new Map<string, IncomingMessage>();

  constructor(options: PeerServerOptions, handlers: TransportHandlers) {
    this.#options = options;
    this.#handlers = handlers;
    this.#listener = new PeerListener(options, (request, response) => this.#handle(request, response));
  }

  /** Binds and logs one `listening` line per URL. Returns the ports. */
  async start(): Promise<readonly number[]> {
    const addresses = await this.#listener.start();
    for (const address of addresses) this.#options.logger.info({ ...address, purpose: 'peer' }, 'listening');
    return addresses.map(({ port }) => port);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#listener[Symbol.asyncDispose]();
  }

  /** Closes the streams of removed members. When they reconnect, they get 410 Gone. */
  dropRemoved(): void {
    for (const [from, request] of this.#streams) if (this.#options.isRemoved(BigInt(`0x${from}`))) request.destroy();
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    if (request.method === 'GET' && this.#answer(request.url ?? '', response)) return;
    const refusal = this.#refusal(request);
    if (refusal !== undefined) {
      response.writeHead(refusal, { connection: 'close' }).end();
      return;
    }
    if (request.url === STREAM_PATH) this.#receiveStream(request, response);
    else void this.#receiveSnapshot(request, response);
  }

  /** Serves the member list, report and hash routes. @returns whether `path` matched one of them */
  #answer(path: string, response: ServerResponse): boolean {
    const { ids, hashKv } = this.#options;
    const headers = { 'content-type': 'application/json', [CLUSTER_HEADER]: idText(ids.clusterId) };
    if (path === MEMBERS_PATH) {
      response.writeHead(200, headers).end(encodeMembers(this.#handlers.members()));
      return true;
    }
    if (path === REPORT_PATH) {
      response.writeHead(200, headers).end(encodeReport(this.#handlers.report()));
      return true;
    }
    const [, revision] = /^\/members\/hashkv\?revision=(\d{1,15})$/u.exec(path) ?? [];
    if (revision === undefined || hashKv === undefined) return false;
    hashKv(Number(revision)).then(
      (answer) => response.writeHead(200, headers).end(JSON.stringify(answer)),
      (error: unknown) => response.writeHead(400).end(messageOf(error)),
    );
    return true;
  }

  #refusal(request: IncomingMessage): number | undefined {
    const { ids, isRemoved } = this.#options;
    if (request.url !== STREAM_PATH && request.url !== SNAPSHOT_PATH) return 404;
    if (request.method !== 'POST') return 405;
    const from = request.headers[FROM_HEADER];
    if (typeof from !== 'string' || !/^[0-9a-f]{1,16}$/u.test(from)) return 400;
    if (request.headers[CLUSTER_HEADER] !== idText(ids.clusterId)) return 412;
    if (request.headers[TO_HEADER] !== idText(ids.memberId)) return 409;
    if (isRemoved(BigInt(`0x${from}`))) return 410;
    return undefined;
  }

  #receiveStream(request: IncomingMessage, response: ServerResponse): void {
    const from = String(request.headers[FROM_HEADER]);
    this.#streams.get(from)?.destroy();
    this.#streams.set(from, request);
    request.socket.setTimeout(IDLE_MS);
    onSilence(request, () => request.destroy());
    response.writeHead(200, { 'content-type': 'application/octet-stream' }).flushHeaders();
    const id = BigInt(`0x${from}`);
    const urls = request.headers[PEER_URLS_HEADER];
    if (typeof urls === 'string') this.#options.onConnected(id, urls.split(','));
    const decoder = new FrameDecoder();
    const end = (): void => {
      if (this.#streams.get(from) === request) this.#streams.delete(from);
      response.destroy();
    };
    request.on('data', (chunk: Buffer) => {
      this.#options.onReceived(id, chunk.length);
      try {
        const { messages, pings } = decoder.push(chunk);
        if (pings > 0 && !response.writableNeedDrain) response.write('.'.repeat(pings));
        if (messages.length > 0) this.#handlers.messages(messages);
      } catch (error) {
        this.#options.logger.warn({ err: error, peer: from }, 'failed to process a peer message');
        request.destroy();
      }
    });
    request.on('error', end);
    request.on('close', end);
    response.on('error', end);
  }

  async #receiveSnapshot(request: IncomingMessage, response: ServerResponse): Promise<void> {
    onSilence(request, () => request.destroy(new Error('timed out receiving the snapshot')));
    try {
      const { message, content } = await readSnapshotRequest(request);
      const { socket } = request;
      await this.#handlers.snapshot(message, content);
      this.#options.onReceived(message.from, socket.bytesRead);
      response.writeHead(204).end();
    } catch (error) {
      this.#options.logger.warn({ err: error }, 'failed to receive snapshot');
      if (!response.headersSent) response.writeHead(503, { connection: 'close' });
      response.end(() => request.destroy());
    }
  }
}

/** A socket also times out after a stall of this process, so the peer gets the rest of the keepalive timeout to send something. */
function onSilence(request: IncomingMessage, listener: () => void): void {
  const { socket } = request;
  request.on('timeout', () => {
    const { bytesRead } = socket;
    startTimeout(KEEPALIVE_TIMEOUT_MS - IDLE_MS, () => {
      if (socket.bytesRead === bytesRead) listener();
    });
  });
}

/**
 * Yields the request body with an idle timeout. The timeout is suspended while the consumer processes a chunk, so that a slow
 * local disk does not trigger it.
 */
async function* readWithIdleTimeout(request: IncomingMessage): AsyncGenerator<Buffer, void, undefined> {
  const { socket } = request;
  socket.setTimeout(IDLE_MS);
  for await (const chunk of request as AsyncIterable<Buffer>) {
    socket.setTimeout(0);
    yield chunk;
    socket.setTimeout(IDLE_MS);
  }
  socket.setTimeout(0);
}

async function readSnapshotRequest(
  request: IncomingMessage,
): Promise<{ readonly message: MsgSnap; readonly content: AsyncIterable<Uint8Array> }> {
  const chunks = readWithIdleTimeout(request);
  let head: Buffer = Buffer.alloc(0);
  const needed = (): number => (head.length < 4 ? 4 : 4 + head.readUInt32BE(0));
  while (head.length < needed()) {
    if (needed() > FRAME_BYTES_MAX) throw new Error('frame is too large');
    const { value, done } = await chunks.next();
    if (done === true) throw new Error('truncated request');
    head = Buffer.concat([head, value]);
  }
  const message = decodeMessage(head.subarray(4, needed()));
  if (message.type !== 'MsgSnap') throw new Error('not a snapshot');
  return { message, content: rest(head.subarray(needed()), chunks) };
}

async function* rest(first: Buffer, chunks: AsyncIterator<Buffer>): AsyncGenerator<Uint8Array> {
  if (first.length > 0) yield first;
  for (;;) {
    const { value, done } = await chunks.next();
    if (done === true) return;
    yield value;
  }
}
