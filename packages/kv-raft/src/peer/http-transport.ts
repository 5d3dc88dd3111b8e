import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { DynamicTls, cachedLookup, type Clock, type Logger } from '@naru/component';
import { ByteWriter } from '../codec/bytes.ts';
import type { Message, MsgSnap } from '../raft/message.ts';
import type { WalMetadata } from '../wal/record.ts';
import type { HashResponse } from './cluster-client.ts';
import { writeFrame } from './message-codec.ts';
import type { PeerStats } from './peer-metrics.ts';
import { KEEPALIVE_TIMEOUT_MS, SNAPSHOT_PATH, SNAPSHOT_IDLE_TIMEOUT_MS } from './peer-protocol.ts';
import { PeerServer } from './peer-server.ts';
import { openRequest, PeerStream } from './peer-stream.ts';
import type { Peer, Transport, TransportHandlers } from './transport.ts';

interface HttpTransportOptions {
  readonly ids: WalMetadata;
  /** Upstream's `--listen-peer-urls`. */
  readonly listenUrls: readonly string[];
  /** The peer URLs that this member advertises; default `listenUrls`. */
  readonly advertiseUrls?: readonly string[];
  readonly tls?: DynamicTls;
  /** Upstream's `--peer-client-cert-auth`. */
  readonly clientCertAuth?: boolean;
  /** Computes this member's key-space hash at a revision, for peers' corruption checks. @throws EtcdError */
  readonly hashKv?: (revision: number) => Promise<HashResponse>;
  /** Idle timeout while sending a snapshot. Default 60 s. */
  readonly snapshotIdleTimeoutMs?: number;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: () => number;
}

/** Maximum number of members that have connected but are not in the local member list, like etcd's remotes. */
const REMOTES_MAX = 16;

/** The peer transport: long-lived HTTP streams, with mutual TLS for https URLs. */
export class HttpTransport implements Transport {
  readonly #options: HttpTransportOptions;
  readonly #streams = new Map<bigint, { readonly urls: string; readonly stream: PeerStream }>();
  readonly #lookup = cachedLookup();
  #peers = new Map<bigint, Peer>();
  /** The members that have connected, with the URLs that they advertise. */
  readonly #advertised = new Map<bigint, Peer>();
  readonly #tls: DynamicTls;
  #server: PeerServer | undefined;
  #handlers: TransportHandlers | undefined;
  #ports: readonly number[] = [];

  constructor(options: HttpTransportOptions) {
    this.#options = options;
    this.#tls = options.tls ?? new DynamicTls({});
  }

  /** The bound ports, in the order of `listenUrls`. */
  get ports(): readonly number[] {
    return this.#ports;
  }

