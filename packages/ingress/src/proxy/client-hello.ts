/**
 * Finds the server name (SNI) in the first bytes of a TLS connection. OpenSSL validates them afterwards. The format is that of
 * RFC 8446, sections 4.1.2 and 5.1, and RFC 6066, section 3. `<N>` is a vector whose length is in its first N bytes.
 *
 *     record      = type:1 version:2 fragment<2>
 *     fragments   = type:1 ClientHello<3>
 *     ClientHello = version:2 random:32 session<1> ciphers<2> compressions<1> [extensions<2>]
 *     extension   = type:2 data<2>
 *     server_name = listLength:2 type:1 name<2>
 */
import { CLIENT_HELLO_BYTES_MAX, CLIENT_HELLO_RECORDS_MAX } from './limits.ts';

const HANDSHAKE_RECORD = 22;
const RECORD_HEADER_BYTES = 5;
const SERVER_NAME_EXTENSION = 0;

/** The name is undefined if the ClientHello has none, is malformed or exceeds a limit. */
export type ClientHello = { readonly serverName: string | undefined } | { readonly bytesNeeded: number };

export function parseClientHello(bytes: Buffer): ClientHello {
  let message = Buffer.alloc(0);
  for (let start = 0, records = 0; records < CLIENT_HELLO_RECORDS_MAX; records++) {
    const fragment = start + RECORD_HEADER_BYTES;
    if (bytes.length < fragment) return { bytesNeeded: fragment };
    const end = fragment + bytes.readUInt16BE(fragment - 2);
    if (bytes[start] !== HANDSHAKE_RECORD || end > CLIENT_HELLO_BYTES_MAX) break;
    if (bytes.length < end) return { bytesNeeded: end };
    message = Buffer.concat([message, bytes.subarray(fragment, end)]);
    const hello = vector(message.subarray(1), 3);
    if (hello !== undefined) return { serverName: serverNameOf(hello.content) };
    start = end;
  }
  return { serverName: undefined };
}

function serverNameOf(hello: Buffer): string | undefined {
  const session = vector(hello.subarray(2 + 32), 1);
  const ciphers = vector(session?.rest, 2);
  const compressions = vector(ciphers?.rest, 1);
  let extensions = vector(compressions?.rest, 2)?.content;
  while (extensions !== undefined) {
    const data = vector(extensions.subarray(2), 2);
    if (data !== undefined && extensions.readUInt16BE(0) === SERVER_NAME_EXTENSION)
      return vector(data.content.subarray(2 + 1), 2)?.content.toString('latin1');
    extensions = data?.rest;
  }
  return undefined;
}

/** Splits off the vector at the start of `bytes`; undefined if it is incomplete. */
function vector(bytes: Buffer | undefined, lengthBytes: number): { content: Buffer; rest: Buffer } | undefined {
  if (bytes === undefined || bytes.length < lengthBytes) return undefined;
  const end = lengthBytes + bytes.readUIntBE(0, lengthBytes);
  return bytes.length < end ? undefined : { content: bytes.subarray(lengthBytes, end), rest: bytes.subarray(end) };
}
