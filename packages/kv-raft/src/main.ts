import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { getHeapStatistics } from 'node:v8';
import { DynamicTls, runMain, systemClock, UsageError, type Logger } from '@naru/component';
import { parseAuthToken } from './auth-token-flag.ts';
import { offlineCommands, type OfflineCommand } from './offline-commands.ts';
import { openMember } from './driver/open-member.ts';
import type { Member } from './driver/member.ts';
import {
  checkFlags,
  checkInitialCluster,
  flags,
  parseAutoCompaction,
  parseInitialCluster,
  parseUrls,
  QUOTA_BACKEND_BYTES_DEFAULT,
  unsupportedFlags,
  type Flags,
} from './flags.ts';
import { fetchHash } from './peer/cluster-client.ts';
import { HttpDiscovery } from './peer/http-discovery.ts';
import { HttpTransport } from './peer/http-transport.ts';
import { Server } from './server.ts';
import { SignedTokens } from './server/signed-tokens.ts';
import { hashForPeer } from './state-machine/key-space-hash.ts';
import type { CommandResult } from './state-machine/state-machine.ts';

/** How long a leader that is asked to stop waits for another member to take over. */
const TRANSFER_TIMEOUT_MS = 2000;

/** What of V8's heap the store may take: the rest is for the log, for requests, and for garbage. */
const HEAP_SHARE = 0.6;

/** The quota, at most what the heap can hold: a store that is full still takes deletes, a heap that is full ends the process. */
function quotaBytes(flag: number, logger: Logger): number {
  const wanted = flag || QUOTA_BACKEND_BYTES_DEFAULT;
  const bytes = Math.min(wanted, Math.floor(getHeapStatistics().heap_size_limit * HEAP_SHARE));
  if (bytes < wanted)
    logger.warn(
      { quotaBackendBytes: wanted, bytes },
      "quota lowered to fit the heap limit; raise Node's --max-old-space-size for a larger one",
    );
  return bytes;
}

async function readTls(values: Flags): Promise<{ readonly client: DynamicTls; readonly peer: DynamicTls }> {
  const client = await DynamicTls.ofFiles({
    ca: values['trusted-ca-file'],
    cert: values['cert-file'],
    key: values['key-file'],
  });
  const peer = await DynamicTls.ofFiles({
    ca: values['peer-trusted-ca-file'],
    cert: values['peer-cert-file'],
    key: values['peer-key-file'],
  });
  return { client, peer };
}

async function signedTokens(flag: string): Promise<SignedTokens | undefined> {
  const options = parseAuthToken(flag);
  if (options.type === 'simple') return undefined;
  const read = async (file: string | undefined): Promise<Buffer | undefined> =>
    file === undefined ? undefined : await readFile(file);
  try {
    return new SignedTokens({
      ...options,
      publicKey: await read(options.publicKeyFile),
      privateKey: await read(options.privateKeyFile),
      nowSeconds: () => Date.now() / 1000,
    });
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new UsageError(`--auth-token ${flag}: ${why}`);
  }
}

async function runOffline(name: string, command: OfflineCommand, argv: readonly string[]): Promise<void> {
  try {
    await command(argv, (line) => process.stdout.write(`${line}\n`));
  } catch (error) {
    process.stderr.write(`kv-raft ${name}: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(error instanceof UsageError ? 2 : 1);
  }
  process.exit(0);
}

/** What the system says of a folder that cannot be written, whoever asks. */
const unwritable: ReadonlySet<string> = new Set(['EROFS', 'EACCES', 'EPERM', 'ENOTDIR']);

/** @throws UsageError when it is the data dir that has to be corrected */
async function withDataDir<T>(dataDir: string, opened: Promise<T>): Promise<T> {
  try {
    return await opened;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined || !unwritable.has(code)) throw error;
    throw new UsageError(`--data-dir: ${dataDir} cannot be written: ${message}`, { cause: error });
  }
}

async function serve(): Promise<void> {
  await runMain({
    name: 'kv-raft',
    description: 'A Raft-replicated key-value store that speaks the etcd v3 API.',
    flags,
    unsupported: unsupportedFlags,
    async start(values, { logger, signal }) {
      checkFlags(values);
      const electionTimeoutMs = values['election-timeout'];
      const initialCluster = parseInitialCluster(values);
      const autoCompaction = parseAutoCompaction(values);
      const dataDir = values['data-dir'] ?? `${values.name}.etcd`;
      const segments = await readdir(join(dataDir, 'member', 'wal')).catch(() => []);
      if (segments.length === 0) checkInitialCluster(values, initialCluster);
      const tls = await readTls(values);
      for (const each of [tls.client, tls.peer]) void each.follow({ clock: systemClock, logger }, signal);
      const peerPort = {
        listenUrls: values['listen-peer-urls'],
        tls: tls.peer,
        // As in etcd, a trusted CA alone requires certificates. `--peer-client-cert-auth` is refused without one.
        clientCertAuth: values['peer-trusted-ca-file'] !== undefined,
      };
      let member: Member<CommandResult> | undefined;
      return await Server.start({
        listenClient: parseUrls('listen-client-urls', values['listen-client-urls']),
        listenMetrics: parseUrls('listen-metrics-urls', values['listen-metrics-urls']),
        tls: tls.client,
        clientCertAuth: values['client-cert-auth'],
        electionTimeoutMs,
        quotaBackendBytes: quotaBytes(values['quota-backend-bytes'], logger),
        requestBytesMax: values['max-request-bytes'],
        txnOpsMax: values['max-txn-ops'],
        autoCompaction,
        scratchPath: join(dataDir, 'member', 'scratch'),
        authTokenTtlMs: values['auth-token-ttl'] * 1000,
        bcryptCost: values['bcrypt-cost'],
        signedTokens: await signedTokens(values['auth-token']),
        corruptionCheck: {
          initial: values['experimental-initial-corrupt-check'],
          compactHashCheckMs: values['experimental-compact-hash-check-enabled']
            ? values['experimental-compact-hash-check-time']
            : undefined,
          intervalMs: values['experimental-corrupt-check-time'],
          peerHash: async ({ peerUrls }, revision) => await fetchHash(peerUrls, revision, tls.peer),
        },
        startConsensus: async (stateMachine, { onSync }) => {
          member = await withDataDir(
            dataDir,
            openMember({
              onSync,
              name: values.name,
              dataDir,
              initialCluster,
              initialClusterState: values['initial-cluster-state'] === 'existing' ? 'existing' : 'new',
              discovery: new HttpDiscovery(peerPort),
              signal,
              strictReconfigCheck: values['strict-reconfig-check'],
              initialClusterToken: values['initial-cluster-token'],
              advertiseClientUrls: values['advertise-client-urls'],
              heartbeatIntervalMs: values['heartbeat-interval'],
              electionTimeoutMs,
              snapshotCount: values['snapshot-count'],
              stateMachine,
              transport: (ids) =>
                new HttpTransport({
                  ids,
                  ...peerPort,
                  advertiseUrls: values['initial-advertise-peer-urls'],
                  hashKv: async (revision) => await hashForPeer(stateMachine.store, revision),
                  logger,
                }),
              logger,
            }),
          );
          return member;
        },
        transferLeadership: async () => {
          await Promise.race([member?.handOver(), delay(TRANSFER_TIMEOUT_MS, undefined, { ref: false })]);
        },
        logger,
      });
    },
  });
}

const [subcommand = '', ...rest] = process.argv.slice(2);
const offline = offlineCommands.get(subcommand);
void (offline === undefined ? serve() : runOffline(subcommand, offline, rest));
