/** The fields of KubeletConfiguration (kubelet.config.k8s.io/v1beta1) that the kubelet implements, and the flag of each. */
import { jsonSchema, type NamedSchema } from '@naru/component/configuration';

const { object, string, strings, boolean, integer, duration, array, nonEmptyString } = jsonSchema;
const mapOf = (type: string) => object({}, { additionalProperties: { type } });

const schemas = {
  /** An empty string means the default. */
  string,
  /** A relative path starts at the file's directory. An empty one means the default. */
  path: string,
  /** Like `path`, but empty means none. */
  optionalPath: string,
  boolean,
  integer: integer(),
  /** Zero means the default. */
  count: integer(),
  /** Zero means the default. */
  duration,
  list: strings,
  pairs: mapOf('string'),
  thresholds: mapOf('string'),
  gates: mapOf('boolean'),
  taints: array(
    object(
      { key: nonEmptyString, value: string, effect: nonEmptyString, timeAdded: string },
      { required: ['key', 'effect'] },
    ),
  ),
};

export type FieldKind = keyof typeof schemas;

export const configFields = {
  address: ['address', 'string'],
  allowedUnsafeSysctls: ['allowed-unsafe-sysctls', 'list'],
  'authentication.anonymous.enabled': ['anonymous-auth', 'boolean'],
  'authentication.webhook.cacheTTL': ['authentication-token-webhook-cache-ttl', 'duration'],
  'authentication.webhook.enabled': ['authentication-token-webhook', 'boolean'],
  'authentication.x509.clientCAFile': ['client-ca-file', 'path'],
  'authorization.mode': ['authorization-mode', 'string'],
  'authorization.webhook.cacheAuthorizedTTL': ['authorization-webhook-cache-authorized-ttl', 'duration'],
  'authorization.webhook.cacheUnauthorizedTTL': ['authorization-webhook-cache-unauthorized-ttl', 'duration'],
  cgroupDriver: ['cgroup-driver', 'string'],
  cgroupRoot: ['cgroup-root', 'string'],
  cgroupsPerQOS: ['cgroups-per-qos', 'boolean'],
  clusterDNS: ['cluster-dns', 'list'],
  clusterDomain: ['cluster-domain', 'string'],
  containerLogMaxFiles: ['container-log-max-files', 'integer'],
  containerLogMaxSize: ['container-log-max-size', 'string'],
  containerLogMaxWorkers: ['container-log-max-workers', 'integer'],
  containerLogMonitorInterval: ['container-log-monitor-interval', 'duration'],
  containerRuntimeEndpoint: ['container-runtime-endpoint', 'string'],
  enableDebuggingHandlers: ['enable-debugging-handlers', 'boolean'],
  enableSystemLogHandler: ['enable-system-log-handler', 'boolean'],
  enforceNodeAllocatable: ['enforce-node-allocatable', 'list'],
  evictionHard: ['eviction-hard', 'thresholds'],
  evictionMaxPodGracePeriod: ['eviction-max-pod-grace-period', 'count'],
  evictionPressureTransitionPeriod: ['eviction-pressure-transition-period', 'duration'],
  evictionSoft: ['eviction-soft', 'thresholds'],
  evictionSoftGracePeriod: ['eviction-soft-grace-period', 'pairs'],
  failSwapOn: ['fail-swap-on', 'boolean'],
  featureGates: ['feature-gates', 'gates'],
  healthzBindAddress: ['healthz-bind-address', 'string'],
  healthzPort: ['healthz-port', 'integer'],
  imageGCHighThresholdPercent: ['image-gc-high-threshold', 'integer'],
  imageGCLowThresholdPercent: ['image-gc-low-threshold', 'integer'],
  imageMinimumGCAge: ['minimum-image-ttl-duration', 'duration'],
  kubeReserved: ['kube-reserved', 'pairs'],
  maxParallelImagePulls: ['max-parallel-image-pulls', 'integer'],
  maxPods: ['max-pods', 'count'],
  nodeStatusUpdateFrequency: ['node-status-update-frequency', 'duration'],
  podCIDR: ['pod-cidr', 'string'],
  podLogsDir: ['pod-logs-dir', 'path'],
  podPidsLimit: ['pod-max-pids', 'integer'],
  port: ['port', 'count'],
  registerWithTaints: ['register-with-taints', 'taints'],
  resolvConf: ['resolv-conf', 'optionalPath'],
  rotateCertificates: ['rotate-certificates', 'boolean'],
  seccompDefault: ['seccomp-default', 'boolean'],
  serializeImagePulls: ['serialize-image-pulls', 'boolean'],
  serverTLSBootstrap: ['rotate-server-certificates', 'boolean'],
  shutdownGracePeriod: ['shutdown-grace-period', 'duration'],
  shutdownGracePeriodCriticalPods: ['shutdown-grace-period-critical-pods', 'duration'],
  singleProcessOOMKill: ['single-process-oom-kill', 'boolean'],
  staticPodPath: ['pod-manifest-path', 'path'],
  systemReserved: ['system-reserved', 'pairs'],
  tlsCertFile: ['tls-cert-file', 'path'],
  tlsCipherSuites: ['tls-cipher-suites', 'list'],
  tlsMinVersion: ['tls-min-version', 'string'],
  tlsPrivateKeyFile: ['tls-private-key-file', 'path'],
} as const satisfies Record<string, readonly [flag: string, kind: FieldKind]>;

/** The schema of the object whose fields start with `prefix`. Unknown fields pass, as upstream, and are reported later. */
function sectionSchema(prefix: string): ReturnType<typeof object> {
  const properties = Object.entries(configFields)
    .filter(([field]) => field.startsWith(prefix))
    .map(([field, [, kind]]) => {
      const [name = '', ...below] = field.slice(prefix.length).split('.');
      return [name, below.length === 0 ? schemas[kind] : sectionSchema(`${prefix}${name}.`)] as const;
    });
  const own = prefix === '' ? { mergeDefaultEvictionSettings: boolean } : {};
  return object({ ...Object.fromEntries(properties), ...own }, { additionalProperties: true });
}

export const configSchema: NamedSchema<Readonly<Record<string, unknown>>> = jsonSchema.named(
  'kubelet-configuration',
  sectionSchema(''),
);
