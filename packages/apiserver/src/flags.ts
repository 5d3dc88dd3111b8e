/** The flags of kube-apiserver, by upstream's names, and their conversion to the server's options. */
import { access, constants } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import {
  blameFlagAsync,
  changedFlags,
  DynamicTls,
  invalidArgument,
  parseBindAddress,
  parseFeatureGates,
  pemBlocks,
  readAsciiText,
  readKeyPairFlags,
  readTlsFlags,
  tlsPolicyFlags,
  tlsPolicyOf,
  UsageError,
  warnOfIgnoredGates,
  type FlagTable,
  type FlagValues,
  type Logger,
  type TlsFiles,
} from '@naru/component';
import { loadConfigurationFile } from '@naru/component/configuration';
import { ADMISSION_CONFIG, readAdmissionConfig } from './admission/admission-config.ts';
import { ensureLogFile } from './audit/audit-log.ts';
import { parseAuditPolicy } from './audit/audit-policy.ts';
import {
  AUTHENTICATION_CONFIG,
  parseAuthenticationConfig,
  type AuthenticationConfig,
} from './authentication/authentication-config.ts';
import { readTokenConfig, tokenFlags } from './authentication/token-flags.ts';
import {
  AUTHORIZATION_CONFIG,
  parseAuthorizationConfig,
  type AuthorizationConfig,
} from './authorization/authorization-config.ts';
import { authorizationWebhookFlags, readAuthorizationWebhook } from './authorization/webhook-flags.ts';
import { defaultEnabledGates, type ApiserverConfig } from './config.ts';
import { ignoredRuntimeConfig } from './runtime-config.ts';
import { parseEncryptionConfig } from './storage/encryption/encryption-config.ts';
import { normalizePrefix } from './storage/keys.ts';
import { ADDON_LIST, familyOf, isAddon, parseCidr, splitDualStack } from '@naru/api';

const noEffect = 'Accepted for compatibility; has no effect.';

