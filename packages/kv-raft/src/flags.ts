import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  invalidArgument,
  parseDuration,
  parseFeatureGates,
  readTlsFlags,
  UsageError,
  type DynamicTls,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { parseAuthToken, readJwtOptions } from './auth-token-flag.ts';
import { nodeDisk } from './disk/node-disk.ts';
import { unsyncedDisk } from './disk/unsynced-disk.ts';
import type { InitialMember } from './driver/membership.ts';
import { QUOTA_BACKEND_BYTES_DEFAULT } from './heap-quota.ts';
import { KEPT_BYTES_MAX } from './raft/entry-archive.ts';
import type { KvRaftOptions } from './server.ts';
import type { AutoCompaction } from './server/auto-compactor.ts';
import { BCRYPT_COST_DEFAULT, BCRYPT_COST_MAX, BCRYPT_COST_MIN } from './server/passwords.ts';
import type { ListenAddress } from './store-server.ts';

const MEBIBYTE = 1024 * 1024;

/** The supported flags, with etcd's names and defaults. */
export const flags = {
  name: { type: 'string', default: 'default', description: 'Human-readable name of this member.' },
  'data-dir': { type: 'string', description: 'Path to the data directory. Default: NAME.etcd.' },
  'listen-client-urls': {
    type: 'list',
    default: ['http://localhost:2379'],
    description: 'URLs to listen on for client traffic.',
  },
  'advertise-client-urls': {
    type: 'list',
    default: ['http://localhost:2379'],
    description: "This member's client URLs, advertised to the other members and to clients.",
  },
  'listen-peer-urls': {
    type: 'list',
    default: ['http://localhost:2380'],
    description: 'URLs to listen on for peer traffic.',
  },
  'initial-advertise-peer-urls': {
    type: 'list',
    default: ['http://localhost:2380'],
    description: "This member's peer URLs, advertised to the other members.",
  },
  'initial-cluster': {
    type: 'list',
    description: 'Initial members, as comma-separated NAME=PEER-URL pairs. Default: only this member.',
  },
  'initial-cluster-state': {
    type: 'string',
    default: 'new',
    values: ['new', 'existing'],
    description:
      "How a member with an empty data directory starts. 'new': bootstrap once a majority confirms that the cluster is new. 'existing': join, never bootstrap.",
  },
  'strict-reconfig-check': {
    type: 'boolean',
    default: true,
    description: 'Reject membership changes that would cause quorum loss.',
  },
  'initial-cluster-token': {
    type: 'string',
    default: 'etcd-cluster',
    description: 'Token that gives clusters with the same peer URLs distinct cluster and member IDs.',
  },
  'heartbeat-interval': {
    type: 'duration',
    default: 100,
    description: 'Interval between leader heartbeats, in milliseconds.',
  },
  'election-timeout': {
    type: 'duration',
    default: 1000,
    description: 'Time without a heartbeat before a follower starts a leader election, in milliseconds.',
  },
  'snapshot-count': {
    type: 'integer',
    default: 100_000,
    min: 1,
    description:
      'Number of committed transactions that trigger a snapshot to disk. A store above 256 MiB waits for proportionally more.',
  },
  'unsafe-no-fsync': {
    type: 'boolean',
    default: false,
    description: 'Do not sync the log and snapshots to disk. A crash of the host can then lose or corrupt data.',
  },
  'quota-backend-bytes': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'Raise the NOSPACE alarm when the store is larger than this many bytes (0: 2 GiB).',
  },
  'log-cache-bytes': {
    type: 'integer',
    default: KEPT_BYTES_MAX,
    min: 0,
    description:
      'Size of the latest Raft log entries that stay in memory. `naru up` lowers it under a small memory limit.',
  },
  'auto-compaction-mode': {
    type: 'string',
    default: 'periodic',
    values: ['periodic', 'revision'],
    description: "Unit of --auto-compaction-retention: 'periodic' for time, 'revision' for revisions.",
  },
  'auto-compaction-retention': {
    type: 'string',
    default: '0',
    description:
      'History to retain: a duration or number of hours (periodic), or a number of revisions. 0 disables auto compaction.',
  },
  'experimental-initial-corrupt-check': {
    type: 'boolean',
    default: true,
    description: 'Check for data corruption at startup by comparing key-space hashes with peers.',
  },
  'experimental-compact-hash-check-enabled': {
    type: 'boolean',
    default: true,
    description: "Compare the members' key-space hashes after compactions.",
  },
  'experimental-compact-hash-check-time': {
    type: 'duration',
    default: 60_000,
    description: 'Interval at which the leader checks for a new compaction and, if there is one, compares hashes.',
  },
  'experimental-corrupt-check-time': {
    type: 'duration',
    default: 60_000,
    description:
      "Interval between the leader's corruption checks; extended if hashing would take over 1% of the time. 0 disables them.",
  },
  'feature-gates': {
    type: 'list',
    description:
      'Feature gates, as NAME=true|false. InitialCorruptCheck and CompactHashCheck override their --experimental flags. Others are logged as a warning.',
  },
  'watch-progress-notify-interval': {
    type: 'duration',
    min: 100,
    description: 'Interval between progress notifications to idle watches that ask for them. Default: 5s.',
  },
  'experimental-watch-progress-notify-interval': {
    type: 'duration',
    min: 100,
    description: "etcd 3.5's name for --watch-progress-notify-interval.",
  },
  'max-txn-ops': {
    type: 'integer',
    default: 128,
    min: 1,
    description: 'Maximum number of operations in a transaction.',
  },
  'max-request-bytes': {
    type: 'integer',
    default: 1.5 * MEBIBYTE,
    min: 1,
    description: 'Maximum size of a request in bytes.',
  },
  'listen-metrics-urls': {
    type: 'list',
    default: [],
    description: 'Additional URLs that serve /metrics, /health, /livez and /readyz.',
  },
  metrics: {
    type: 'string',
    default: 'basic',
    values: ['basic', 'extensive'],
    description: "With 'extensive', /metrics also has the latency of each gRPC method.",
  },
  'cert-file': { type: 'string', description: 'TLS certificate file for the client URLs.' },
  'key-file': { type: 'string', description: 'Private key file for --cert-file.' },
  'client-cert-auth': {
    type: 'boolean',
    default: false,
    description: "Use the client certificate's common name as the user name. Requires --trusted-ca-file.",
  },
  'trusted-ca-file': {
    type: 'string',
    description: 'CA file for verifying clients. If set, client certificates are required.',
  },
  'peer-cert-file': {
    type: 'string',
    description: 'TLS certificate file for peer traffic, as both server and client.',
  },
  'peer-key-file': { type: 'string', description: 'Private key file for --peer-cert-file.' },
  'peer-client-cert-auth': {
    type: 'boolean',
    default: false,
    description: 'Require client certificates from peers. Requires, and is implied by, --peer-trusted-ca-file.',
  },
  'peer-trusted-ca-file': {
    type: 'string',
    description: 'CA file for verifying the client and server certificates of peers. If set, both are required.',
  },
  'auth-token': {
    type: 'string',
    default: 'simple',
    description: "Auth token type: 'simple', or 'jwt,sign-method=M,pub-key=FILE,priv-key=FILE,ttl=DURATION'.",
  },
  'auth-token-ttl': {
    type: 'integer',
    default: 300,
    min: 1,
    description: 'Idle time after which a simple token expires, in seconds.',
  },
  'bcrypt-cost': {
    type: 'integer',
    default: BCRYPT_COST_DEFAULT,
    min: BCRYPT_COST_MIN,
    description: `Password hashing cost, from ${BCRYPT_COST_MIN} to ${BCRYPT_COST_MAX}. kv-raft uses scrypt, with a cost comparable to that of bcrypt.`,
  },
  'pre-vote': {
    type: 'boolean',
    default: true,
    description: 'Accepted for etcd compatibility. Pre-vote is always enabled.',
  },
  logger: {
    type: 'string',
    default: 'pino',
    values: ['pino', 'zap'],
    description: 'Accepted for etcd compatibility. Logs are always JSON lines.',
  },
} as const satisfies FlagTable;

