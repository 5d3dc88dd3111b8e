import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import {
  countNodes,
  dualStackProblem,
  familyOf,
  HOLLOW_NODES_MAX,
  NODE_GROUP_SEPARATOR,
  NODE_GROUP_SYNTAX,
  nodesOfGroups,
  parseCapacity,
  parseIp,
  parseLabel,
  parseNodeGroup,
  parseTaint,
  splitDualStack,
  taintEffects,
  type GroupedNode,
} from '@naru/api';
import { apiServersFlag } from '@naru/client';
import {
  changedFlags,
  featureGateFlags,
  formatHostPort,
  invalidArgument,
  messageOf,
  parseDuration,
  parseHostPort,
  parseIpFlag,
  readKeyPairFlags,
  readTlsFlags,
  tlsPolicyFlags,
  tlsPolicyOf,
  UsageError,
  type FlagTable,
  type FlagValues,
  type HostPort,
} from '@naru/component';
import { cgroupFlags, cgroupOptions, checkHost } from './cgroup-flags.ts';
import type { CleanupCommandOptions } from './cleanup-command.ts';
import type { KubeletSettings } from './kubelet-options.ts';
import { logFlags, logRotationOf } from './log-flags.ts';
import { defaultNodeIP } from './node/default-node-ip.ts';
import type { EvictionPolicy } from './node/eviction-manager.ts';
import type { ShutdownPolicy } from './node/shutdown-manager.ts';
import { parseThresholds, type Threshold } from './plan/eviction.ts';
import { sysctlPatternProblem } from './plan/sysctl-allowlist.ts';
import { hollowCapacity } from './runtime/hollow/hollow-machine.ts';
import { runtimeNames, type RuntimeName } from './runtime/open-runtime.ts';
import type { StartOptions } from './server.ts';
import { sharedHostFlags, sharedHostOptions } from './shared-host-flags.ts';
import { sharedRuntimeFlags, sharedRuntimeOptions } from './shared-runtime-flags.ts';
import { TOKEN_TTL_MS } from './server/kubelet-authenticator.ts';
import { ALLOWED_TTL_MS, DENIED_TTL_MS } from './server/kubelet-authorizer.ts';