export const apiserverFlags = {
  'check-config': {
    type: 'boolean',
    default: false,
    description: 'Read and validate the files that the flags name, and then exit.',
  },
  'list-readable-keys': {
    type: 'boolean',
    default: false,
    description: 'Print the keys of the stored objects that these flags can decrypt, one per line, and then exit.',
  },
  'etcd-servers': {
    type: 'list',
    required: true,
    description:
      'Client URLs of the store, comma-separated. The first that responds is used; the others are for failover.',
  },
  'etcd-servers-file': {
    type: 'string',
    description:
      'File with client URLs of the store, one per line, which is reloaded when it changes. While it exists, it replaces --etcd-servers, and its first URL is preferred.',
  },
  'etcd-cluster-id': {
    type: 'string',
    description:
      'Cluster ID of the only store to use, in hexadecimal. By default, the server keeps to the first store that responds, until a restore replaces it.',
  },
  'etcd-cafile': { type: 'string', description: "CA bundle that verifies the store's serving certificate." },
  'etcd-certfile': { type: 'string', description: 'Client certificate for the store.' },
  'etcd-keyfile': { type: 'string', description: 'Private key for --etcd-certfile.' },
  'etcd-prefix': { type: 'string', default: '/registry', description: 'Prefix of all keys in the store.' },
  'etcd-compaction-interval': {
    type: 'duration',
    default: 300_000,
    description:
      "Interval between compactions of the store's history; 0 disables compaction. A full store is compacted immediately.",
  },
  'object-quota-bytes': {
    type: 'integer',
    default: 0,
    min: 0,
    description:
      'The memory budget: refuse new and growing objects when all objects together count this many bytes, and limit their history in proportion; 0 disables both. `naru up` derives it from the memory limit.',
  },
  'large-object-dir': {
    type: 'string',
    description:
      'Directory in which the watch cache keeps Secrets and ConfigMaps of 16 KiB or more, in an encrypted temporary file. If empty, they stay in memory.',
  },
  'large-object-quota-bytes': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'How many bytes of the objects in --large-object-dir do not count against the memory budget.',
  },
  'encryption-provider-config': {
    type: 'string',
    description: 'EncryptionConfiguration file for encryption at rest. Providers: aescbc, aesgcm, secretbox, identity.',
  },
  'audit-policy-file': { type: 'string', description: 'Audit policy file (audit.k8s.io/v1).' },
  'audit-log-path': {
    type: 'string',
    default: '',
    description: "Audit log file; '-' means stdout, and empty disables the log. Requires --audit-policy-file.",
  },
  'audit-log-format': { type: 'string', default: 'json', values: ['json'], description: 'Format of the audit log.' },
  'audit-log-maxage': {
    type: 'integer',
    default: 366,
    min: 0,
    description: 'Days to keep rotated audit logs; 0 means no limit.',
  },
  'audit-log-maxbackup': {
    type: 'integer',
    default: 100,
    min: 0,
    description: 'Number of rotated audit logs to keep; 0 keeps all.',
  },
  'audit-log-maxsize': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'Size in megabytes at which the audit log is rotated; 0 means 100.',
  },
  'event-ttl': { type: 'duration', default: 3_600_000, description: 'How long events are kept.' },
  'bind-address': { type: 'list', default: ['0.0.0.0'], description: 'IP addresses to listen on, comma-separated.' },
  'secure-port': {
    type: 'integer',
    default: 6443,
    min: 0,
    max: 65535,
    description: 'Port to listen on; 0 picks a free port.',
  },
  'metrics-bind-address': {
    type: 'string',
    default: '',
    description:
      'HOST:PORT on which to serve /metrics, /memory-budget, /livez and /readyz without TLS or authentication. It tells apart API servers that share --secure-port.',
  },
  'advertise-address': {
    type: 'string',
    default: '',
    description:
      'IP address to publish in the endpoints of the kubernetes Service (default: the first bind address, or an address of the host if that is a wildcard).',
  },
  'tls-cert-file': {
    type: 'string',
    description: 'Serving certificate. Without it or --cert-dir, the server serves plain HTTP.',
  },
  'tls-private-key-file': { type: 'string', description: 'Private key for --tls-cert-file.' },
  ...tlsPolicyFlags,
  'cert-dir': {
    type: 'string',
    description:
      'Directory with the serving certificate and key, apiserver.crt and apiserver.key, unless --tls-cert-file is set. A self-signed pair is created if neither exists.',
  },
  'client-ca-file': { type: 'string', description: 'CA bundle that verifies client certificates.' },
  'token-auth-file': {
    type: 'string',
    description: 'CSV file of static bearer tokens: token,user,uid,"group1,group2".',
  },
  'authorization-mode': {
    type: 'list',
    default: ['AlwaysAllow'],
    description: 'Ordered list of authorizers: Node, RBAC, Webhook, AlwaysAllow, AlwaysDeny.',
  },
  'authorization-config': {
    type: 'string',
    default: '',
    description:
      'AuthorizationConfiguration file, reloaded when it changes. Replaces --authorization-mode and --authorization-webhook-*.',
  },
  ...authorizationWebhookFlags,
  ...tokenFlags,
  'enable-admission-plugins': {
    type: 'list',
    default: [],
    description: 'Admission plugins to enable in addition to the defaults.',
  },
  'disable-admission-plugins': { type: 'list', default: [], description: 'Admission plugins to disable.' },
  'admission-control-config-file': {
    type: 'string',
    default: '',
    description: 'AdmissionConfiguration file for PodSecurity, EventRateLimit, and static webhooks and policies.',
  },
  'image-advice': {
    type: 'string',
    description: 'How to get nodes that run images. The plugin ProcessRuntimeWarnings adds this text to its warnings.',
  },
  'service-cluster-ip-range': {
    type: 'string',
    default: '10.0.0.0/24',
    description:
      'CIDR from which Service ClusterIPs are allocated; for dual-stack, one per IP family, the primary one first.',
  },
  'allowed-loopback-cidrs': {
    type: 'list',
    default: [],
    description:
      'Loopback ranges that endpoints and external IPs may use, besides the addresses and pod CIDRs of nodes (default: the /14 around --service-cluster-ip-range, if that is a loopback range).',
  },
  'service-node-port-range': {
    type: 'string',
    default: '30000-32767',
    description: 'Port range for NodePort Services.',
  },
  'service-node-port-preferred-range': {
    type: 'string',
    description:
      'FIRST-LAST within --service-node-port-range. Node ports are allocated from it first, highest port first, and then from the rest of the range.',
  },
  'service-account-issuer': { type: 'list', default: [], description: 'Issuer of ServiceAccount tokens.' },
  'service-account-jwks-uri': {
    type: 'string',
    description: "JWKS URI to publish in the issuer's discovery document (default: this server).",
  },
  'service-account-signing-key-file': { type: 'string', description: 'Private key that signs ServiceAccount tokens.' },
  'service-account-key-file': {
    type: 'list',
    default: [],
    description: 'Public or private keys that verify ServiceAccount tokens.',
  },
  'service-account-lookup': {
    type: 'boolean',
    default: true,
    description: 'Accept a legacy ServiceAccount token only while its Secret and its ServiceAccount exist.',
  },
  'service-account-extend-token-expiration': {
    type: 'boolean',
    default: true,
    description: 'Make the tokens that are injected into pods valid for a year, for clients that never reload them.',
  },
  'api-audiences': {
    type: 'list',
    default: [],
    description: 'Audiences that the server accepts in tokens (default: the issuer).',
  },
  'kubelet-client-certificate': { type: 'string', description: 'Client certificate for connections to kubelets.' },
  'kubelet-client-key': { type: 'string', description: 'Private key for --kubelet-client-certificate.' },
  'kubelet-certificate-authority': {
    type: 'string',
    description: 'CA bundle that verifies kubelet serving certificates. Without it, they are not verified.',
  },
  'kubelet-preferred-address-types': {
    type: 'list',
    default: ['Hostname', 'InternalDNS', 'InternalIP', 'ExternalDNS', 'ExternalIP'],
    description: 'Node address types for connections to kubelets, in order of preference.',
  },
  'kubelet-timeout': { type: 'duration', default: 5000, description: 'Timeout for connecting to a kubelet.' },
  'enable-priority-and-fairness': {
    type: 'boolean',
    default: true,
    description:
      'Enable API Priority and Fairness: queue and reject requests according to FlowSchemas and PriorityLevelConfigurations.',
  },
  'max-requests-inflight': {
    type: 'integer',
    default: 400,
    min: 0,
    description:
      'Maximum concurrent read requests; 0 means no limit. With priority and fairness, it is added to --max-mutating-requests-inflight to give the total concurrency limit.',
  },
  'max-mutating-requests-inflight': {
    type: 'integer',
    default: 200,
    min: 0,
    description:
      'Maximum concurrent mutating requests; 0 means no limit. With priority and fairness, it is added to --max-requests-inflight to give the total concurrency limit.',
  },
  'request-timeout': {
    type: 'duration',
    default: 60_000,
    description: 'Timeout for requests other than watches and streams.',
  },
  'min-request-timeout': {
    type: 'integer',
    default: 1800,
    min: 1,
    description: 'Minimum watch timeout in seconds. A watch without its own timeout lasts between this and twice this.',
  },
  'http2-max-streams-per-connection': {
    type: 'integer',
    default: 0,
    min: 0,
    max: 2 ** 31 - 1,
    description: 'Maximum concurrent requests, including watches, on one HTTP/2 connection; 0 means 100.',
  },
  'disable-http2-serving': { type: 'boolean', default: false, description: 'Serve only HTTP/1.1.' },
  'listen-when-ready': {
    type: 'boolean',
    default: false,
    description:
      'Listen only once ready, instead of holding requests until then. Use it if a running server shares the port.',
  },
  'shutdown-delay-duration': {
    type: 'duration',
    default: 0,
    description: 'How long to keep serving at shutdown after /readyz starts to fail.',
  },
  'apiserver-count': { type: 'integer', default: 1, description: noEffect },
  'endpoint-reconciler-type': {
    type: 'string',
    default: 'lease',
    values: ['lease', 'none', 'master-count'],
    description: 'Reconciler for the endpoints of the kubernetes Service. master-count is treated as lease.',
  },
  'allow-privileged': {
    type: 'boolean',
    default: true,
    description: 'Allow privileged containers.',
  },
  'anonymous-auth': {
    type: 'boolean',
    description:
      'Treat requests without credentials as system:anonymous (default: only for health checks, /version and kube-public/cluster-info). With the authorizer AlwaysAllow, true means the default.',
  },
  'requestheader-client-ca-file': {
    type: 'string',
    description: 'CA bundle that verifies front proxy client certificates.',
  },
  'requestheader-allowed-names': {
    type: 'list',
    default: [],
    description: 'Common names allowed in front proxy client certificates; empty allows any.',
  },
  'requestheader-username-headers': {
    type: 'list',
    default: [],
    description: 'Request headers in which a front proxy passes the user name.',
  },
  'requestheader-uid-headers': {
    type: 'list',
    default: [],
    description: "Request headers in which a front proxy passes the user's UID.",
  },
  'requestheader-group-headers': {
    type: 'list',
    default: [],
    description: "Request headers in which a front proxy passes the user's groups.",
  },
  'requestheader-extra-headers-prefix': {
    type: 'list',
    default: [],
    description: 'Prefixes of the request headers in which a front proxy passes extra user attributes.',
  },
  'proxy-client-cert-file': {
    type: 'string',
    description: 'Front proxy client certificate that the aggregator presents to extension API servers.',
  },
  'proxy-client-key-file': { type: 'string', description: 'Private key for --proxy-client-cert-file.' },
  'disable-addons': {
    type: 'list',
    description: `Built-in add-ons whose roles and bindings are not created: ${ADDON_LIST}.`,
  },
  'enable-aggregator-routing': {
    type: 'boolean',
    default: false,
    description: "Connect to webhooks and extension API servers at their Service's endpoints instead of its ClusterIP.",
  },
  'feature-gates': {
    type: 'list',
    default: [],
    description:
      'Feature gates, as NAME=true|false. ContainerStopSignals and PodTopologyLabelsAdmission (both default true) have an effect; others are logged as a warning.',
  },
  'runtime-config': {
    type: 'list',
    default: [],
    description: 'The served APIs are fixed; a setting that would change them is logged as a warning.',
  },
  'storage-backend': { type: 'string', default: 'etcd3', values: ['etcd3'], description: noEffect },
  'storage-media-type': { type: 'string', default: 'application/json', description: noEffect },
  'watch-cache': { type: 'boolean', default: true, description: noEffect },
  profiling: { type: 'boolean', default: false, description: noEffect },
  v: { type: 'integer', default: 0, description: noEffect },
} as const satisfies FlagTable;

