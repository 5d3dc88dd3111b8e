/** Requests on a node:http2 session. */
import { once, type EventEmitter } from 'node:events';
import type { ClientHttp2Stream, IncomingHttpHeaders, IncomingHttpStatusHeader } from 'node:http2';

export interface Http2Answer {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

export async function answerOf(stream: ClientHttp2Stream): Promise<Http2Answer> {
  const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders & IncomingHttpStatusHeader];
  const chunks: Buffer[] = [];
  await once(
    stream.on('data', (chunk: Buffer) => chunks.push(chunk)),
    'end',
  );
  return { status: headers[':status'], headers, text: Buffer.concat(chunks).toString() };
}

/** Resolves on `close`, even after an error. */
export async function closeOf(emitter: EventEmitter): Promise<void> {
  await new Promise((resolve) => emitter.on('error', () => {}).once('close', resolve));
}
