/** Which responses of hand-written servers Go's HTTP client accepts, and what it reads in them. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { lenientAgent } from '@naru/component/lenient-agent';
import { runProgram } from '@naru/testkit';
import { request } from 'undici';
import type { Comparison } from '../comparison.ts';

interface Response {
  readonly name: string;
  readonly method: 'GET' | 'HEAD';
  /** The server sends these bytes, and closes the connection. `{N}` stands for N letters. */
  readonly bytes: string;
}

type Outcome = 'error' | { readonly status: number; readonly body: string };

const ok = 'HTTP/1.1 200 OK\r\n';
const chunked = `${ok}Transfer-Encoding: chunked\r\n`;
const chunks = '\r\n2\r\nup\r\n0\r\n\r\n';
const responses: Readonly<Record<string, string>> = {
  plain: `${ok}Content-Length: 2\r\n\r\nup`,
  'no length': `${ok}\r\nup`,
  'no body': `${ok}\r\n`,
  'bare LF': 'HTTP/1.1 200 OK\n\nup\n',
  'bare LF in headers': `${ok}Content-Type: text/plain\n\nup`,
  'CR LF after LF': 'HTTP/1.1 200 OK\nA: b\n\r\nup',
  'two CRs': 'HTTP/1.1 200 OK\r\r\n\r\nup',
  'no reason': 'HTTP/1.1 200\r\n\r\nup',
  'spaces before the status': 'HTTP/1.1   200 OK\r\n\r\nup',
  'a tab before the status': 'HTTP/1.1\t200 OK\r\n\r\nup',
  'a control character in the reason': 'HTTP/1.1 200 O\u0001K\r\n\r\nup',
  'status 2000': 'HTTP/1.1 2000 OK\r\n\r\nup',
  'status 999': 'HTTP/1.1 999 Odd\r\n\r\nup',
  'HTTP/1.0': 'HTTP/1.0 200 OK\r\n\r\nup',
  'HTTP/0.9': 'HTTP/0.9 200 OK\r\n\r\nup',
  'HTTP/2.0': 'HTTP/2.0 200 OK\r\n\r\nup',
  'HTTP/2': 'HTTP/2 200\r\n\r\nup',
  'a version in lower case': 'http/1.1 200 OK\r\n\r\nup',
  'only a body': 'up\n',
  nothing: '',
  'an empty line first': `\r\n${ok}\r\nup`,
  'no empty line': `${ok}Content-Length: 0\r\n`,
  'a body in place of a header': `${ok}up\r\n\r\n`,
  'a large header': `${ok}Content-Security-Policy: {20000}\r\n\r\nup`,
  'a header of 1 MB': `${ok}A: {1000000}\r\n\r\nup`,
  'a header of 2 MB': `${ok}A: {2000000}\r\n\r\nup`,
  'a header of 11 MB': `${ok}A: {11000000}\r\n\r\nup`,
  'a folded header': `${ok}A: b\r\n c\r\n\t\r\n\r\nup`,
  'an indented first header': `${ok} A: b\r\n\r\nup`,
  'a space before the colon': `${ok}A : b\r\n\r\nup`,
  'a space in a name': `${ok}Content Type: text/plain\r\n c\r\n\r\nup`,
  'a bracket in a name': `${ok}A(b): c\r\n\r\nup`,
  'an empty name': `${ok}: b\r\n\r\nup`,
  'a control character in a value': `${ok}A: \u0001\r\n\r\nup`,
  'Latin-1 in a value': `${ok}A: \u00E9\r\n\r\nup`,
  'a length with a space before the colon': `${ok}Content-Length : 1\r\n\r\nup`,
  'the length twice': `${ok}Content-Length: 2\r\nContent-Length: 2\r\n\r\nup`,
  'two lengths': `${ok}Content-Length: 2\r\nContent-Length: 1\r\n\r\nup`,
  'a list of lengths': `${ok}Content-Length: 2, 2\r\n\r\nup`,
  'an empty length': `${ok}Content-Length:\r\n\r\nup`,
  'a length with a sign': `${ok}Content-Length: +2\r\n\r\nup`,
  'a length that is too small': `${ok}Content-Length: 2\r\n\r\nup\n`,
  'a length that is too large': `${ok}Content-Length: 3\r\n\r\nup`,
  'a length that is too large, with close': `${ok}Connection: close\r\nContent-Length: 3\r\n\r\nup`,
  chunks: `${chunked}${chunks}`,
  'chunks and a length': `${chunked}Content-Length: 1\r\n${chunks}`,
  'chunks in HTTP/1.0': 'HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nup',
  'chunks with extensions and trailers': `${chunked}\r\n2;a=b\r\nup\r\n0\r\nA: b\r\n\r\n`,
  'chunks with bare LF': `${chunked}\r\n2\nup\n0\n\n`,
  'no last chunk': `${chunked}\r\n2\r\nup\r\n`,
  'no last chunk, with close': `${chunked}Connection: close\r\n\r\n2\r\nup\r\n`,
  'a body that is not chunked': `${chunked}\r\nup\r\n`,
  'the encoding identity': `${ok}Transfer-Encoding: identity\r\n\r\nup`,
  'the encoding twice': `${chunked}Transfer-Encoding: chunked\r\n${chunks}`,
  '100 Continue': `HTTP/1.1 100 Continue\r\n\r\n${ok}\r\nup`,
  '103 Early Hints': `HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n${ok}\r\nup`,
  '204 with a body': 'HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nup',
  '304 with a length': 'HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n',
  'an offer to upgrade': `${ok}Connection: Upgrade\r\nUpgrade: h2\r\nContent-Length: 2\r\n\r\nup`,
  'HEAD: a length': `${ok}Content-Length: 2\r\n\r\n`,
  'HEAD: chunks': `${chunked}\r\n`,
  'HEAD: a body': `${ok}\r\nup`,
};

