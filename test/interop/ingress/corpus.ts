// The requests and backend responses of the ingress's differential test. `|` stands for CRLF, and any other character for a byte.
import type { OutgoingHttpHeaders } from 'node:http2';

export type Rival = 'nginx' | 'haproxy';

export interface Case {
  readonly name: string;
  /** An HTTP/1.x request, or the headers and body of an HTTP/2 request. */
  readonly request: string | { readonly headers: OutgoingHttpHeaders; readonly body?: string };
  /** The backend sends this once it has the whole request, and closes the connection. */
  readonly response: string;
}

export const HOST = 'web.test';
const ok = 'HTTP/1.1 200 OK|connection: close|';
const two = 'content-length: 2||ok';
const chunked = 'transfer-encoding: chunked||';
const korean = Buffer.from('보고서.pdf').toString('latin1');
const http1 = (start: string, rest = '|'): string => `${start} HTTP/1.1|host: ${HOST}|${rest}`;

const requests: Readonly<Record<string, Case['request']>> = {
  'plain GET': http1('GET /a/b?c=d&c=e'),
  'HTTP/1.0': `GET / HTTP/1.0|host: ${HOST}||`,
  'HTTP/1.1 without Host': 'GET / HTTP/1.1||',
  'two Host headers': http1('GET /', 'host: other.test||'),
  'Host with a slash': 'GET / HTTP/1.1|host: a/b||',
  'absolute target': http1(`GET http://${HOST}/a?b`),
  'asterisk target': http1('OPTIONS *'),
  fragment: http1('GET /a#b'),
  'percent-encoding': http1('GET /a%20b%2Fc%25%ED%95%9C?d=%2f+%'),
  'invalid percent-encoding': http1('GET /100%'),
  'repeated slashes': http1('GET /fetch/https://example.test//a'),
  'leading slashes': http1('GET //a/b'),
  'dot segments': http1('GET /a/%2e%2e/b/./c'),
  'dots in a name': http1('GET /.well-known/a..b/...'),
  'WebDAV method': http1('PROPFIND /', two),
  'unknown method': http1('BREW /'),
  'repeated header': http1('GET /', 'x-a: 1|x-b: 2|x-a: 3||'),
  'empty header': http1('GET /', 'x-a:||'),
  'header beyond ASCII': http1('GET /', `x-a: ${korean}||`),
  'header with NUL': http1('GET /', 'x-a: 1\u00002||'),
  'space before the colon': http1('GET /', 'x-a : 1||'),
  'folded header': http1('GET /', 'x-a: 1| 2||'),
  'header named by Connection': http1('GET /', 'connection: x-a|x-a: 1|x-b: 2||'),
  'huge header': http1('GET /', `x-a: ${'a'.repeat(40_000)}||`),
  'sized body': http1('POST /', two),
  'GET with a body': http1('GET /', two),
  'POST without a body': http1('POST /'),
  'chunked body': http1('POST /', `${chunked}2;a=b|ok|1|!|0||`),
  'request trailers': http1('POST /', `${chunked}2|ok|0|x-a: 1||`),
  'invalid chunk size': http1('POST /', `${chunked}x|ok|0||`),
  'length and chunked': http1('POST /', `content-length: 3|${chunked}2|ok|0||`),
  'two lengths': http1('POST /', `content-length: 1|${two}`),
  'negative length': http1('POST /', 'content-length: -2||ok'),
  'gzip transfer coding': http1('POST /', 'transfer-encoding: gzip, chunked||2|ok|0||'),
  'chunked in HTTP/1.0': `POST / HTTP/1.0|host: ${HOST}|${chunked}2|ok|0||`,
  '100-continue': http1('POST /', `expect: 100-continue|${two}`),
  'h2c offer': http1('GET /', 'connection: Upgrade, HTTP2-Settings|upgrade: h2c|http2-settings: AAMAAABk||'),
  'h2c offer with a body': http1('POST /', `connection: upgrade|upgrade: h2c|${chunked}2|ok|0||`),
  'WebSocket offer that is ignored': http1(
    'GET /',
    'connection: upgrade|upgrade: websocket|sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==||',
  ),
  'HTTP/2 cookies': { headers: { cookie: ['a=1', 'b=2'] } },
  'HTTP/2 repeated header': { headers: { 'x-a': ['1', '2'] } },
  'HTTP/2 header beyond ASCII': { headers: { 'x-a': korean } },
  'HTTP/2 body of unknown length': { headers: { ':method': 'POST' }, body: 'ok' },
  'HTTP/2 sized body': { headers: { ':method': 'PUT', 'content-length': 2 }, body: 'ok' },
  'HTTP/2 POST without a body': { headers: { ':method': 'POST' } },
};

