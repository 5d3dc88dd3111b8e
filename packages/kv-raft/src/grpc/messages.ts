import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '@naru/component';
import type * as Protobuf from 'protobufjs';
import { EtcdError } from '@naru/etcd';

const FILES = [
  ...['mvccpb/kv.proto', 'authpb/auth.proto', 'etcdserverpb/rpc.proto'].map((each) => `etcd/api/${each}`),
  'grpc/health/v1/health.proto',
];

/** The protobuf codec for etcd's messages. Field names are those of the .proto files. */
export class Messages {
  readonly #types: Protobuf.NamespaceBase;
  /** `lookupType` parses the name on every call. */
  readonly #byName = new Map<string, Protobuf.Type>();

  private constructor(types: Protobuf.NamespaceBase) {
    this.#types = types;
  }

  /** Parses the .proto files. protobufjs is imported lazily, so that a member that serves no gRPC never loads it. */
  static async load(): Promise<Messages> {
    const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
    const dir = fileURLToPath(import.meta.resolve('#kv-raft/proto'));
    const root = new protobuf.Root();
    root.resolvePath = (_origin, target) => join(dir, target);
    await root.load(FILES, { keepCase: true });
    root.resolveAll();
    const types = root.lookup('etcdserverpb');
    if (!(types instanceof protobuf.Namespace)) throw new Error('rpc.proto lacks etcdserverpb');
    return new Messages(types);
  }

  /** Yields each method's path, such as `/etcdserverpb.KV/Range`, with its request and response type names. */
  *methods(): Generator<{ readonly path: string; readonly requestType: string; readonly responseType: string }> {
    for (const service of this.#types.nestedArray)
      if ('methods' in service)
        for (const { name, requestType, responseType } of (service as Protobuf.Service).methodsArray)
          yield { path: `/etcdserverpb.${service.name}/${name}`, requestType, responseType };
  }

  /**
   * Decodes a message into the form that @naru/etcd's decoders accept: only the fields that were sent, 64-bit integers as decimal
   * strings, bytes as Buffers, and enums as numbers.
   * @throws EtcdError with gRPC code Internal if the message is malformed
   */
  decode(type: string, bytes: Uint8Array): unknown {
    const message = this.#typeOf(type);
    try {
      return message.toObject(message.decode(bytes), { longs: String, bytes: Buffer });
    } catch (error) {
      const text = `grpc: error unmarshalling request: ${messageOf(error)}`;
      throw new EtcdError('invalidRequest', { message: text, grpcCode: 'Internal', cause: error });
    }
  }

  encode(type: string, value: object): Uint8Array {
    return this.#typeOf(type).encode(value).finish();
  }

  #typeOf(name: string): Protobuf.Type {
    let type = this.#byName.get(name);
    if (type === undefined) this.#byName.set(name, (type = this.#types.lookupType(name)));
    return type;
  }
}