const DNS_PORT = 53;
export const DEFAULT_ENDPOINT = 'unix:///run/containerd/containerd.sock';
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export const flags = {
  config: {
    type: 'string',
    description:
      "KubeletConfiguration file (kubelet.config.k8s.io/v1beta1). Flags override its fields. Fields that it omits have Kubernetes' defaults, not those of the flags.",
  },
  kubeconfig: { type: 'string', description: 'Path to the kubeconfig for connecting to the API server.' },
  ...apiServersFlag,
  'bootstrap-kubeconfig': {
    type: 'string',
    description:
      'Kubeconfig for TLS bootstrapping, usually with a bootstrap token. If --kubeconfig has no valid certificate, the kubelet requests one and writes that file.',
  },
  'hostname-override': { type: 'string', description: 'Name of the Node; default: the hostname.' },
  'node-ip': {
    type: 'string',
    default: '127.0.0.1',
    description:
      "The node's InternalIP; for dual-stack, one per IP family, separated by a comma. 0.0.0.0 or :: selects the address of the node's name or of the default route's interface, preferring that family. With --config and a CRI runtime, the default is 0.0.0.0.",
  },
  'node-labels': { type: 'list', description: 'Labels to register the Node with, as key=value.' },
  'register-with-taints': { type: 'list', description: 'Taints to register the Node with, as key=value:effect.' },
  'root-dir': {
    type: 'string',
    default: '/var/lib/kubelet',
    description: 'Directory for pod volumes, container logs and kubelet state.',
  },
  'cni-config-file': {
    type: 'string',
    description:
      'CNI configuration list with host-local IPAM, created from --cni-config-template if that is set. When the pod CIDR changes, the kubelet updates its subnet and recreates the sandboxes that have an address of the former one.',
  },
  'pod-logs-dir': {
    type: 'string',
    description:
      'Directory for container logs; with a CRI runtime, they are linked from /var/log/containers. Default: a directory in --root-dir, which pods see at /var/log/pods.',
  },
  ...logFlags,
  'local-volume-dir': {
    type: 'string',
    description:
      'Directory, such as the mount point of a second disk, whose subdirectory naru-volumes holds new volumes of the built-in provisioner. That subdirectory must exist. Default: they are in --root-dir.',
  },
  address: { type: 'string', description: 'IP address that the kubelet API listens on; default: --node-ip.' },
  port: {
    type: 'integer',
    default: 10_250,
    min: 0,
    max: 65_535,
    description: 'Port of the kubelet API; 0 picks a free port.',
  },
  'max-pods': { type: 'integer', default: 110, min: 0, description: 'Maximum number of pods on this node.' },
  'node-capacity': {
    type: 'list',
    description:
      'Capacity to report instead of the detected one, as cpu=…,memory=…,pods=…. Hollow nodes default to 4000 CPUs and 16Ti of memory.',
  },
  'pod-cidr': {
    type: 'string',
    description: "CIDR for pod IPs, at most one per IP family; default: the Node's spec.podCIDRs.",
  },
  'container-runtime': {
    type: 'string',
    default: 'process',
    values: runtimeNames,
    description:
      'process runs containers as host processes; hollow only reports them as running; remote uses a CRI runtime such as containerd.',
  },
  'hollow-nodes': {
    type: 'list',
    separator: NODE_GROUP_SEPARATOR,
    description: `Run a group of hollow nodes in this process, instead of one node: ${NODE_GROUP_SYNTAX}. Repeatable. It also runs the Nodes with the annotation kwok.x-k8s.io/node=fake. Needs --port=0, and an administrator's --kubeconfig.`,
  },
  'container-runtime-endpoint': {
    type: 'string',
    description: `Unix socket of a CRI v1 runtime; implies --container-runtime=remote (default ${DEFAULT_ENDPOINT}).`,
  },
  'cgroup-root': {
    type: 'string',
    default: '/',
    description: 'Parent cgroup of pods, with --container-runtime=remote.',
  },
  ...cgroupFlags,
  'resolv-conf': {
    type: 'string',
    default: '/etc/resolv.conf',
    description:
      'Resolver configuration that the DNS settings of pods are based on; empty for none. Loopback nameservers in the default file are replaced.',
  },
  'image-gc-high-threshold': {
    type: 'integer',
    default: 85,
    min: 0,
    max: 100,
    description:
      'Disk usage in percent at which image garbage collection starts, with --container-runtime=remote; 100 disables it.',
  },
  'network-policy-state-file': {
    type: 'string',
    description:
      "The file that kube-proxy writes with the same flag. If set, a pod's containers start only after kube-proxy has applied its NetworkPolicies.",
  },
  'keep-imported-images': {
    type: 'boolean',
    default: false,
    description: 'Exclude imported, tagged images from garbage collection, because they may not be in any registry.',
  },
  'serialize-image-pulls': {
    type: 'boolean',
    description: 'Pull one image at a time; default: true, unless --max-parallel-image-pulls is above 1.',
  },
  'max-parallel-image-pulls': {
    type: 'integer',
    min: 1,
    description: 'Number of images to pull at once; default: no limit with --serialize-image-pulls=false.',
  },
  'host-images': {
    type: 'list',
    description:
      'Images besides "host" whose containers the process runtime runs as commands on the host, without isolation; * for all. A name without a tag matches every tag.',
  },
  'image-advice': {
    type: 'string',
    description:
      'Text to add to the error for an image that the process runtime cannot run, or whose registry is unreachable.',
  },
  'image-gc-low-threshold': {
    type: 'integer',
    default: 80,
    min: 0,
    max: 100,
    description: 'Disk usage in percent at which image garbage collection stops.',
  },
  'minimum-image-ttl-duration': {
    type: 'duration',
    default: 120_000,
    description: 'Minimum age of an unused image before it is garbage collected.',
  },
  'eviction-hard': {
    type: 'list',
    default: [
      'memory.available<100Mi',
      'nodefs.available<10%',
      'nodefs.inodesFree<5%',
      'imagefs.available<15%',
      'imagefs.inodesFree<5%',
    ],
    description:
      'Hard eviction thresholds: pods are evicted one at a time, without a grace period, while one is met. Empty disables them.',
  },
  'eviction-soft': {
    type: 'list',
    description:
      'Soft eviction thresholds: pods are evicted once one has been met for its --eviction-soft-grace-period.',
  },
  'eviction-soft-grace-period': {
    type: 'list',
    description: 'Grace period for each --eviction-soft signal, such as memory.available=1m30s.',
  },
  'eviction-max-pod-grace-period': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'Maximum termination grace period, in seconds, of a pod in a soft eviction.',
  },
  'eviction-pressure-transition-period': {
    type: 'duration',
    default: 300_000,
    description: 'How long a pressure condition stays set after its threshold is no longer met.',
  },
  'shutdown-grace-period': {
    type: 'duration',
    default: 0,
    description:
      'How long a host shutdown is delayed for pods to terminate; needs systemd-logind. 0 disables graceful node shutdown.',
  },
  'shutdown-grace-period-critical-pods': {
    type: 'duration',
    default: 0,
    description: 'Final part of --shutdown-grace-period that is reserved for terminating critical pods.',
  },
  'enable-debugging-handlers': {
    type: 'boolean',
    default: true,
    description: 'Serve container logs, /logs/, exec, attach and port-forward.',
  },
  'enable-system-log-handler': {
    type: 'boolean',
    default: true,
    description: 'Serve /var/log at /logs/; hollow nodes never do.',
  },
  'pod-manifest-path': {
    type: 'string',
    description:
      'Static pod manifest, or a directory of them. The kubelet runs these pods and creates mirror pods in the API.',
  },
  'allowed-unsafe-sysctls': {
    type: 'list',
    description: 'Namespaced sysctls, or patterns that end in *, that pods may set besides the safe ones.',
  },
  'pod-infra-container-image': {
    type: 'string',
    default: 'registry.k8s.io/pause:3.10',
    description: "The runtime's sandbox (pause) image, which is never garbage collected.",
  },
  'tls-cert-file': { type: 'string', description: 'Serving certificate; default: a self-signed one.' },
  'tls-private-key-file': { type: 'string', description: 'Private key for --tls-cert-file.' },
  ...tlsPolicyFlags,
  'read-only-port': {
    type: 'integer',
    default: 0,
    min: 0,
    max: 0,
    description: 'Port of the unauthenticated read-only API. The kubelet never serves it, so only 0 is accepted.',
  },
  'seccomp-default': {
    type: 'boolean',
    default: false,
    description: 'Use the RuntimeDefault seccomp profile for containers that set none. Needs a CRI runtime.',
  },
  'cert-dir': {
    type: 'string',
    description: 'Directory for the self-signed and issued certificates of the kubelet; default: pki in --root-dir.',
  },
  'rotate-certificates': {
    type: 'boolean',
    default: false,
    description:
      "Request a client certificate with a CertificateSigningRequest, use it instead of the kubeconfig's, and rotate it before it expires.",
  },
  'rotate-server-certificates': {
    type: 'boolean',
    default: false,
    description:
      "Request and rotate the serving certificate instead of using --tls-cert-file. These CertificateSigningRequests need approval, which is automatic for the node's own addresses if it may create certificatesigningrequests/selfnodeserver.",
  },
  'client-ca-file': {
    type: 'string',
    description: 'CA bundle for verifying client certificates.',
  },
  'anonymous-auth': {
    type: 'boolean',
    description:
      'Treat requests without credentials as system:anonymous; default: only without --client-ca-file and --authentication-token-webhook.',
  },
  'authentication-token-webhook': {
    type: 'boolean',
    default: false,
    description: 'Authenticate bearer tokens with the TokenReview API.',
  },
  'authentication-token-webhook-cache-ttl': {
    type: 'duration',
    default: TOKEN_TTL_MS,
    description: 'How long to cache the result of a TokenReview.',
  },
  'authorization-mode': {
    type: 'string',
    default: 'AlwaysAllow',
    values: ['AlwaysAllow', 'Webhook'],
    description: 'Authorization mode of the kubelet API; Webhook uses the SubjectAccessReview API.',
  },
  'authorization-webhook-cache-authorized-ttl': {
    type: 'duration',
    default: ALLOWED_TTL_MS,
    description: 'How long to cache a SubjectAccessReview that allows a request.',
  },
  'authorization-webhook-cache-unauthorized-ttl': {
    type: 'duration',
    default: DENIED_TTL_MS,
    description: 'How long to cache a SubjectAccessReview that denies a request.',
  },
  'node-status-update-frequency': {
    type: 'duration',
    default: 10_000,
    description: 'How often the kubelet computes the node status.',
  },
  'cluster-dns': {
    type: 'list',
    description:
      'IP addresses of the cluster DNS. With --container-runtime=process, one ADDRESS:PORT, which pods get as $NARU_DNS.',
  },
  'cluster-domain': { type: 'string', default: 'cluster.local', description: 'DNS domain of the cluster.' },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1',
    description: 'HOST or HOST:PORT for /healthz and /metrics over plain HTTP; empty disables them.',
  },
  'healthz-port': {
    type: 'integer',
    default: 10_248,
    min: 0,
    max: 65_535,
    description: 'Port for /healthz and /metrics, unless --healthz-bind-address has one.',
  },
  cleanup: {
    type: 'boolean',
    default: false,
    description: 'Stop the pods of this node, unmount their volumes, and exit.',
  },
  'cleanup-grace-period': {
    type: 'duration',
    description:
      "With --cleanup, the maximum time for pods to terminate; default: each pod's grace period. 0 kills them immediately.",
  },
  ...sharedRuntimeFlags,
  ...sharedHostFlags,
  ...featureGateFlags,
} as const satisfies FlagTable;