const honoredGates = ['ContainerStopSignals', 'PodTopologyLabelsAdmission'];

export type ApiserverFlags = FlagValues<typeof apiserverFlags>;

function allowsEverything(flags: ApiserverFlags): boolean {
  return flags[AUTHORIZATION_CONFIG] === '' && flags['authorization-mode'].includes('AlwaysAllow');
}

/** Logs the settings that have no effect. @throws UsageError for a malformed gate. */
export function warnOfIgnoredSettings(flags: ApiserverFlags, logger: Logger): void {
  warnOfIgnoredGates(flags['feature-gates'], logger, honoredGates);
  const settings = ignoredRuntimeConfig(flags['runtime-config']);
  if (settings.length > 0) logger.warn({ settings }, 'these --runtime-config settings have no effect');
  if ((flags['audit-log-path'] === '') !== ((flags['audit-policy-file'] ?? '') === ''))
    logger.warn('nothing is audited without both --audit-policy-file and --audit-log-path');
  if (flags['anonymous-auth'] === true && allowsEverything(flags))
    logger.warn('ignoring --anonymous-auth, because the authorizer AlwaysAllow would give anyone full access');
}

/** Validates the flags and reads the files that they name. @throws UsageError with the flag's name. */
export async function toOptions(flags: ApiserverFlags): Promise<ApiserverConfig> {
  const gates = parseFeatureGates(flags['feature-gates']);
  const etcdTls = await readTls(flags, { ca: 'etcd-cafile', cert: 'etcd-certfile', key: 'etcd-keyfile' });
  for (const url of flags['etcd-servers'])
    if (!/^https?:\/\/[^/]+/u.test(url)) throw invalidArgument('etcd-servers', url, 'must be a URL');
  const signingKey = await readOptional('service-account-signing-key-file', flags['service-account-signing-key-file']);
  const keys = await Promise.all(
    flags['service-account-key-file'].map(async (path) => (await readOptional('service-account-key-file', path)) ?? ''),
  );
  const kubeletTls = await readTls(flags, {
    ca: 'kubelet-certificate-authority',
    cert: 'kubelet-client-certificate',
    key: 'kubelet-client-key',
  });
  const requestHeader = await readRequestHeader(flags);
  const authenticationConfig = await readAuthenticationConfig(flags);
  const admissionFile = flags[ADMISSION_CONFIG];
  const etcdPrefix = normalizePrefix(flags['etcd-prefix']);
  const encryption = await readConfiguration(flags, 'encryption-provider-config', (text) =>
    parseEncryptionConfig(text, etcdPrefix),
  );
  return {
    etcdServers: flags['etcd-servers'],
    etcdServersFile: flags['etcd-servers-file'],
    etcdClusterId: clusterIdOf(flags['etcd-cluster-id']),
    etcdTls,
    etcdPrefix,
    encryption,
    compactionIntervalMs: flags['etcd-compaction-interval'],
    memoryBudgetBytes: flags['object-quota-bytes'] || undefined,
    largeObjects: await largeObjectsOf(flags),
    eventTtlMs: flags['event-ttl'],
    bindAddresses: flags['bind-address'],
    port: flags['secure-port'],
    metricsAddress: parseBindAddress(flags, 'metrics-bind-address'),
    advertiseAddress: advertiseAddressOf(flags),
    tls: await readServerTls(flags),
    tlsPolicy: tlsPolicyOf(flags),
    tokens: await readConfiguration(flags, 'token-auth-file', (text) => text),
    anonymous:
      authenticationConfig?.anonymous ??
      (allowsEverything(flags) && flags['anonymous-auth'] === true ? undefined : flags['anonymous-auth']),
    authenticationConfig,
    requestHeader,
    otherTokens: await readTokenConfig(flags),
    authorizationModes: flags['authorization-mode'],
    authorizationWebhook: await readAuthorizationWebhook(flags, flags['authorization-mode']),
    authorizationConfig: await readAuthorizationConfig(flags),
    enableAdmissionPlugins: flags['enable-admission-plugins'],
    disableAdmissionPlugins: [
      ...flags['disable-admission-plugins'],
      ...(gates.get('PodTopologyLabelsAdmission') === false ? ['PodTopologyLabels'] : []),
    ],
    enabledGates: defaultEnabledGates.filter((name) => gates.get(name) !== false),
    admissionConfig: admissionFile === '' ? undefined : await readAdmissionConfig(admissionFile),
    allowsPrivileged: flags['allow-privileged'],
    imageAdvice: flags['image-advice'] || undefined,
    serviceClusterIpRange: flags['service-cluster-ip-range'],
    allowedLoopbackCidrs: allowedLoopbackCidrsOf(flags),
    serviceNodePortRange: flags['service-node-port-range'],
    serviceNodePortPreferredRange: flags['service-node-port-preferred-range'],
    serviceAccounts: {
      issuers: flags['service-account-issuer'],
      audiences: flags['api-audiences'],
      signingKey,
      keys,
      jwksUri: flags['service-account-jwks-uri'],
      looksUp: flags['service-account-lookup'],
      extendsExpiration: flags['service-account-extend-token-expiration'],
    },
    kubelet: {
      tls: kubeletTls ?? new DynamicTls({}),
      addressTypes: flags['kubelet-preferred-address-types'],
      connectTimeoutMs: flags['kubelet-timeout'],
    },
    aggregator: {
      certificate: await readKeyPairFlags(flags, 'proxy-client-cert-file', 'proxy-client-key-file'),
      endpointRouting: flags['enable-aggregator-routing'],
    },
    audit: await readAudit(flags),
    disabledAddons: flags['disable-addons']?.map((name) => {
      if (!isAddon(name)) throw invalidArgument('disable-addons', name, `must be one of ${ADDON_LIST}`);
      return name;
    }),
    priorityAndFairness: priorityAndFairnessOf(flags),
    maxRequestsInflight: flags['max-requests-inflight'],
    maxMutatingRequestsInflight: flags['max-mutating-requests-inflight'],
    http2MaxStreamsPerConnection: flags['http2-max-streams-per-connection'],
    disableHttp2Serving: flags['disable-http2-serving'],
    minRequestTimeoutMs: flags['min-request-timeout'] * 1000,
    requestTimeoutMs: flags['request-timeout'],
    listenWhenReady: flags['listen-when-ready'],
    shutdownDelayMs: flags['shutdown-delay-duration'],
    reconcilesEndpoints: flags['endpoint-reconciler-type'] !== 'none',
  };
}

