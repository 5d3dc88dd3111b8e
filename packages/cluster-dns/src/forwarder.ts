import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import type { HostPort } from '@naru/component';
import { readFrames, writeFrame } from './frames.ts';

export type Protocol = 'udp' | 'tcp';

/** Maximum number of pending upstream queries; further ones fail immediately. */
const WAITING_MAX = 1000;
const TRY_TIMEOUT_MS = 2000;
const TRIES_MAX = 3;

/** Forwards queries for names outside the cluster to upstream resolvers. */
export class Forwarder {
  readonly #servers: readonly HostPort[];
  /** Index of the resolver that responded last, which is tried first. */
  #first = 0;
  #waiting = 0;

  constructor(servers: readonly HostPort[]) {
    this.#servers = servers;
  }

  /**
   * Resolves with the upstream response, carrying the ID of `message`. Rejects if no resolver responds or too many queries are
   * pending.
   */
  async forward(message: Buffer, protocol: Protocol): Promise<Buffer> {
    if (this.#waiting >= WAITING_MAX) throw new Error('too many pending upstream queries');
    this.#waiting++;
    try {
      return await this.#forward(message, protocol);
    } finally {
      this.#waiting--;
    }
  }

  async #forward(message: Buffer, protocol: Protocol): Promise<Buffer> {
    const query = Buffer.from(message);
    let failure: unknown;
    for (let i = 0; i < TRIES_MAX; i++) {
      const at = (this.#first + i) % this.#servers.length;
      const server = this.#servers[at];
      if (server === undefined) break;
      // A random ID and a fresh source port protect against spoofed responses.
      query.writeUInt16BE(randomInt(0x1_0000), 0);
      try {
        const answer = await (protocol === 'udp' ? queryOverUdp : queryOverTcp)(query, server);
        this.#first = at;
        message.copy(answer, 0, 0, 2);
        return answer;
      } catch (error) {
        failure = error;
      }
    }
    throw new Error('no upstream resolver responded', { cause: failure });
  }
}

const isAnswerTo = (query: Buffer, answer: Buffer): boolean =>
  answer.length >= 12 && answer.readUInt16BE(0) === query.readUInt16BE(0) && (answer.readUInt8(2) & 0x80) !== 0;

async function queryOverUdp(query: Buffer, { host, port }: HostPort): Promise<Buffer> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  const timer = setTimeout(() => reject(new Error(`query to ${host} timed out`)), TRY_TIMEOUT_MS);
  socket.on('error', reject);
  socket.on('message', (answer) => {
    if (isAnswerTo(query, answer)) resolve(answer);
  });
  socket.connect(port, host, () => socket.send(query));
  try {
    return await promise;
  } finally {
    clearTimeout(timer);
    socket.close();
  }
}

async function queryOverTcp(query: Buffer, { host, port }: HostPort): Promise<Buffer> {
  const socket = connect({ host, port });
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  socket.setTimeout(TRY_TIMEOUT_MS, () => reject(new Error(`query to ${host} timed out`)));
  socket.on('error', reject);
  socket.on('close', () => reject(new Error(`${host} closed the connection`)));
  readFrames(socket, (answer) => {
    if (isAnswerTo(query, answer)) resolve(answer);
  });
  writeFrame(socket, query);
  try {
    return await promise;
  } finally {
    socket.destroy();
  }
}