type Values = FlagValues<typeof flags>;

function parseDualStack(flag: string, value: string | undefined, kind: 'IP address' | 'CIDR'): readonly string[] {
  const texts = splitDualStack(value);
  const problem = dualStackProblem(texts, kind);
  if (problem !== undefined) throw invalidArgument(flag, value ?? '', problem);
  return texts;
}

function parseEach<T>(
  flag: string,
  texts: readonly string[] | undefined,
  parse: (text: string) => T | undefined,
  form: string,
): T[] {
  return (texts ?? []).map((text) => {
    const parsed = parse(text);
    if (parsed === undefined) throw invalidArgument(flag, text, `must be ${form}`);
    return parsed;
  });
}

/** The flags that describe one node. */
const singleNodeFlags: ReadonlySet<string> = new Set([
  'hostname-override',
  'pod-cidr',
  'cni-config-file',
  'bootstrap-kubeconfig',
  'rotate-certificates',
  'rotate-server-certificates',
]);

/** The nodes of `--hollow-nodes`; undefined without the flag. @throws UsageError */
export function hollowNodesOf(values: Values): readonly GroupedNode[] | undefined {
  const groups = (values['hollow-nodes'] ?? []).map((text) => {
    const group = parseNodeGroup(text);
    if (typeof group === 'string') throw invalidArgument('hollow-nodes', text, group);
    return group;
  });
  if (groups.length === 0) return undefined;
  if (runtimeOptions(values).name !== 'hollow') throw new UsageError('--hollow-nodes needs --container-runtime=hollow');
  if (values.port !== 0) throw new UsageError('--hollow-nodes needs --port=0, because each node has its own port');
  if (countNodes(groups) > HOLLOW_NODES_MAX) throw new UsageError(`--hollow-nodes: at most ${HOLLOW_NODES_MAX} nodes`);
  const conflict = changedFlags(flags, values).find((name) => singleNodeFlags.has(name));
  if (conflict !== undefined) throw new UsageError(`--${conflict} cannot be used with --hollow-nodes`);
  return nodesOfGroups(groups);
}