/** Loads TLS files, or returns undefined if no path is given. @throws UsageError with the flag's name. */
async function readTls<Flag extends string>(
  flags: Readonly<Partial<Record<NoInfer<Flag>, string | undefined>>>,
  names: Readonly<Partial<Record<keyof TlsFiles, Flag>>>,
): Promise<DynamicTls | undefined> {
  const tls = await readTlsFlags(flags, names);
  return Object.keys(tls.current).length === 0 ? undefined : tls;
}

function priorityAndFairnessOf(flags: ApiserverFlags): boolean {
  const enabled = flags['enable-priority-and-fairness'];
  const [reads, writes] = [flags['max-requests-inflight'], flags['max-mutating-requests-inflight']];
  if (enabled && reads + writes <= 0)
    throw new UsageError(
      `invalid configuration: MaxRequestsInFlight=${reads} and MaxMutatingRequestsInFlight=${writes}; their sum must be positive`,
    );
  return enabled;
}

async function readAuthenticationConfig(flags: ApiserverFlags): Promise<AuthenticationConfig | undefined> {
  const path = flags[AUTHENTICATION_CONFIG];
  if (path === '') return undefined;
  const config = await loadConfigurationFile(AUTHENTICATION_CONFIG, path, (text) => ({
    path,
    text,
    ...parseAuthenticationConfig(text, flags['service-account-issuer']),
  }));
  if (config.anonymous !== undefined && flags['anonymous-auth'] !== undefined)
    throw new UsageError(
      '--anonymous-auth flag cannot be set when anonymous field is configured in authentication configuration file',
    );
  return config;
}