/** Each is requested over HTTP/1.1 and over HTTP/2. */
const responses: Readonly<Record<string, string>> = {
  'repeated header': `${ok}x-a: 1|x-a: 2|set-cookie: a=1|set-cookie: b=2|${two}`,
  'repeated single-valued header': `${ok}${'x-content-type-options: nosniff|'.repeat(2)}${two}`,
  'repeated Connection': `${ok}connection: close|${two}`,
  'header named by Connection': `${ok}connection: x-a|x-a: 1|${two}`,
  'Korean file name': `${ok}content-length: 2|content-disposition: attachment; filename="${korean}"||ok`,
  'reason beyond ASCII': `HTTP/1.1 404 Non trouv\u00E9|connection: close|${two}`,
  'empty reason': `HTTP/1.1 200 |connection: close|${two}`,
  'unregistered status': `HTTP/1.1 599 Odd|connection: close|${two}`,
  redirect: `HTTP/1.1 302 Found|connection: close|location: /a%20b|${two}`,
  'unrequested 100': `HTTP/1.1 100 Continue||${ok}${two}`,
  '204': 'HTTP/1.1 204 No Content|connection: close||',
  '304 with a length': 'HTTP/1.1 304 Not Modified|connection: close|content-length: 2||',
  'body until close': 'HTTP/1.0 200 OK||ok',
  'bare line feeds': 'HTTP/1.0 200 OK\nx-a: 1\n\nok',
  chunked: `${ok}${chunked}1;a=b|o|01|k|0||`,
  trailers: `${ok}${chunked}2|ok|0|x-a: 1||`,
  'more than the length': `${ok}${two}ay`,
  'less than the length': `${ok}content-length: 4||ok`,
  'no last chunk': `${ok}${chunked}2|ok|`,
  'invalid chunk size': `${ok}${chunked}2|ok|x|`,
  'equal lengths': `${ok}content-length: 2|${two}`,
  'different lengths': `${ok}content-length: 1|${two}`,
  'invalid length': `${ok}content-length: 2x||ok`,
  'length and chunked': `${ok}content-length: 9|${chunked}2|ok|0||`,
  'gzip transfer coding': `${ok}transfer-encoding: gzip||ok`,
  'folded header': `${ok}x-a: 1| 2|${two}`,
  'space before the colon': `${ok}x-a : 1|${two}`,
  'header without a colon': `${ok}x-a|${two}`,
  'header with NUL': `${ok}x-a: 1\u00002|${two}`,
  'header with CR': `${ok}x-a: 1\rx-b: 2|${two}`,
  'huge header': `${ok}x-a: ${'a'.repeat(40_000)}|${two}`,
  'incomplete head': ok,
  'no response': '',
};

