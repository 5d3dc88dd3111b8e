/** A scripted upstream resolver, and clients that send raw messages. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import packet from 'dns-packet';
import type { Test } from '@naru/testkit/tap';
import { silentLogger, type HostPort } from '@naru/component';
import { DnsServer } from '../src/dns-server.ts';
import type { Protocol } from '../src/forwarder.ts';
import { readFrames, writeFrame } from '../src/frames.ts';

export interface Upstream extends HostPort {
  /** The number of queries received. */
  queries: number;
  /** Returns the messages to send in reply. */
  respond: (query: Buffer, protocol: Protocol) => readonly Buffer[];
}

export async function startUpstream(t: Test, respond: Upstream['respond']): Promise<Upstream> {
  const upstream = { host: '127.0.0.1', port: 0, queries: 0, respond };
  const server = new DnsServer({
    logger: silentLogger(),
    resolve(message, protocol, reply) {
      upstream.queries++;
      for (const each of upstream.respond(message, protocol)) reply(each);
    },
  });
  t.teardown(async () => await server[Symbol.asyncDispose]());
  upstream.port = await server.listen(upstream);
  return upstream;
}

export function responseTo(query: Buffer, fields: packet.Packet): Buffer {
  const { id, questions } = packet.decode(query);
  return packet.encode({ type: 'response', id, questions, ...fields });
}

export function newQuery(name: string, type = 'A', fields: packet.Packet = {}): Buffer {
  const questions = [{ name, type: type as packet.RecordType }];
  return packet.encode({ type: 'query', id: 7, flags: packet.RECURSION_DESIRED, questions, ...fields });
}

export const rcodeOf = (message: Buffer): number => message.readUInt16BE(2) & 0xf;

export const dataOf = (message: Buffer): unknown[] =>
  (packet.decode(message).answers ?? []).map((record) => ('data' in record ? record.data : undefined));

/** Resolves with the first response from the server on this loopback port. */
export async function ask(port: number, message: Buffer, protocol: Protocol = 'udp'): Promise<Buffer> {
  if (protocol === 'udp') {
    await using socket = createSocket('udp4');
    socket.send(message, port, '127.0.0.1');
    return ((await once(socket, 'message')) as [Buffer])[0];
  }
  const socket = connect(port, '127.0.0.1');
  try {
    writeFrame(socket, message);
    return await new Promise((resolve, reject) => readFrames(socket.on('error', reject), resolve));
  } finally {
    socket.destroy();
  }
}