async function readAuthorizationConfig(flags: ApiserverFlags): Promise<AuthorizationConfig | undefined> {
  const path = flags[AUTHORIZATION_CONFIG];
  if (path === '') return undefined;
  // An explicit --authorization-mode that equals the default is indistinguishable from an unset flag.
  const isOwn = flags['authorization-mode'].join() !== apiserverFlags['authorization-mode'].default.join();
  if (isOwn || changedFlags(authorizationWebhookFlags, flags).length > 0)
    throw new UsageError(
      '--authorization-config can not be specified when --authorization-mode or --authorization-webhook-* flags are defined',
    );
  return await loadConfigurationFile(AUTHORIZATION_CONFIG, path, async (text) => ({
    path,
    text,
    authorizers: await parseAuthorizationConfig(text),
  }));
}

async function readAudit(flags: ApiserverFlags): Promise<ApiserverConfig['audit']> {
  const path = flags['audit-log-path'];
  // Without a log the policy is unused: it must exist, but is not parsed.
  const policy = await readConfiguration(flags, 'audit-policy-file', (text) =>
    path === '' ? undefined : parseAuditPolicy(text),
  );
  if (policy === undefined) return undefined;
  await blameFlagAsync('audit-log-path', async () => await ensureLogFile(path));
  const log = {
    path,
    maxAgeDays: flags['audit-log-maxage'],
    maxBackups: flags['audit-log-maxbackup'],
    maxSizeMegabytes: flags['audit-log-maxsize'],
  };
  return { policy, log };
}