const up = { status: 200, body: 'up' };
/** naru's outcome where it differs. */
const differences: Readonly<Record<string, Outcome>> = {
  // The parser is the ingress's, which accepts these as nginx does.
  'an empty line first': up,
  'chunks with bare LF': up,
  'a header of 2 MB': 'error',
};

async function askOurs(method: string, url: string): Promise<Outcome> {
  const dispatcher = lenientAgent({});
  try {
    const { statusCode, body } = await request(url, { method, dispatcher });
    return { status: statusCode, body: await body.text() };
  } catch {
    return 'error';
  } finally {
    await dispatcher.destroy();
  }
}

async function askGo(lines: readonly string[]): Promise<Outcome[]> {
  const { compileGo } = await import('../go-compiler.ts');
  const dir = await mkdtemp(join(tmpdir(), 'naru-go-'));
  try {
    await compileGo('build', ['-o', join(dir, 'get'), join(import.meta.dirname, 'main.go')]);
    const { stdout } = await runProgram(join(dir, 'get'), [], { input: lines.join('\n') });
    return JSON.parse(`[${stdout.trim().replaceAll('\n', ',')}]`) as Outcome[];
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

export const responsesComparison: Comparison<Response, Outcome> = {
  name: 'http-responses',
  setup: null,
  requests: Object.entries(responses).map(([name, bytes]) => ({
    name,
    method: name.startsWith('HEAD') ? 'HEAD' : 'GET',
    bytes,
  })),
  async observe(side, requests) {
    await using server = createServer((socket) => {
      socket.on('error', () => socket.destroy());
      socket.once('data', (head) => {
        const { bytes = '' } = requests[Number(/\/(\d+)/u.exec(head.toString())?.[1])] ?? {};
        socket.end(
          bytes.replace(/\{(\d+)\}/u, (_, count: string) => 'a'.repeat(Number(count))),
          'latin1',
        );
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const urlOf = (i: number): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${i}`;
    if (side === 'upstream') return await askGo(requests.map(({ method }, i) => `${method} ${urlOf(i)}`));
    return await Promise.all(requests.map(async ({ method }, i) => await askOurs(method, urlOf(i))));
  },
  check(t, exchanges) {
    for (const {
      request: { name },
      ours,
      upstream,
    } of exchanges) {
      const expected = differences[name];
      if (expected !== undefined) t.strictNotSame(expected, upstream, `${name}: still differs`);
      t.strictSame(ours, expected ?? upstream, name);
    }
  },
};