export const corpus: readonly Case[] = [
  ...Object.entries(requests).map(([name, request]) => ({ name: `request: ${name}`, request, response: ok + two })),
  ...Object.entries(responses).flatMap(([name, response]) => [
    { name: `response: ${name}`, request: http1('GET /'), response },
    { name: `response: ${name} (HTTP/2)`, request: { headers: {} }, response },
  ]),
  { name: 'HEAD', request: http1('HEAD /'), response: `${ok}content-length: 2||` },
  { name: 'HEAD (HTTP/2)', request: { headers: { ':method': 'HEAD' } }, response: `${ok}content-length: 2||` },
  {
    name: 'chunked response to HTTP/1.0',
    request: `GET / HTTP/1.0|host: ${HOST}||`,
    response: `${ok}${chunked}2|ok|0||`,
  },
  {
    name: 'WebSocket',
    request: http1(
      'GET /',
      'connection: keep-alive, Upgrade|upgrade: websocket|sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==||',
    ),
    response:
      'HTTP/1.1 101 Switching Protocols|connection: upgrade|upgrade: websocket|sec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=||frames',
  },
];

const both = ['nginx', 'haproxy'] as const;

/** The accepted differences: the names of the cases, the proxies that differ from naru, and why. */
export const differences: readonly (readonly [cases: RegExp, rivals: readonly Rival[], reason: string])[] = [
  [
    /^request: (?:HTTP\/1.1 without Host|Host with a slash)$/u,
    ['haproxy'],
    'A missing or invalid Host gets 400 (RFC 9112, 3.2).',
  ],
  [/^request: absolute target$/u, ['haproxy'], 'An origin server is sent the origin form (RFC 9112, 3.2.1).'],
  [/^request: asterisk target$/u, ['haproxy'], 'The target has no path to route by.'],
  [/^request: fragment$/u, ['nginx'], 'A target has no fragment, and backends disagree on where the path ends.'],
  [/^request: invalid percent-encoding$/u, ['nginx'], 'A lone percent sign is matched as a literal one.'],
  [/^request: (?:leading slashes|dot segments)$/u, both, 'The backend gets the path that was matched.'],
  [/^request: unknown method$/u, both, "Node's HTTP/1.1 parser accepts only the methods that it knows."],
  [/^request: folded header$/u, ['haproxy'], 'A server may reject line folding (RFC 9112, 5.2).'],
  [/header named by Connection/u, both, 'A proxy must remove these headers (RFC 9110, 7.6.1).'],
  [/^request: huge header$/u, both, '431 is more specific than 400 (RFC 6585, 5).'],
  [/^request: request trailers$/u, ['haproxy'], 'Request trailers are discarded (RFC 9112, 7.1.2).'],
  [
    /^request: (?:length and chunked|chunked in HTTP\/1.0)$/u,
    ['haproxy'],
    'Ambiguous framing is rejected (RFC 9112, 6.1).',
  ],
  [/^request: gzip transfer coding$/u, ['haproxy'], 'An unknown transfer coding gets 501 (RFC 9112, 6.1).'],
  [/^request: h2c offer$/u, both, 'Requests inside an h2c tunnel would bypass routing.'],
  [/^request: h2c offer with a body$/u, ['nginx'], 'Requests inside an h2c tunnel would bypass routing.'],
  [/^response: unrequested 100 \(/u, ['nginx'], 'nginx takes it for the final response.'],
  [/^response: trailers/u, ['nginx'], 'nginx discards trailers.'],
  [/^response: no last chunk \(/u, ['haproxy'], 'A truncated response must not look complete.'],
  [
    /^response: (?:different lengths|invalid length|gzip transfer coding)/u,
    ['nginx'],
    'Invalid framing gets 502 (RFC 9112, 6.3).',
  ],
  [
    /^response: length and chunked/u,
    both,
    'This may be response splitting, and is handled as an error (RFC 9112, 6.3).',
  ],
  [
    /^response: folded header/u,
    both,
    'Folding is replaced by spaces or gets 502 (RFC 9112, 5.2); naru uses one space.',
  ],
  [/^response: space before the colon/u, both, 'A proxy must remove the space (RFC 9112, 5.1).'],
  [/^response: header without a colon/u, ['nginx'], 'The line is not a header.'],
  [/header with NUL/u, ['haproxy'], 'NUL must be rejected or replaced (RFC 9110, 5.5).'],
];