async function readServerTls(flags: ApiserverFlags): Promise<ApiserverConfig['tls']> {
  const certificate =
    (await readKeyPairFlags(flags, 'tls-cert-file', 'tls-private-key-file')) ?? (await readCertDir(flags));
  if (certificate === undefined) {
    const [name] = [
      ...changedFlags(tlsPolicyFlags, flags),
      ...((flags['client-ca-file'] ?? '') === '' ? [] : ['client-ca-file']),
    ];
    if (name !== undefined)
      throw new UsageError(`--${name} needs --tls-cert-file or --cert-dir; without them, the server serves plain HTTP`);
    return undefined;
  }
  const clientCa = await readTls(flags, { ca: 'client-ca-file' });
  return { certificate, clientCa };
}

async function readCertDir(flags: ApiserverFlags): Promise<DynamicTls | undefined> {
  const dir = flags['cert-dir'] ?? '';
  if (dir === '') return undefined;
  const { certificateIn } = await import('./cert-dir.ts');
  const hosts = { address: advertiseAddressOf(flags), serviceRanges: flags['service-cluster-ip-range'] };
  return await blameFlagAsync('cert-dir', async () => await certificateIn(dir, hosts));
}

/** With a shared CA and no allowed names, every client could act as the front proxy, and so as any user. */
async function refuseSharedCa(flags: ApiserverFlags): Promise<void> {
  const [clients = [], proxies = []] = await Promise.all(
    (['client-ca-file', 'requestheader-client-ca-file'] as const).map(async (flag) =>
      pemBlocks((await readOptional(flag, flags[flag])) ?? '').map(({ bytes }) => bytes.toString('base64')),
    ),
  );
  if (proxies.some((each) => clients.includes(each)))
    throw new UsageError(
      '--requestheader-client-ca-file and --client-ca-file contain overlapping certificates; --requestheader-allowed-names must be specified to ensure regular client certificates cannot set authenticating proxy headers for arbitrary users',
    );
}

