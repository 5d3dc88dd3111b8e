import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import { startTimeout, type HostPort } from '@naru/component';
import { readFrames, writeFrame } from './frames.ts';
import type { Query } from './message/query.ts';
import { rcodes } from './message/resource-record.ts';
import { readResponse, type UpstreamResponse } from './message/upstream-response.ts';

export type Protocol = 'udp' | 'tcp';

/** Maximum number of pending upstream queries; further ones fail immediately. */
const WAITING_MAX = 1000;
const TRY_TIMEOUT_MS = 2000;
/** With fewer resolvers than this, those that did not respond are tried again. */
const TRIES_MIN = 3;

/** Forwards queries for names outside the cluster to upstream resolvers. */
export class Forwarder {
  readonly #servers: () => readonly HostPort[];
  /** Index of the resolver that is tried first. It moves on when that resolver does not respond and another does. */
  #first = 0;
  #waiting = 0;

  constructor(servers: readonly HostPort[] | (() => readonly HostPort[])) {
    this.#servers = typeof servers === 'function' ? servers : () => servers;
  }

  /** Whether no query is waiting for an upstream response. */
  get isIdle(): boolean {
    return this.#waiting === 0;
  }

  /**
   * Resolves with the first upstream response that is neither SERVFAIL nor REFUSED, or else with the last of those. It carries the
   * ID of `query`. Rejects if no resolver sends a well-formed response, or if too many queries are pending.
   */
  async forward(query: Query, protocol: Protocol): Promise<UpstreamResponse> {
    if (this.#waiting >= WAITING_MAX) throw new Error('too many pending upstream queries');
    this.#waiting++;
    try {
      const response = await this.#forward(query, protocol);
      response.message.writeUInt16BE(query.id, 0);
      return response;
    } finally {
      this.#waiting--;
    }
  }

  async #forward(query: Query, protocol: Protocol): Promise<UpstreamResponse> {
    const first = this.#first;
    const servers = this.#servers();
    const { length } = servers;
    let last: UpstreamResponse | undefined;
    let failure: unknown;
    for (let i = 0; i < length || (i < TRIES_MIN && last === undefined); i++) {
      const at = (first + i) % length;
      const server = servers[at];
      if (server === undefined) break;
      try {
        const response = await exchange(query, server, protocol);
        if (last === undefined) this.#first = at;
        if (response.rcode !== rcodes.servFail && response.rcode !== rcodes.refused) return response;
        last = response;
      } catch (error) {
        failure = error;
      }
    }
    if (last === undefined) throw new Error('no upstream resolver responded', { cause: failure });
    return last;
  }
}

interface Receiver {
  readonly receive: (message: Buffer) => void;
  readonly fail: (error: unknown) => void;
}

async function exchange(query: Query, server: HostPort, protocol: Protocol): Promise<UpstreamResponse> {
  // A random ID and a fresh source port protect against spoofed responses.
  const sent = { ...query, id: randomInt(0x1_0000), message: Buffer.from(query.message) };
  sent.message.writeUInt16BE(sent.id, 0);
  const { promise, resolve, reject } = Promise.withResolvers<UpstreamResponse>();
  const receive = (message: Buffer): void => {
    try {
      const response = readResponse(message, sent);
      if (response !== undefined) resolve(response);
    } catch (error) {
      reject(error);
    }
  };
  const close = (protocol === 'udp' ? sendOverUdp : sendOverTcp)(sent.message, server, { receive, fail: reject });
  const cancelTimeout = startTimeout(TRY_TIMEOUT_MS, () => reject(new Error(`query to ${server.host} timed out`)));
  try {
    return await promise;
  } finally {
    cancelTimeout();
    close();
  }
}

/** @returns a function that closes the socket */
function sendOverUdp(message: Buffer, { host, port }: HostPort, { receive, fail }: Receiver): () => void {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  socket.on('error', fail);
  socket.on('message', receive);
  // Without a callback, a failure to connect, such as a missing route, is an `error` event.
  socket.on('connect', () => socket.send(message));
  socket.connect(port, host);
  return () => socket.close();
}

function sendOverTcp(message: Buffer, { host, port }: HostPort, { receive, fail }: Receiver): () => void {
  const socket = connect({ host, port });
  socket.on('error', fail);
  socket.on('close', () => fail(new Error(`${host} closed the connection`)));
  readFrames(socket, receive);
  writeFrame(socket, message);
  return () => socket.destroy();
}
