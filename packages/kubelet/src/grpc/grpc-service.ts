import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type * as Protobuf from 'protobufjs';

export interface GrpcService {
  /** The name of a file in `proto/`; `package` and `name` identify the service in it. */
  readonly proto: string;
  readonly package: string;
  readonly name: string;
}

/** Messages are plain objects with lowerCamelCase fields. 64-bit integers are numbers, enums are names, and bytes are Buffers. */
interface Codec {
  readonly serialize: (message: object) => Buffer;
  readonly deserialize: (bytes: Buffer) => Record<string, unknown>;
}

interface GrpcMethod {
  readonly path: string;
  readonly request: Codec;
  readonly response: Codec;
}

/** Returns a lookup of the service's methods by name. */
export async function methodsOf(service: GrpcService): Promise<(name: string) => GrpcMethod | undefined> {
  const root = roots.get(service.proto) ?? load(service.proto);
  roots.set(service.proto, root);
  const fullName = `${service.package}.${service.name}`;
  const { methods } = (await root).lookupService(fullName);
  return (name) => {
    const { resolvedRequestType: request, resolvedResponseType: response } = methods[name] ?? {};
    if (!request || !response) return undefined;
    return { path: `/${fullName}/${name}`, request: codecOf(request), response: codecOf(response) };
  };
}

const roots = new Map<string, Promise<Protobuf.Root>>();

async function load(proto: string): Promise<Protobuf.Root> {
  const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
  const root = new protobuf.Root();
  await root.load(fileURLToPath(import.meta.resolve(`#kubelet/proto/${proto}`)), { keepCase: false });
  root.resolveAll();
  return root;
}

function codecOf(type: Protobuf.Type): Codec {
  return {
    serialize: (message) => Buffer.from(type.encode(type.fromObject(message)).finish()),
    deserialize: (bytes) => type.toObject(type.decode(bytes), { longs: Number, enums: String, defaults: true }),
  };
}