function healthAddress(values: Values): HostPort | undefined {
  const text = values['healthz-bind-address'];
  if (text === '') return undefined;
  return parseHostPort('healthz-bind-address', text, { defaultPort: values['healthz-port'] });
}

/** @throws UsageError */
function runtimeOptions(values: Values) {
  const endpoint = values['container-runtime-endpoint'];
  if (endpoint !== undefined && !endpoint.startsWith('/') && !endpoint.startsWith('unix:///'))
    throw invalidArgument('container-runtime-endpoint', endpoint, 'must be unix:///PATH');
  const runtime = endpoint === undefined ? (values['container-runtime'] as RuntimeName) : ('remote' as const);
  const clusterDNS = (values['cluster-dns'] ?? []).map((each) => {
    const { host, port } = parseHostPort('cluster-dns', each, { defaultPort: DNS_PORT });
    return { host: parseIpFlag('cluster-dns', host), port };
  });
  const elsewhere = clusterDNS.find(({ port }) => port !== DNS_PORT);
  // resolv.conf cannot specify a nameserver's port.
  if (runtime === 'remote' && elsewhere !== undefined)
    throw invalidArgument('cluster-dns', formatHostPort(elsewhere), `must use port ${DNS_PORT} with a CRI runtime`);
  const rootDir = resolve(values['root-dir']);
  const { reserved, cgroups } = cgroupOptions(values);
  if (values['seccomp-default'] && runtime !== 'remote') throw new UsageError('--seccomp-default needs a CRI runtime');
  return {
    name: runtime,
    reserved,
    dnsServer: clusterDNS[0] === undefined ? undefined : formatHostPort(clusterDNS[0]),
    containerRuntimeEndpoint: endpoint ?? DEFAULT_ENDPOINT,
    linux: {
      clusterDNS: clusterDNS.map(({ host }) => host),
      clusterDomain: values['cluster-domain'],
      cgroupRoot: values['cgroup-root'],
      cgroups,
      resolvConf: values['resolv-conf'],
      seccompProfileRoot: join(rootDir, 'seccomp'),
      seccompDefault: values['seccomp-default'],
    },
  };
}

