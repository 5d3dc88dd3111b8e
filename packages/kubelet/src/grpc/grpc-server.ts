import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type * as Protobuf from 'protobufjs';
import { messageOf } from '../errors.ts';
import { frame, PREFIX_BYTES, typesOf } from './grpc-client.ts';

type Answer = object | AsyncIterable<object>;

/** By the methods' names. An answer of a method that streams is iterable. What they throw is an error of code 2. */
type GrpcMethods = Readonly<Record<string, (request: Record<string, unknown>) => Answer | Promise<Answer>>>;

interface GrpcService {
  /** A file in `proto/`, the package in it, and the service. */
  readonly proto: string;
  readonly package: string;
  readonly name: string;
}

const UNKNOWN = 2;
const UNIMPLEMENTED = 12;

/** A gRPC server at a unix socket, with one service. Messages are as those of the client. */
export class GrpcServer implements AsyncDisposable {
  readonly #server: Http2Server;
  readonly #service: Protobuf.Service;
  readonly #methods: GrpcMethods;
  readonly #streams = new Set<ServerHttp2Stream>();

  private constructor(service: Protobuf.Service, methods: GrpcMethods) {
    this.#service = service;
    this.#methods = methods;
    this.#server = createServer();
    this.#server.on('stream', (stream, headers) => {
      this.#streams.add(stream);
      stream.on('close', () => this.#streams.delete(stream));
      stream.on('error', () => undefined);
      this.#serve(stream, String(headers[':path']).split('/').at(-1) ?? '').catch((error: unknown) =>
        fail(stream, UNKNOWN, messageOf(error)),
      );
    });
  }

  /** Takes the place of who listened there before. */
  static async listen(
    path: string,
    { proto, package: name, ...of }: GrpcService,
    methods: GrpcMethods,
  ): Promise<GrpcServer> {
    const server = new GrpcServer((await typesOf(proto)).lookupService(`${name}.${of.name}`), methods);
    rmSync(path, { force: true });
    server.#server.listen(path);
    await once(server.#server, 'listening');
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#server, 'close');
    this.#server.close();
    for (const stream of this.#streams) stream.session?.destroy();
    await closed;
  }

  async #serve(stream: ServerHttp2Stream, method: string): Promise<void> {
    const definition = this.#service.methods[method];
    const run = this.#methods[method];
    if (definition === undefined || run === undefined) {
      fail(stream, UNIMPLEMENTED, `unknown method ${method}`);
      return;
    }
    const [asked, answered] = [definition.requestType, definition.responseType].map((name) =>
      this.#service.lookupType(name),
    );
    const chunks: Buffer[] = [];
    for await (const chunk of stream) chunks.push(chunk as Buffer);
    const message = asked?.decode(Buffer.concat(chunks).subarray(PREFIX_BYTES));
    const answer = await run(
      asked?.toObject(message ?? asked.create(), { enums: String, longs: Number, defaults: true }) ?? {},
    );
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    const all = Symbol.asyncIterator in answer ? answer : [answer];
    for await (const each of all) {
      if (stream.destroyed || answered === undefined) return;
      stream.write(frame(answered.encode(answered.fromObject(each)).finish()));
    }
    stream.end();
  }
}

function fail(stream: ServerHttp2Stream, code: number, message: string): void {
  if (stream.destroyed) return;
  if (stream.headersSent) stream.close();
  else
    stream.respond(
      {
        ':status': 200,
        'content-type': 'application/grpc',
        'grpc-status': String(code),
        'grpc-message': encodeURIComponent(message),
      },
      { endStream: true },
    );
}
