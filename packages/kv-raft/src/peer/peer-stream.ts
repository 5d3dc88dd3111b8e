import type { LookupFunction } from 'node:net';
import type { ClientRequest } from 'node:http';
import {
  backoffMs,
  clientTlsOptions,
  http,
  https,
  startTimeout,
  type Cancel,
  type Clock,
  type DynamicTls,
  type Logger,
} from '@naru/component';
import { ByteWriter } from '../codec/bytes.ts';
import type { Message } from '../raft/message.ts';
import type { WalMetadata } from '../wal/record.ts';
import { estimateFrameBytes, writeFrame } from './message-codec.ts';
import { PeerStats } from './peer-metrics.ts';
import {
  CLUSTER_HEADER,
  FROM_HEADER,
  idText,
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  PEER_URLS_HEADER,
  STREAM_PATH,
  TO_HEADER,
} from './peer-protocol.ts';

/** Maximum bytes buffered for a slow peer. Further messages are dropped, and Raft retransmits as needed. */
const QUEUE_BYTES_MAX = 32 << 20;
/** Frames of this size reuse a buffer, because new ones would cause page faults and full garbage collections. */
const REUSED_BYTES = { min: 64 << 10, max: 1 << 20 };
const BACKOFF = { baseMs: 20, maxMs: 1000, jitter: 0.2 };
const CONNECT_TIMEOUT_MS = 2000;
/** Bounds the unanswered pings of a peer that answers more slowly than it is pinged. */
const TIMED_PINGS_MAX = 16;

interface PeerStreamOptions {
  readonly ids: WalMetadata;
  readonly peerId: bigint;
  /** The URLs to try in turn. */
  readonly urls: () => readonly string[];
  readonly tls: DynamicTls;
  /** This member's advertised peer URLs. */
  readonly ownUrls: readonly string[];
  /** Resolves peer host names; shared by all connections of the process. */
  readonly lookup: LookupFunction;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  /** Called when the stream opens. */
  readonly onReachable: () => void;
  /** Called when the stream breaks or fails to connect. Messages already sent may be lost. */
  readonly onUnreachable: () => void;
  /** Called when the peer responds that this member was removed from the cluster. */
  readonly onRemoved: () => void;
}

/** Starts a POST request to a peer. The caller writes the body. */
export function openRequest(
  options: Pick<PeerStreamOptions, 'ids' | 'peerId' | 'tls' | 'ownUrls' | 'lookup'>,
  url: string,
  path: string,
): ClientRequest {
  const target = new URL(path, url);
  const headers = {
    'content-type': 'application/octet-stream',
    [CLUSTER_HEADER]: idText(options.ids.clusterId),
    [FROM_HEADER]: idText(options.ids.memberId),
    [TO_HEADER]: idText(options.peerId),
    [PEER_URLS_HEADER]: options.ownUrls.join(),
  };
  // Use a dedicated connection, so that no request queues behind an endless body.
  const common = { method: 'POST', headers, agent: false, lookup: options.lookup } as const;
  return target.protocol === 'https:'
    ? https.request(target, { ...common, ...clientTlsOptions(options.tls.current) })
    : http.request(target, common);
}

/** The outbound message stream to one peer. It reconnects with backoff whenever it breaks. */
export class PeerStream {
  readonly stats = new PeerStats();
  readonly #options: PeerStreamOptions;
  #request: ClientRequest | undefined;
  #isOpen = false;
  #failures = 0;
  #urlIndex = 0;
  #url: string | undefined;
  /** Counted in ticks, so that a stall of this process is not taken for silence. */
  #silentTicks = 0;
  /** When the unanswered pings were sent, oldest first. */
  #pingsMs: number[] = [];
  #openedAt: number | undefined;
  #cancelTimer: Cancel | undefined;
  #closed = false;
  /** Set while no write uses it. */
  #spareWriter: ByteWriter | undefined;

  constructor(options: PeerStreamOptions) {
    this.#options = options;
    this.#connect();
  }

  /** The monotonic time in milliseconds at which the stream opened; undefined if it is not open. */
  get openSince(): number | undefined {
    return this.#isOpen ? this.#openedAt : undefined;
  }

  /** The URL of the current connection, or of the last attempt. */
  get url(): string | undefined {
    return this.#url;
  }

