// The kubelet's client of a container runtime's streaming server.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import t, { type Test } from '@naru/testkit/tap';
import { attachByUrl, execByUrl, forwardByUrl } from '../src/runtime/cri/stream-client.ts';
import { exitStatus, failureStatus } from '../src/streaming/remote-command.ts';
import { openSpdySession } from '../src/streaming/spdy-remote-command.ts';
import type { SpdyStream } from '../src/streaming/spdy-session.ts';

type Script = (stream: (type: string) => SpdyStream, socket: Duplex) => void;

/** Starts a streaming server that runs `script` once a client has opened a stream of type `last`. Resolves with its port. */
async function serve(t: Test, last: 'stderr' | 'data', script: Script): Promise<number> {
  const stop = new AbortController();
  const server = createServer().on('upgrade', (_request, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n');
    const streams = new Map<string | undefined, SpdyStream>();
    const onStream = (stream: SpdyStream): void => {
      streams.set(stream.headers.get('streamtype'), stream);
      if (streams.has(last)) script((type) => streams.get(type) as SpdyStream, socket);
    };
    openSpdySession(socket, { stop: stop.signal, onStream });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    stop.abort();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

/** Writes the output and the error stream, and closes the connection, as runtimes do. */
const answering =
  (stdout: readonly Buffer[], error: string): Script =>
  (stream, socket) => {
    for (const chunk of stdout) void stream('stdout').write(chunk);
    void stream('error').write(Buffer.from(error));
    socket.end();
  };

const streams = { stdin: false, tty: false };
const urlOf = (port: number): string => `http://127.0.0.1:${port}/exec/token`;

await t.test('URLs without a scheme or with an unspecified address mean the local host', async (t) => {
  const port = await serve(t, 'stderr', answering([], JSON.stringify(exitStatus(3, 'failed'))));
  for (const start of ['//[::]', '//0.0.0.0', '//', '//127.0.0.1', 'http://[::]', 'http://'])
    t.equal(await (await execByUrl(`${start}:${port}/cri/exec/token`, streams)).exited, 3, start);
  for (const url of ['', '/cri/exec/token', 'unix:///run/stream.sock'])
    await t.rejects(execByUrl(url, streams), { code: 'internal', message: /invalid streaming URL/u });
});

await t.test('a failure without an exit code keeps the Status of the runtime', async (t) => {
  const status = failureStatus('error executing command in container', new Error('"sh": executable file not found'));
  const url = urlOf(await serve(t, 'stderr', answering([], JSON.stringify(status))));
  const { exited } = await execByUrl(url, streams);
  t.strictSame(await exited.catch((error: unknown) => failureStatus('unused', error)), status);
  const attachment = await attachByUrl(url, streams);
  await t.rejects(text(attachment.output('stdout', new AbortController().signal)), {
    name: 'StatusError',
    message: status.message,
  });
});

await t.test('a missing or malformed status is not a success', async (t) => {
  for (const [error, message] of [
    ['', /closed the connection without an exit status/u],
    ['plain text', /^plain text$/u],
    ['null', /^null$/u],
  ] as const) {
    const { exited } = await execByUrl(urlOf(await serve(t, 'stderr', answering([], error))), streams);
    await t.rejects(exited, { message });
  }
});

await t.test('output and exit code survive a runtime that disconnects before they are read', async (t) => {
  // More than the stream's buffer holds, with the excess in the connection's last read.
  const chunks = Array.from({ length: 140 }, (_, i) => Buffer.alloc(1024, i));
  const closed = Promise.withResolvers<unknown>();
  const port = await serve(t, 'stderr', (stream, socket) => {
    socket.once('finish', closed.resolve);
    answering(chunks, JSON.stringify(exitStatus(7, 'failed')))(stream, socket);
  });
  const { stdout, exited } = await execByUrl(urlOf(port), streams);
  await closed.promise;
  const received: Buffer[] = [];
  for await (const chunk of stdout as AsyncIterable<Buffer>) {
    received.push(chunk);
    await setImmediate();
  }
  t.ok(Buffer.concat(received).equals(Buffer.concat(chunks)));
  t.equal(await exited, 7);
});

await t.test('port-forward: the end of the data closes the connection to the runtime', async (t) => {
  const closed = Promise.withResolvers<unknown>();
  const port = await serve(t, 'data', (stream, socket) => {
    socket.once('end', closed.resolve).once('close', closed.resolve);
    void stream('data').write(Buffer.from('bye'));
    stream('data').end();
    stream('error').end();
  });
  t.equal(await text(await forwardByUrl(urlOf(port), 80)), 'bye');
  await closed.promise;
});

await t.test('port-forward: an error that follows the end of the data is reported', async (t) => {
  const port = await serve(t, 'data', (stream) => {
    stream('data').end();
    stream('data').incoming.once('data', () => {
      void stream('error').write(Buffer.from('connection refused'));
      stream('error').end();
    });
  });
  const connection = await forwardByUrl(urlOf(port), 80);
  connection.write('request');
  await t.rejects(buffer(connection), { message: 'connection refused' });
});