export const honoredGates: readonly string[] = ['InitialCorruptCheck', 'CompactHashCheck'];

/** etcd flags that kv-raft does not support. They are rejected rather than ignored. */
export const unsupportedFlags: readonly string[] = [
  'auto-tls',
  'backend-batch-interval',
  'backend-batch-limit',
  'cipher-suites',
  'client-cert-allowed-hostname',
  'client-crl-file',
  'config-file',
  'cors',
  'debug',
  'discovery',
  'discovery-fallback',
  'discovery-proxy',
  'discovery-srv',
  'discovery-srv-name',
  'enable-grpc-gateway',
  'enable-pprof',
  'enable-v2',
  'experimental-backend-bbolt-freelist-type',
  'experimental-compaction-batch-limit',
  'experimental-enable-lease-checkpoint',
  'experimental-enable-v2v3',
  'experimental-peer-skip-client-san-verification',
  'experimental-warning-apply-duration',
  'force-new-cluster',
  'grpc-keepalive-interval',
  'grpc-keepalive-min-time',
  'grpc-keepalive-timeout',
  'host-whitelist',
  'initial-election-tick-advance',
  'log-outputs',
  'log-package-levels',
  'max-concurrent-streams',
  'max-snapshots',
  'max-wals',
  'peer-auto-tls',
  'peer-cert-allowed-cn',
  'peer-cert-allowed-hostname',
  'peer-crl-file',
  'proxy',
  'proxy-dial-timeout',
  'proxy-failure-wait',
  'proxy-read-timeout',
  'proxy-refresh-interval',
  'proxy-write-timeout',
  'socket-reuse-address',
  'socket-reuse-port',
  'tls-max-version',
  'tls-min-version',
  'wal-dir',
];

