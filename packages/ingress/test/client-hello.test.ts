import { Duplex } from 'node:stream';
import { connect, type ConnectionOptions } from 'node:tls';
import t from '@naru/testkit/tap';
import { parseClientHello } from '../src/proxy/client-hello.ts';
import { CLIENT_HELLO_BYTES_MAX, CLIENT_HELLO_RECORDS_MAX } from '../src/proxy/limits.ts';

/** The first record of Node's TLS client. */
async function helloOf(options: ConnectionOptions): Promise<Buffer> {
  const { promise, resolve } = Promise.withResolvers<Buffer>();
  const socket = connect({ ...options, socket: new Duplex({ read: () => undefined, write: resolve }) });
  const record = await promise;
  socket.destroy();
  return record;
}

const hello = await helloOf({ servername: 'a.test' });
const message = hello.subarray(5);
const recordOf = (fragment: Buffer): Buffer =>
  Buffer.concat([Buffer.of(22, 3, 1, fragment.length >> 8, fragment.length & 255), fragment]);

/** One byte in each record, and the rest in the last. */
const inRecords = (count: number): Buffer =>
  Buffer.concat(
    Array.from({ length: count }, (_, i) => recordOf(message.subarray(i, i < count - 1 ? i + 1 : undefined))),
  );

await t.test('the server name is found in a ClientHello of TLS 1.2 and 1.3', async (t) => {
  t.same(parseClientHello(hello), { serverName: 'a.test' });
  t.same(parseClientHello(await helloOf({ servername: 'b.test', maxVersion: 'TLSv1.2' })), { serverName: 'b.test' });
  t.same(parseClientHello(await helloOf({})), { serverName: undefined });
  t.same(parseClientHello(Buffer.from('GET /')), { serverName: undefined });
});

await t.test('each prefix of a ClientHello asks for more bytes, but not for more than it has', (t) => {
  const whole = inRecords(6);
  const wrong = [...whole.keys()].filter((length) => {
    const result = parseClientHello(whole.subarray(0, length));
    return !('bytesNeeded' in result && result.bytesNeeded > length && result.bytesNeeded <= whole.length);
  });
  t.same(wrong, []);
  t.end();
});

await t.test('a ClientHello with too many records or bytes has no server name', (t) => {
  const padded = (length: number): Buffer => recordOf(Buffer.concat([message], length - 5));
  t.same(parseClientHello(inRecords(CLIENT_HELLO_RECORDS_MAX)), { serverName: 'a.test' });
  t.same(parseClientHello(inRecords(CLIENT_HELLO_RECORDS_MAX + 1)), { serverName: undefined });
  t.same(parseClientHello(padded(CLIENT_HELLO_BYTES_MAX)), { serverName: 'a.test' });
  t.same(parseClientHello(padded(CLIENT_HELLO_BYTES_MAX + 1)), { serverName: undefined });
  t.end();
});

await t.test('a corrupt byte never makes the parser throw', (t) => {
  t.doesNotThrow(() => {
    for (const i of hello.keys())
      for (const byte of [0, 1, 255]) parseClientHello(Buffer.from(hello).fill(byte, i, i + 1));
  });
  t.end();
});
