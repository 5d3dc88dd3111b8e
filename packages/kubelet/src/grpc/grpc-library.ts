import { createRequire } from 'node:module';
import type * as Grpc from '@grpc/grpc-js';

/** Options of every channel and server. The limit on a message is upstream's maxMsgSize. */
export const commonOptions = {
  'grpc.max_receive_message_length': 16 * 1024 * 1024,
  // Channelz would read .proto files that the bundle does not contain.
  'grpc.enable_channelz': 0,
} as const;

let loaded: typeof Grpc | undefined;

/** Loads grpc-js at first use. It has its own bundle, so a kubelet that needs no gRPC never reads it. */
export function grpcLibrary(): typeof Grpc {
  if (loaded !== undefined) return loaded;
  loaded = createRequire(import.meta.url)('#grpc-js') as typeof Grpc;
  // grpc-js would write plain text between the JSON log lines.
  loaded.setLogVerbosity(loaded.logVerbosity.NONE);
  return loaded;
}