/** @throws UsageError */
function parseSysctlPattern(pattern: string): string {
  const problem = sysctlPatternProblem(pattern);
  if (problem !== undefined) throw invalidArgument('allowed-unsafe-sysctls', pattern, problem);
  return pattern;
}

/** @throws UsageError */
function imageOptions(values: Values) {
  const [high, low] = [values['image-gc-high-threshold'], values['image-gc-low-threshold']];
  if (low >= high)
    throw invalidArgument('image-gc-low-threshold', String(low), 'must be below --image-gc-high-threshold');
  const { 'max-parallel-image-pulls': pulls, 'serialize-image-pulls': isSerial } = values;
  if (isSerial === true && (pulls ?? 1) > 1)
    throw new UsageError('--max-parallel-image-pulls cannot be larger than 1 unless --serialize-image-pulls is false');
  return {
    maxParallelPulls: pulls ?? (isSerial === false ? Infinity : 1),
    imageGC: {
      highThresholdPercent: high,
      lowThresholdPercent: low,
      keepsImported: values['keep-imported-images'],
      minAgeMs: values['minimum-image-ttl-duration'],
    },
    hostImages: values['host-images'],
    imageAdvice: values['image-advice'] || undefined,
    podInfraContainerImage: values['pod-infra-container-image'],
  };
}