type Flags = FlagValues<typeof flags>;

/** The flags that define the initial cluster membership. */
type InitialFlags = Pick<Flags, 'name' | 'initial-cluster' | 'initial-advertise-peer-urls'>;

/** @throws UsageError that names the flag */
function parseUrls(flag: keyof Flags, urls: readonly string[]): ListenAddress[] {
  return urls.map((text) => {
    const url = URL.canParse(text) ? new URL(text) : undefined;
    if (url === undefined || (url.protocol !== 'http:' && url.protocol !== 'https:'))
      throw invalidArgument(flag, text, 'must be an http or https URL');
    const tls = url.protocol === 'https:';
    return {
      host: url.hostname.replace(/^\[|\]$/gu, ''),
      port: url.port === '' ? (tls ? 443 : 80) : Number(url.port),
      tls,
    };
  });
}

/** Parses --initial-cluster into members. A name is repeated for each of its peer URLs. */
export function parseInitialCluster(values: InitialFlags): InitialMember[] {
  const given =
    values['initial-cluster'] ?? values['initial-advertise-peer-urls'].map((url) => `${values.name}=${url}`);
  const members = new Map<string, string[]>();
  for (const each of given) {
    const [, name, url] = /^([^=]+)=(.+)$/u.exec(each) ?? [];
    if (name === undefined || url === undefined || !URL.canParse(url))
      throw invalidArgument('initial-cluster', each, 'must be NAME=URL');
    members.set(name, [...(members.get(name) ?? []), url]);
  }
  return Array.from(members, ([name, peerUrls]) => ({ name, peerUrls }));
}

/**
 * Checks this member's entry in --initial-cluster, which matters only until the data dir has a log.
 * @throws UsageError that names the flag
 */
export function checkInitialCluster(values: InitialFlags, members: readonly InitialMember[]): void {
  const own = members.find(({ name }) => name === values.name);
  if (own === undefined)
    throw new UsageError(`--initial-cluster must include this member (--name ${JSON.stringify(values.name)})`);
  if (own.peerUrls.toSorted().join() !== values['initial-advertise-peer-urls'].toSorted().join())
    throw new UsageError("--initial-advertise-peer-urls must match this member's URLs in --initial-cluster");
}

/** Parses the auto compaction flags; undefined if it is disabled. @throws UsageError that names the flag */
export function parseAutoCompaction(values: Flags): AutoCompaction | undefined {
  const text = values['auto-compaction-retention'];
  const bad = new UsageError(`invalid argument ${JSON.stringify(text)} for "--auto-compaction-retention" flag`);
  const isNumber = /^\d+$/u.test(text);
  if (values['auto-compaction-mode'] === 'revision') {
    if (!isNumber) throw bad;
    return text === '0' ? undefined : { mode: 'revision', retention: Number(text) };
  }
  const retentionMs = isNumber ? Number(text) * 3_600_000 : parseDuration(text);
  if (retentionMs === undefined || retentionMs < 0) throw bad;
  return retentionMs === 0 ? undefined : { mode: 'periodic', retentionMs };
}

/**
 * Validates constraints that the flag table cannot express, such as those between flags. @throws UsageError that names the flag
 */