async function readRequestHeader(flags: ApiserverFlags): Promise<ApiserverConfig['requestHeader']> {
  const clientCa = await readTls(flags, { ca: 'requestheader-client-ca-file' });
  if (clientCa === undefined) return undefined;
  if (flags['requestheader-allowed-names'].length === 0) await refuseSharedCa(flags);
  return {
    clientCa,
    allowedNames: flags['requestheader-allowed-names'],
    usernameHeaders: flags['requestheader-username-headers'],
    uidHeaders: flags['requestheader-uid-headers'],
    groupHeaders: flags['requestheader-group-headers'],
    extraHeadersPrefix: flags['requestheader-extra-headers-prefix'],
  };
}

/**
 * Returns `--advertise-address`. It defaults to the bind address or, for a wildcard, the host's first global address in the primary
 * family of Services.
 */
function advertiseAddressOf(flags: ApiserverFlags): string {
  if (flags['advertise-address'] !== '') return flags['advertise-address'];
  const [bind = '0.0.0.0'] = flags['bind-address'];
  if (bind !== '0.0.0.0' && bind !== '::') return bind;
  const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const family = familyOf(splitDualStack(flags['service-cluster-ip-range'])[0] ?? '');
  const found = addresses.find((each) => each.family === family && !each.internal && !each.scopeid);
  return found?.address ?? (family === 'IPv4' ? '127.0.0.1' : '::1');
}

async function readConfiguration<T>(
  flags: ApiserverFlags,
  flag: 'audit-policy-file' | 'encryption-provider-config' | 'token-auth-file',
  parse: (text: string) => T,
): Promise<T | undefined> {
  const path = flags[flag] ?? '';
  return path === '' ? undefined : await loadConfigurationFile(flag, path, parse);
}

async function largeObjectsOf(flags: ApiserverFlags): Promise<ApiserverConfig['largeObjects']> {
  const { 'large-object-dir': dir = '', 'large-object-quota-bytes': bytesMax } = flags;
  if (dir === '' && bytesMax > 0) throw new UsageError('--large-object-quota-bytes needs --large-object-dir');
  if (dir === '') return undefined;
  await blameFlagAsync('large-object-dir', async () => await access(`${dir}/`, constants.W_OK));
  return { dir, bytesMax };
}

async function readOptional(flag: string, path: string | undefined): Promise<string | undefined> {
  if (path === undefined || path === '') return undefined;
  return await blameFlagAsync(flag, async () => readAsciiText(path));
}

/** @throws UsageError */
function allowedLoopbackCidrsOf({ 'allowed-loopback-cidrs': cidrs }: ApiserverFlags): readonly string[] {
  const invalid = cidrs.find((text) => parseCidr(text) === undefined);
  if (invalid !== undefined) throw new UsageError(`allowed-loopback-cidrs: ${JSON.stringify(invalid)} is not a CIDR`);
  return cidrs;
}

function clusterIdOf(text = ''): bigint | undefined {
  if (text === '') return undefined;
  if (!/^[\da-f]{1,16}$/iu.test(text))
    throw invalidArgument('etcd-cluster-id', text, 'must be up to 16 hexadecimal digits');
  return BigInt(`0x${text}`);
}