/** @throws UsageError */
function evictionPolicy(values: Values): EvictionPolicy {
  const parse = (flag: 'eviction-hard' | 'eviction-soft', graces?: ReadonlyMap<string, number>): Threshold[] => {
    try {
      return parseThresholds(values[flag] ?? [], graces);
    } catch (error) {
      throw invalidArgument(flag, (values[flag] ?? []).join(), messageOf(error));
    }
  };
  const graces = new Map(
    (values['eviction-soft-grace-period'] ?? []).map((each) => {
      const [, signal = '', text = ''] = /^([\w.]+)=(.+)$/u.exec(each) ?? [];
      const ms = parseDuration(text);
      if (ms === undefined) throw invalidArgument('eviction-soft-grace-period', each, 'must be SIGNAL=DURATION');
      return [signal, ms] as const;
    }),
  );
  const soft = parse('eviction-soft', graces);
  const without = soft.find(({ signal }) => !graces.has(signal));
  if (without !== undefined)
    throw invalidArgument('eviction-soft', without.signal, 'needs an --eviction-soft-grace-period');
  return {
    thresholds: [...parse('eviction-hard'), ...soft],
    transitionMs: values['eviction-pressure-transition-period'],
    maxPodGraceSeconds: values['eviction-max-pod-grace-period'],
    sparesSmallPods: values['spare-small-pods'],
  };
}

function shutdownPolicy(values: Values): ShutdownPolicy | undefined {
  const { 'shutdown-grace-period': graceMs, 'shutdown-grace-period-critical-pods': criticalGraceMs } = values;
  if ([graceMs, criticalGraceMs].some((ms) => ms !== 0 && ms < 1000))
    throw new UsageError('--shutdown-grace-period and --shutdown-grace-period-critical-pods must be 0 or at least 1s');
  if (criticalGraceMs > graceMs)
    throw new UsageError('--shutdown-grace-period-critical-pods must not be longer than --shutdown-grace-period');
  return graceMs === 0 ? undefined : { graceMs, criticalGraceMs };
}

function nodeNameOf(values: Values): string {
  return (values['hostname-override'] ?? hostname()).toLowerCase();
}

const isUnspecified = (address: string): boolean => parseIp(address)?.number === 0n;

/** Replaces an unspecified `--node-ip` with an address of the host. The default of `--address` stays unspecified. @throws UsageError */
export async function withNodeIP(values: Values): Promise<Values> {
  const { 'node-ip': given, address = given } = values;
  if (!isUnspecified(given)) return values;
  const nodeIP = await defaultNodeIP(nodeNameOf(values), familyOf(given));
  if (nodeIP === undefined)
    throw new UsageError(
      "the node's name does not resolve to an address of this host, and there is no default route; set --node-ip",
    );
  return { ...values, 'node-ip': nodeIP, address };
}

