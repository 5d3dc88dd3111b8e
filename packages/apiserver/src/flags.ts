/** The flags of kube-apiserver, by upstream's names. */
import type { FlagTable, FlagValues } from '@naru/component';
import { tokenFlags } from './authentication/token-flags.ts';
import { authorizationWebhookFlags } from './authorization/webhook-flags.ts';

const noEffect = 'Accepted for compatibility; has no effect.';

export const apiserverFlags = {
  'etcd-servers': {
    type: 'list',
    required: true,
    description:
      'Client URLs of the store, comma-separated. The first that responds is used; the others are for failover.',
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
  'audit-log-maxage': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'Days to keep rotated audit logs; 0 means no limit.',
  },
  'audit-log-maxbackup': {
    type: 'integer',
    default: 0,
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
  'advertise-address': {
    type: 'string',
    default: '',
    description:
      'IP address to publish in the endpoints of the kubernetes Service (default: the first bind address, or an IPv4 address of the host if that is a wildcard).',
  },
  'tls-cert-file': {
    type: 'string',
    description: 'Serving certificate. Without it, the server serves plain HTTP.',
  },
  'tls-private-key-file': { type: 'string', description: 'Private key for --tls-cert-file.' },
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
    description: 'AdmissionConfiguration file with PodSecurity defaults and exemptions.',
  },
  'service-cluster-ip-range': {
    type: 'string',
    default: '10.0.0.0/24',
    description: 'CIDR from which Service ClusterIPs are allocated.',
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
    default: false,
    description:
      'Accepted for compatibility; has no effect. Privileged containers are allowed unless PodSecurity rejects them.',
  },
  'anonymous-auth': {
    type: 'boolean',
    description:
      'Treat requests without credentials as system:anonymous (default: only for health checks, /version and kube-public/cluster-info).',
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
  'enable-aggregator-routing': {
    type: 'boolean',
    default: false,
    description: "Connect to webhooks and extension API servers at their Service's endpoints instead of its ClusterIP.",
  },
  'feature-gates': { type: 'list', default: [], description: noEffect },
  'runtime-config': { type: 'list', default: [], description: noEffect },
  'storage-backend': { type: 'string', default: 'etcd3', values: ['etcd3'], description: noEffect },
  'storage-media-type': { type: 'string', default: 'application/json', description: noEffect },
  'watch-cache': { type: 'boolean', default: true, description: noEffect },
  profiling: { type: 'boolean', default: false, description: noEffect },
  v: { type: 'integer', default: 0, description: noEffect },
} as const satisfies FlagTable;

export type ApiserverFlags = FlagValues<typeof apiserverFlags>;
