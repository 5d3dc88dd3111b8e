// separate-client.ts PORT HEADERS: sends `body` in HTTP/2 over TLS, and prints the response's body and trailers.
import { connect, type OutgoingHttpHeaders } from 'node:http2';
import { text } from 'node:stream/consumers';

const [port, headers = '{}'] = process.argv.slice(2);
const session = connect(`https://127.0.0.1:${port}`, { rejectUnauthorized: false });
const stream = session.request(JSON.parse(headers) as OutgoingHttpHeaders, { endStream: false });
let status = '';
stream.on('trailers', (fields) => (status = ` grpc-status=${String(fields['grpc-status'])}`));
process.stdout.write((await text(stream.end('body'))) + status);
session.close();