  /** @returns whether the messages were queued; false if the stream is not open or its buffer is full */
  send(messages: readonly Message[]): boolean {
    const request = this.#request;
    if (!this.#isOpen || request === undefined || request.writableLength > QUEUE_BYTES_MAX) {
      this.stats.sentFailures += messages.length;
      return false;
    }
    const bytes = estimateFrameBytes(messages);
    const isReused = bytes >= REUSED_BYTES.min && bytes <= REUSED_BYTES.max;
    const writer = (isReused ? this.#takeSpareWriter() : undefined) ?? new ByteWriter(bytes);
    for (const message of messages) writeFrame(writer, message);
    this.stats.sentBytes += writer.length;
    request.write(writer.view(), isReused ? () => (this.#spareWriter = writer) : undefined);
    return true;
  }

  #takeSpareWriter(): ByteWriter | undefined {
    const writer = this.#spareWriter;
    this.#spareWriter = undefined;
    writer?.reset();
    return writer;
  }

  /** Reconnects immediately if the stream is in backoff. */
  retry(): void {
    if (this.#request !== undefined || this.#closed) return;
    this.#cancelTimer?.();
    this.#connect();
  }

  close(): void {
    this.#closed = true;
    this.#isOpen = false;
    this.#cancelTimer?.();
    this.#request?.destroy();
  }

  /** Flushes the queued messages and then closes, so that a removed member still learns of its removal. */
  finish(): void {
    const request = this.#request;
    if (!this.#isOpen || request === undefined) {
      this.close();
      return;
    }
    this.#closed = true;
    this.#isOpen = false;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#options.clock.after(KEEPALIVE_TIMEOUT_MS, () => request.destroy());
    request.end();
  }

  #connect(): void {
    const { clock, peerId, logger } = this.#options;
    const urls = this.#options.urls();
    const url = urls[this.#urlIndex++ % urls.length];
    if (this.#closed || url === undefined) return;
    const request = openRequest(this.#options, url, STREAM_PATH);
    this.#request = request;
    this.#url = url;
    const cancelTimeout = startTimeout(
      CONNECT_TIMEOUT_MS,
      () => request.destroy(new Error('connect timed out')),
      clock,
    );
    let ended = false;
    const end = (reason: unknown): void => {
      if (ended) return;
      ended = true;
      cancelTimeout();
      this.#ended(url, reason);
    };
    request.on('error', end);
    request.on('close', () => end(new Error('stream closed')));
    request.on('response', (response) => {
      cancelTimeout();
      response.on('error', end);
      if (response.statusCode !== 200) {
        response.resume();
        request.destroy(new Error(`peer returned HTTP ${response.statusCode}`));
        if (response.statusCode === 410) this.#options.onRemoved();
        return;
      }
      this.#isOpen = true;
      this.#failures = 0;
      this.#silentTicks = 0;
      this.#pingsMs = [];
      this.#openedAt = clock.monotonic();
      logger.info({ peer: idText(peerId), url }, 'peer stream open');
      response.on('data', (replies: Buffer) => {
        this.#silentTicks = 0;
        for (const sentMs of this.#pingsMs.splice(0, replies.length))
          this.stats.roundTrips.observe((clock.monotonic() - sentMs) / 1000);
      });
      response.on('end', () => end(new Error('stream closed by peer')));
      this.#keepAlive(request);
      this.#options.onReachable();
    });
    request.flushHeaders();
    request.socket?.setNoDelay(true);
    request.on('socket', (socket) => socket.setNoDelay(true));
  }

  #keepAlive(request: ClientRequest): void {
    const { clock } = this.#options;
    this.#cancelTimer = clock.after(KEEPALIVE_INTERVAL_MS, () => {
      if (this.#request !== request || !this.#isOpen) return;
      if (++this.#silentTicks * KEEPALIVE_INTERVAL_MS > KEEPALIVE_TIMEOUT_MS) {
        request.destroy(new Error('peer keepalive timed out'));
        return;
      }
      if (this.#pingsMs.push(clock.monotonic()) > TIMED_PINGS_MAX) this.#pingsMs.shift();
      request.write(Buffer.alloc(4));
      this.#keepAlive(request);
    });
  }

  #ended(url: string, reason: unknown): void {
    this.#isOpen = false;
    this.#request?.destroy();
    this.#request = undefined;
    if (this.#closed) {
      this.#cancelTimer?.();
      return;
    }
    const { clock, random, peerId, logger, onUnreachable } = this.#options;
    // Warn only about the first of consecutive failures.
    const log = this.#failures === 0 ? logger.warn.bind(logger) : logger.debug.bind(logger);
    log({ peer: idText(peerId), url, reason: reason instanceof Error ? reason.message : reason }, 'peer stream lost');
    this.#cancelTimer?.();
    this.#cancelTimer = clock.after(backoffMs(this.#failures++, { ...BACKOFF, random }), () => this.#connect());
    onUnreachable();
  }
}