function settingsOf(values: Values): KubeletSettings {
  const [nodeIP = parseIpFlag('node-ip', ''), secondaryNodeIP] = parseDualStack(
    'node-ip',
    values['node-ip'],
    'IP address',
  );
  if (secondaryNodeIP !== undefined && [nodeIP, secondaryNodeIP].some(isUnspecified))
    throw invalidArgument('node-ip', values['node-ip'], 'a dual-stack pair cannot include 0.0.0.0 or ::');
  const podCIDR = parseDualStack('pod-cidr', values['pod-cidr'], 'CIDR').join() || undefined;
  const { reserved, ...runtime } = runtimeOptions(values);
  const isHollow = runtime.name === 'hollow';
  const rootDir = resolve(values['root-dir']);
  return {
    nodeName: nodeNameOf(values),
    rootDir,
    staticPodPath: values['pod-manifest-path'] === undefined ? undefined : resolve(values['pod-manifest-path']),
    node: {
      labels: Object.fromEntries(parseEach('node-labels', values['node-labels'], parseLabel, 'key=value')),
      taints: parseEach(
        'register-with-taints',
        values['register-with-taints'],
        parseTaint,
        `key=value:effect, where effect is one of ${taintEffects.join(', ')}`,
      ),
      maxPods: values['max-pods'],
      capacity: {
        ...(isHollow ? hollowCapacity : {}),
        ...Object.fromEntries(parseEach('node-capacity', values['node-capacity'], parseCapacity, 'resource=quantity')),
      },
      reserved,
      statusUpdateMs: values['node-status-update-frequency'],
      eviction: evictionPolicy(values),
      shutdown: shutdownPolicy(values),
    },
    network: {
      nodeIP,
      secondaryNodeIP,
      podCIDR,
      cniConfigFile: values['cni-config-file'] ? resolve(values['cni-config-file']) : undefined,
      networkPolicyStateFile: values['network-policy-state-file'] || undefined,
    },
    runtime: {
      ...runtime,
      ...imageOptions(values),
      ...sharedRuntimeOptions(values),
      ...sharedHostOptions(values),
      podLogsDir: values['pod-logs-dir'] ? resolve(values['pod-logs-dir']) : undefined,
      logRotation: logRotationOf(values),
      localVolumeDir: values['local-volume-dir'] ? resolve(values['local-volume-dir']) : undefined,
      allowedUnsafeSysctls: (values['allowed-unsafe-sysctls'] ?? []).map(parseSysctlPattern),
      path: DEFAULT_PATH,
    },
    server: {
      address: values.address === undefined ? nodeIP : parseIpFlag('address', values.address),
      port: values.port,
      certDir: values['cert-dir'] ?? join(rootDir, 'pki'),
      systemLogFolder: values['enable-system-log-handler'] && !isHollow ? '/var/log' : undefined,
    },
  };
}

/** Validates the flags and reads the certificates that they name. @throws UsageError that names the flag */
export async function toOptions(values: Values): Promise<StartOptions> {
  const settings = settingsOf(values);
  checkHost(values, settings.node.capacity ?? {});
  const {
    kubeconfig,
    'client-ca-file': clientCAFile = '',
    'rotate-server-certificates': rotateServerCertificates,
  } = values;
  if (kubeconfig === undefined) throw new UsageError('required flag: --kubeconfig');
  return {
    ...settings,
    server: {
      ...settings.server,
      authenticateByWebhook: values['authentication-token-webhook'],
      tlsPolicy: tlsPolicyOf(values),
      tokenTtlMs: values['authentication-token-webhook-cache-ttl'],
      allowedTtlMs: values['authorization-webhook-cache-authorized-ttl'],
      deniedTtlMs: values['authorization-webhook-cache-unauthorized-ttl'],
      enablesDebugging: values['enable-debugging-handlers'],
      allowsAnonymous: values['anonymous-auth'],
      authorizeByWebhook: values['authorization-mode'] === 'Webhook',
    },
    api: {
      kubeconfig,
      apiServersFile: values['api-servers-file'],
      bootstrapKubeconfig: values['bootstrap-kubeconfig'],
      rotateCertificates: values['rotate-certificates'],
    },
    health: healthAddress(values),
    rotateServerCertificates,
    tls: rotateServerCertificates ? undefined : await readKeyPairFlags(values, 'tls-cert-file', 'tls-private-key-file'),
    clientCA: clientCAFile === '' ? undefined : await readTlsFlags(values, { ca: 'client-ca-file' }),
  };
}

/** Validates the flags and converts them to the options of `--cleanup`. */
export function toCleanupOptions(values: Values): CleanupCommandOptions {
  const { kubeconfig, 'rotate-certificates': rotateCertificates } = values;
  return {
    ...settingsOf(values),
    api:
      kubeconfig === undefined
        ? undefined
        : { kubeconfig, apiServersFile: values['api-servers-file'], rotateCertificates },
    graceMs: values['cleanup-grace-period'],
    removesPods: values['cleanup-remove-pods'],
  };
}
