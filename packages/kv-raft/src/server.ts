import {
  DynamicTls,
  UsageError,
  type Component,
  type Environment,
  type Logger,
  type TlsMaterial,
} from '@naru/component';
import type { JwtOptions } from './auth-token-flag.ts';
import type { Member } from './driver/member.ts';
import { openMember, type OpenMemberOptions } from './driver/open-member.ts';
import { QUOTA_BACKEND_BYTES_DEFAULT, quotaWithinHeap } from './heap-quota.ts';
import { fetchHash } from './peer/cluster-client.ts';
import { HttpDiscovery } from './peer/http-discovery.ts';
import { HttpTransport } from './peer/http-transport.ts';
import { KEPT_BYTES_MAX } from './raft/entry-archive.ts';
import type { CorruptionCheckOptions } from './server/corruption-checker.ts';
import { SignedTokens } from './server/signed-tokens.ts';
import { hashForPeer } from './state-machine/key-space-hash.ts';
import type { CommandResult } from './state-machine/state-machine.ts';
import { Server, type ListenAddress, type ServerOptions } from './store-server.ts';

/** How long a stopping leader waits for another member to take over. */
const TRANSFER_TIMEOUT_MS = 2000;
/** Error codes that mean a directory is not writable. */
const unwritable: ReadonlySet<string> = new Set(['EROFS', 'EACCES', 'EPERM', 'ENOTDIR']);

export interface KvRaftOptions extends Omit<
  ServerOptions,
  | 'acceptsStreams'
  | 'startConsensus'
  | 'transferLeadership'
  | 'peerStats'
  | 'keepsValuesOnDisk'
  | 'signedTokens'
  | 'corruptionCheck'
  | 'clock'
  | 'logger'
> {
  readonly member: Pick<
    OpenMemberOptions<CommandResult>,
    | 'name'
    | 'dataDir'
    | 'disk'
    | 'initialCluster'
    | 'initialClusterState'
    | 'initialClusterToken'
    | 'advertiseClientUrls'
    | 'heartbeatIntervalMs'
    | 'snapshotCount'
    | 'strictReconfigCheck'
  >;
  /** Size of the latest log entries that stay in memory. Default: 4 MiB. */
  readonly logCacheBytes?: number;
  readonly listenPeerUrls: readonly string[];
  readonly advertisePeerUrls: readonly string[];
  /** For peer URLs with TLS. As in etcd, a `ca` makes client certificates required. */
  readonly peerTls?: TlsMaterial | DynamicTls;
  /** Default: simple tokens. */
  readonly jwt?: JwtOptions | undefined;
  /** Default: the members' key spaces are not compared. */
  readonly corruptionCheck?: Omit<CorruptionCheckOptions, 'peerHash'>;
}

export interface RunningKvRaft extends Component {
  /** The addresses of `listenClient`, with the ports that were bound. */
  readonly clientAddresses: readonly ListenAddress[];
}

/** Starts a member and resolves when it listens. It may not know a leader yet. */
export async function start(options: KvRaftOptions, environment: Environment): Promise<RunningKvRaft> {
  const { clock, random, logger, signal } = environment;
  const { jwt, corruptionCheck, electionTimeoutMs } = options;
  const { dataDir, disk } = options.member;
  const [tls, peerTls] = [DynamicTls.of(options.tls ?? {}), DynamicTls.of(options.peerTls ?? {})];
  const peerPort = {
    listenUrls: options.listenPeerUrls,
    tls: peerTls,
    clientCertAuth: peerTls.current.ca !== undefined,
  };
  await using stack = new AsyncDisposableStack();
  const stop = stack.adopt(new AbortController(), (controller) => controller.abort());
  for (const each of [tls, peerTls]) void each.follow(environment, stop.signal);
  const keepsValuesOnDisk = disk === undefined || disk.openReader !== undefined;
  let member: Member<CommandResult> | undefined;
  let transport: HttpTransport | undefined;
  const server = await Server.start({
    ...options,
    tls,
    quotaHeapBytes: heapQuota(options.quotaBackendBytes, logger),
    keepsValuesOnDisk,
    signedTokens: jwt && new SignedTokens({ ...jwt, nowSeconds: () => clock.now() / 1000 }),
    corruptionCheck: corruptionCheck && {
      ...corruptionCheck,
      peerHash: async ({ peerUrls }, revision) => await fetchHash(peerUrls, revision, peerTls),
    },
    peerStats: () => transport?.peerStats ?? new Map(),
    async startConsensus(stateMachine, { onSync }) {
      member = await openMember({
        ...options.member,
        electionTimeoutMs,
        stateMachine,
        logCacheBytes: keepsValuesOnDisk ? (options.logCacheBytes ?? KEPT_BYTES_MAX) : Infinity,
        discovery: new HttpDiscovery(peerPort),
        transport: (ids) =>
          (transport = new HttpTransport({
            ids,
            ...peerPort,
            advertiseUrls: options.advertisePeerUrls,
            hashKv: async (revision) => await hashForPeer(stateMachine.store, revision, () => clock.monotonic()),
            clock,
            random,
            logger,
          })),
        onSync,
        ports: { clock, random },
        logger,
        signal,
      }).catch((error: unknown) => {
        throw asDataDirError(error, dataDir);
      });
      return member;
    },
    async transferLeadership() {
      const timeout = Promise.withResolvers<void>();
      using _ = setTimeout(timeout.resolve, TRANSFER_TIMEOUT_MS);
      await Promise.race([member?.tryTransferLeadership(), timeout.promise]);
    },
    clock,
    logger,
  });
  stack.use(server);
  const running = stack.move();
  const { clientAddresses, failed, ended } = server;
  return { clientAddresses, failed, ended, [Symbol.asyncDispose]: async () => await running.disposeAsync() };
}

function heapQuota(quotaBackendBytes: number, logger: Logger): number {
  const bytes = quotaWithinHeap(quotaBackendBytes);
  if (bytes < quotaBackendBytes)
    // The default is lowered on every small machine, where a larger heap would not help.
    logger[quotaBackendBytes === QUOTA_BACKEND_BYTES_DEFAULT ? 'debug' : 'warn'](
      { quotaBackendBytes, bytes },
      "quota of keys and small values lowered to fit the heap limit; raise Node's --max-old-space-size for a larger one",
    );
  return bytes;
}

/** Turns the error of an unwritable data directory into a UsageError, and returns any other error unchanged. */
function asDataDirError(error: unknown, dataDir: string): unknown {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === undefined || !unwritable.has(code)) return error;
  return new UsageError(`--data-dir: ${dataDir} cannot be written: ${message}`, { cause: error });
}