  get peerStats(): ReadonlyMap<bigint, PeerStats> {
    return new Map(Array.from(this.#streams, ([id, { stream }]) => [id, stream.stats]));
  }

  async start(handlers: TransportHandlers): Promise<void> {
    this.#handlers = handlers;
    const { ids, listenUrls, clientCertAuth = false, hashKv, logger } = this.#options;
    const { isRemoved } = handlers;
    const onConnected = this.#connected.bind(this);
    const options = { ids, listenUrls, tls: this.#tls, clientCertAuth, logger, isRemoved, hashKv, onConnected };
    const onReceived = (id: bigint, bytes: number): void => {
      const stats = this.#streams.get(id)?.stream.stats;
      if (stats !== undefined) stats.receivedBytes += bytes;
    };
    this.#server = new PeerServer({ ...options, onReceived }, handlers);
    this.#ports = await this.#server.start();
  }

  setPeers(peers: readonly Peer[]): void {
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]));
    for (const id of this.#advertised.keys()) if (this.#handlers?.isRemoved(id) === true) this.#advertised.delete(id);
    for (const [id, { urls, stream }] of this.#streams) {
      const peer = this.#peers.get(id) ?? this.#advertised.get(id);
      if (peer?.peerUrls.join() === urls) continue;
      if (peer === undefined) stream.finish();
      else stream.close();
      this.#streams.delete(id);
    }
    for (const peer of peers) this.#openTo(peer);
    this.#server?.dropRemoved();
  }

  #openTo({ id, peerUrls }: Peer): void {
    if (this.#streams.has(id) || peerUrls.length === 0) return;
    this.#streams.set(id, { urls: peerUrls.join(), stream: this.#open(id, peerUrls) });
  }

  #connected(id: bigint, urls: readonly string[]): void {
    // An inbound connection shows that the peer is up, so skip the outbound stream's reconnect backoff.
    this.#streams.get(id)?.stream.retry();
    const isListed = this.#peers.has(id);
    if (!urls.every(isHttpUrl) || this.#advertised.get(id)?.peerUrls.join() === urls.join()) return;
    if (!isListed && new Set(this.#advertised.keys()).difference(this.#peers).size >= REMOTES_MAX) return;
    this.#advertised.set(id, { id, peerUrls: urls });
    if (isListed) return;
    this.#streams.get(id)?.stream.close();
    this.#streams.delete(id);
    this.#openTo({ id, peerUrls: urls });
  }

  activeSince(id: bigint): number | undefined {
    return this.#streams.get(id)?.stream.openSince;
  }

  #open(peerId: bigint, urls: readonly string[]): PeerStream {
    const { ids, logger, clock, random } = this.#options;
    const onReachable = (): void => this.#handlers?.reachable(peerId);
    const onUnreachable = (): void => this.#handlers?.unreachable(peerId);
    const onRemoved = (): void => this.#handlers?.removed();
    const ownUrls = this.#ownUrls;
    const callbacks = { onReachable, onUnreachable, onRemoved };
    return new PeerStream({
      ids,
      peerId,
      // A member that lags behind may have the leader's former URL, and learns the new one only if it can respond.
      urls: () => [...new Set([...urls, ...(this.#advertised.get(peerId)?.peerUrls ?? [])])],
      tls: this.#tls,
      ownUrls,
      lookup: this.#lookup,
      clock,
      random,
      logger,
      ...callbacks,
    });
  }

  get #ownUrls(): readonly string[] {
    return this.#options.advertiseUrls ?? this.#options.listenUrls;
  }

  send(messages: readonly Message[]): readonly Message[] {
    const dropped: Message[] = [];
    for (const [id, queue] of Map.groupBy(messages, ({ to }) => to)) {
      if (this.#streams.get(id)?.stream.send(queue) === true) continue;
      dropped.push(...queue);
      // Deferred because the caller may be in the middle of a state transition. It gets the dropped messages as the result.
      if (queue.some(({ type }) => type === 'MsgApp')) queueMicrotask(() => this.#handlers?.unreachable(id));
    }
    return dropped;
  }

  async sendSnapshot(
    message: MsgSnap,
    content: AsyncIterable<Uint8Array>,
    options: { readonly signal: AbortSignal },
  ): Promise<void> {
    const { ids, snapshotIdleTimeoutMs = SNAPSHOT_IDLE_TIMEOUT_MS } = this.#options;
    const stream = this.#streams.get(message.to)?.stream;
    if (stream?.url === undefined) throw new Error('the member has no known peer URL');
    const request = openRequest(
      { ids, peerId: message.to, tls: this.#tls, ownUrls: this.#ownUrls, lookup: this.#lookup },
      stream.url,
      SNAPSHOT_PATH,
    );
    request.setSocketKeepAlive(true, KEEPALIVE_TIMEOUT_MS);
    request.setTimeout(snapshotIdleTimeoutMs, () => request.destroy(new Error('timed out sending the snapshot')));
    const responded = once(request, 'response', options) as Promise<[IncomingMessage]>;
    // The receiver may respond before reading the whole body. Report its response then, rather than the broken pipe.
    const sent = pipeline(snapshotBody(message, content), request, options);
    sent.catch(() => undefined);
    try {
      const [response] = await responded;
      response.resume();
      if (response.statusCode !== 204) throw new Error(`peer rejected the snapshot with HTTP ${response.statusCode}`);
      await sent;
    } catch (error) {
      stream.stats.sentFailures++;
      throw error;
    } finally {
      stream.stats.sentBytes += request.socket?.bytesWritten ?? 0;
      request.destroy();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#handlers = undefined;
    for (const { stream } of this.#streams.values()) stream.close();
    this.#streams.clear();
    await this.#server?.[Symbol.asyncDispose]();
  }
}

function isHttpUrl(url: string): boolean {
  return /^https?:/u.test(url) && URL.canParse(url);
}

async function* snapshotBody(message: MsgSnap, content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const writer = new ByteWriter();
  writeFrame(writer, message);
  yield writer.view();
  yield* content;
}