export function checkFlags(values: Flags): void {
  if (values['election-timeout'] < 5 * values['heartbeat-interval'])
    throw new UsageError('--election-timeout must be at least 5 times --heartbeat-interval');
  for (const [urls, certFlag, keyFlag, caFlag, authFlag] of [
    ['listen-client-urls', 'cert-file', 'key-file', 'trusted-ca-file', 'client-cert-auth'],
    ['listen-peer-urls', 'peer-cert-file', 'peer-key-file', 'peer-trusted-ca-file', 'peer-client-cert-auth'],
  ] as const) {
    const tls = parseUrls(urls, values[urls]).some((each) => each.tls);
    if (tls && (values[certFlag] === undefined || values[keyFlag] === undefined))
      throw new UsageError(`an https URL in --${urls} requires --${certFlag} and --${keyFlag}`);
    if (values[authFlag] && values[caFlag] === undefined) throw new UsageError(`--${authFlag} requires --${caFlag}`);
  }
  if (!values['pre-vote']) throw new UsageError('--pre-vote=false is not supported');
  parseAuthToken(values['auth-token']);
  if (values['bcrypt-cost'] > BCRYPT_COST_MAX) throw new UsageError(`--bcrypt-cost must be at most ${BCRYPT_COST_MAX}`);
  parseUrls('listen-metrics-urls', values['listen-metrics-urls']);
  parseUrls('advertise-client-urls', values['advertise-client-urls']);
  parseUrls('initial-advertise-peer-urls', values['initial-advertise-peer-urls']);
}

/** Validates the flags and reads the files that they name. @throws UsageError that names the flag */
export async function toOptions(values: Flags): Promise<KvRaftOptions> {
  checkFlags(values);
  const initialCluster = parseInitialCluster(values);
  const autoCompaction = parseAutoCompaction(values);
  const gates = parseFeatureGates(values['feature-gates'] ?? []);
  const dataDir = values['data-dir'] ?? `${values.name}.etcd`;
  const segments = await readdir(join(dataDir, 'member', 'wal')).catch(() => []);
  if (segments.length === 0) checkInitialCluster(values, initialCluster);
  const readTls = async (prefix: '' | 'peer-'): Promise<DynamicTls> =>
    await readTlsFlags(values, {
      ca: `${prefix}trusted-ca-file`,
      cert: `${prefix}cert-file`,
      key: `${prefix}key-file`,
    });
  return {
    member: {
      name: values.name,
      dataDir,
      initialCluster,
      initialClusterState: values['initial-cluster-state'] === 'existing' ? 'existing' : 'new',
      initialClusterToken: values['initial-cluster-token'],
      advertiseClientUrls: values['advertise-client-urls'],
      heartbeatIntervalMs: values['heartbeat-interval'],
      snapshotCount: values['snapshot-count'],
      strictReconfigCheck: values['strict-reconfig-check'],
      ...(values['unsafe-no-fsync'] && { disk: unsyncedDisk(nodeDisk) }),
    },
    electionTimeoutMs: values['election-timeout'],
    listenClient: parseUrls('listen-client-urls', values['listen-client-urls']),
    listenMetrics: parseUrls('listen-metrics-urls', values['listen-metrics-urls']),
    extensiveMetrics: values.metrics === 'extensive',
    listenPeerUrls: values['listen-peer-urls'],
    advertisePeerUrls: values['initial-advertise-peer-urls'],
    tls: await readTls(''),
    peerTls: await readTls('peer-'),
    clientCertAuth: values['client-cert-auth'],
    quotaBackendBytes: values['quota-backend-bytes'] || QUOTA_BACKEND_BYTES_DEFAULT,
    logCacheBytes: values['log-cache-bytes'],
    requestBytesMax: values['max-request-bytes'],
    txnOpsMax: values['max-txn-ops'],
    watchProgressMs: values['watch-progress-notify-interval'] ?? values['experimental-watch-progress-notify-interval'],
    autoCompaction,
    authTokenTtlMs: values['auth-token-ttl'] * 1000,
    bcryptCost: values['bcrypt-cost'],
    jwt: await readJwtOptions(values['auth-token']),
    corruptionCheck: {
      initial: gates.get('InitialCorruptCheck') ?? values['experimental-initial-corrupt-check'],
      compactHashCheckMs:
        (gates.get('CompactHashCheck') ?? values['experimental-compact-hash-check-enabled'])
          ? values['experimental-compact-hash-check-time']
          : undefined,
      intervalMs: values['experimental-corrupt-check-time'],
    },
  };
}
