import type { Environment } from '@naru/component';
import { flags } from './flags.ts';
import { QUOTA_BACKEND_BYTES_DEFAULT, quotaWithinHeap } from './heap-quota.ts';
import { SingleMemberConsensus } from './single-member-consensus.ts';
import { Server, type ServerOptions } from './store-server.ts';

/** Starts a store of one member with the default limits. It has no files and no port; clients connect through `accept`. */
export async function startInMemory(
  { clock, logger }: Environment,
  onChanged?: ServerOptions['onChanged'],
): Promise<Server> {
  return await Server.start({
    listenClient: [],
    listenMetrics: [],
    acceptsStreams: true,
    electionTimeoutMs: flags['election-timeout'].default,
    quotaBackendBytes: quotaWithinHeap(QUOTA_BACKEND_BYTES_DEFAULT),
    requestBytesMax: flags['max-request-bytes'].default,
    txnOpsMax: flags['max-txn-ops'].default,
    startConsensus: async (machine) => await Promise.resolve(new SingleMemberConsensus(machine)),
    onChanged,
    clock,
    logger,
  });
}
