import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { parseCidr, parseIp, parseQuantity, type Taint } from '@naru/api';
import { followKubeconfig, RestClient } from '@naru/client';
import {
  DynamicTls,
  formatHostPort,
  HealthServer,
  lowestBindablePort,
  parseDuration,
  parseHostPort,
  runMain,
  systemClock,
  UsageError,
  type Component,
  type FlagTable,
  type FlagValues,
  type HostPort,
  type Logger,
  type TlsMaterial,
} from '@naru/component';
import { bootstrapIdentity } from './certificate/bootstrap.ts';
import { CertificateManager } from './certificate/certificate-manager.ts';
import { CertificateStore, lifeOf } from './certificate/certificate-store.ts';
import { cleanUp } from './clean-up.ts';
import { Kubelet } from './kubelet.ts';
import type { EvictionPolicy } from './node/eviction-manager.ts';
import type { ShutdownPolicy } from './node/shutdown-manager.ts';
import { RENEW_MS } from './node/node-agent.ts';
import { parseThresholds, type Threshold } from './plan/eviction.ts';
import { runtimeNames, type RuntimeName } from './runtime/open-runtime.ts';

const DNS_PORT = 53;
const DEFAULT_ENDPOINT = 'unix:///run/containerd/containerd.sock';

const flags = {
  kubeconfig: { type: 'string', description: 'Kubeconfig with the API server and the credentials.' },
  'bootstrap-kubeconfig': {
    type: 'string',
    description:
      'Kubeconfig, usually with a bootstrap token, by which the kubelet asks for its identity while --kubeconfig has none; that is then written.',
  },
  'hostname-override': { type: 'string', description: "The Node's name; default: the host's name." },
  'node-ip': { type: 'string', default: '127.0.0.1', description: "The node's InternalIP." },
  'node-labels': { type: 'list', description: 'Labels of the Node: key=value.' },
  'register-with-taints': { type: 'list', description: 'Taints that the Node is registered with: key=value:effect.' },
  'root-dir': { type: 'string', default: '/var/lib/kubelet', description: 'Folder of pods, volumes, logs and state.' },
  address: { type: 'string', description: 'Address of the kubelet API; default: --node-ip.' },
  port: {
    type: 'integer',
    default: 10_250,
    min: 0,
    max: 65_535,
    description: 'Port of the kubelet API; 0: a free one.',
  },
  'max-pods': { type: 'integer', default: 110, min: 0, description: 'Pods that may run on this node.' },
  'node-capacity': {
    type: 'list',
    description:
      'What the Node has, in place of the machine: cpu=…,memory=…,pods=…; a hollow one by default room for thousands of pods.',
  },
  'pod-cidr': { type: 'string', description: "Addresses of pods; default: the Node's spec.podCIDR." },
  'container-runtime': {
    type: 'string',
    default: 'process',
    values: runtimeNames,
    description:
      'process: containers are processes of the host; hollow: they are only said to run; remote: a runtime with images, by CRI.',
  },
  'container-runtime-endpoint': {
    type: 'string',
    description: `Socket of the runtime that speaks CRI v1, which makes --container-runtime=remote (default ${DEFAULT_ENDPOINT}).`,
  },
  'cgroup-root': {
    type: 'string',
    default: '/',
    description: 'Cgroup below which pods are, with --container-runtime=remote.',
  },
  'resolv-conf': {
    type: 'string',
    default: '/etc/resolv.conf',
    description: 'Whom the node asks for names; pods without the cluster DNS ask the same. Empty: nobody.',
  },
  'image-gc-high-threshold': {
    type: 'integer',
    default: 85,
    min: 0,
    max: 100,
    description:
      'Percent of the disk from which on unused images are removed, with --container-runtime=remote; 100: never.',
  },
  'keep-imported-images': {
    type: 'boolean',
    default: false,
    description: 'Never remove tagged images that were imported rather than pulled: no registry may have them.',
  },
  'image-gc-low-threshold': {
    type: 'integer',
    default: 80,
    min: 0,
    max: 100,
    description: 'Percent of the disk that removing them aims at.',
  },
  'minimum-image-ttl-duration': {
    type: 'duration',
    default: 120_000,
    description: 'Younger images are not removed.',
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
    description: 'Pods are ended at once, one after the other, while less than this is left. Empty: never.',
  },
  'eviction-soft': {
    type: 'list',
    description: 'The same, once it has been so for the time of --eviction-soft-grace-period.',
  },
  'eviction-soft-grace-period': {
    type: 'list',
    description: 'For each signal of --eviction-soft: memory.available=1m30s.',
  },
  'eviction-max-pod-grace-period': {
    type: 'integer',
    default: 0,
    min: 0,
    description: 'Seconds that pods may take to end for --eviction-soft.',
  },
  'eviction-pressure-transition-period': {
    type: 'duration',
    default: 300_000,
    description: "How long the node's conditions stay after it has enough again.",
  },
  'shutdown-grace-period': {
    type: 'duration',
    default: 0,
    description: 'How long a shutdown of the machine waits for pods to end; needs systemd-logind. 0: it does not.',
  },
  'shutdown-grace-period-critical-pods': {
    type: 'duration',
    default: 0,
    description: 'The last part of --shutdown-grace-period, in which critical pods end.',
  },
  'enable-system-log-handler': {
    type: 'boolean',
    default: true,
    description: 'Serve /var/log at /logs/; hollow nodes never do.',
  },
  'pod-manifest-path': {
    type: 'string',
    description:
      'File, or folder of files, of static pods: the node runs them itself, and shows them in the API by mirrors.',
  },
  'pod-infra-container-image': {
    type: 'string',
    default: 'registry.k8s.io/pause:3.10',
    description: "The runtime's own image of pods' sandboxes, which is not removed.",
  },
  'tls-cert-file': { type: 'string', description: 'Serving certificate; default: a self-signed one.' },
  'tls-private-key-file': { type: 'string', description: 'Its private key.' },
  'cert-dir': {
    type: 'string',
    description: 'Folder of the certificates that the kubelet makes or is issued; default: pki in --root-dir.',
  },
  'rotate-certificates': {
    type: 'boolean',
    default: false,
    description:
      "Ask the API server for client certificates by CertificateSigningRequests: a first one in place of the kubeconfig's, others before it ends.",
  },
  'rotate-server-certificates': {
    type: 'boolean',
    default: false,
    description:
      'Ask for serving certificates likewise, in place of --tls-cert-file. Somebody has to approve these requests.',
  },
  'client-ca-file': {
    type: 'string',
    description: 'CA of the certificates that callers of the kubelet API must have.',
  },
  'authentication-token-webhook': {
    type: 'boolean',
    default: false,
    description: 'Ask the API server whose the bearer tokens of callers are.',
  },
  'authorization-mode': {
    type: 'string',
    default: 'AlwaysAllow',
    values: ['AlwaysAllow', 'Webhook'],
    description: 'Webhook: the API server is asked what a caller of the kubelet API may do.',
  },
  'node-status-update-frequency': {
    type: 'duration',
    default: 10_000,
    description: 'How often the node is looked at.',
  },
  'cluster-dns': {
    type: 'list',
    description:
      'Addresses of the DNS of pods. With --container-runtime=process one, ADDRESS:PORT, that pods find in $NARU_DNS.',
  },
  'cluster-domain': { type: 'string', default: 'cluster.local', description: 'Domain of names in the cluster.' },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1',
    description: 'HOST or HOST:PORT of /healthz and /metrics over plain HTTP; empty: none.',
  },
  'healthz-port': {
    type: 'integer',
    default: 10_248,
    min: 0,
    max: 65_535,
    description: 'Its port, where not given there.',
  },
  cleanup: {
    type: 'boolean',
    default: false,
    description: 'Stop the pods of this node, unmount their volumes, and exit.',
  },
  'cleanup-grace-period': {
    type: 'duration',
    description:
      "With --cleanup: the longest time for pods to stop; default: each pod's grace period. 0 kills them at once.",
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof flags>;

function invalid(flag: string, value: string, why: string): UsageError {
  return new UsageError(`invalid argument ${JSON.stringify(value)} for "--${flag}" flag: ${why}`);
}

function parseIP(flag: string, value: string): string {
  if (parseIp(value) === undefined) throw invalid(flag, value, 'must be an IP address');
  return value;
}

function parseLabels(values: readonly string[] | undefined): Record<string, string> {
  return Object.fromEntries(
    (values ?? []).map((each) => {
      const [, key, value] = /^([^=]+)=(.*)$/u.exec(each) ?? [];
      if (key === undefined || value === undefined) throw invalid('node-labels', each, 'must be key=value');
      return [key, value];
    }),
  );
}

/** Room for thousands of ordinary pods: nothing of it is used. */
const hollowCapacity = { cpu: '4k', memory: '16Ti', 'ephemeral-storage': '64Ti' };

function isAmount(text: string): boolean {
  try {
    parseQuantity(text);
    return !text.startsWith('-');
  } catch {
    return false;
  }
}

function parseCapacity(values: readonly string[] | undefined): Record<string, string> {
  return Object.fromEntries(
    (values ?? []).map((each) => {
      const [, name, quantity = ''] = /^([^=]+)=(.+)$/u.exec(each) ?? [];
      if (name === undefined || !isAmount(quantity)) throw invalid('node-capacity', each, 'must be resource=quantity');
      return [name, quantity];
    }),
  );
}

const taintEffects = ['NoSchedule', 'PreferNoSchedule', 'NoExecute'];

function parseTaints(values: readonly string[] | undefined): Taint[] {
  return (values ?? []).map((each) => {
    const [, key, value, effect] = /^([^=:]+)(?:=([^:]*))?:(\w+)$/u.exec(each) ?? [];
    if (key === undefined || effect === undefined || !taintEffects.includes(effect))
      throw invalid(
        'register-with-taints',
        each,
        `must be key=value:effect, the effect one of ${taintEffects.join(', ')}`,
      );
    return { key, effect, ...(value === undefined ? {} : { value }) };
  });
}

async function readServingCertificate(values: Values): Promise<DynamicTls | undefined> {
  const tls = await DynamicTls.ofFiles({ cert: values['tls-cert-file'], key: values['tls-private-key-file'] });
  const { cert, key } = tls.current;
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('required flags: --tls-cert-file and --tls-private-key-file go together');
  return cert === undefined ? undefined : tls;
}

/** What was issued, once there is something. */
async function storedCertificate(store: CertificateStore): Promise<DynamicTls> {
  const read = async (): Promise<TlsMaterial> => (await store.read()) ?? {};
  return new DynamicTls(await read(), read);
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
    throw invalid('container-runtime-endpoint', endpoint, 'must be unix:///PATH');
  const runtime = endpoint === undefined ? (values['container-runtime'] as RuntimeName) : ('remote' as const);
  const clusterDNS = (values['cluster-dns'] ?? []).map((each) => {
    const { host, port } = parseHostPort('cluster-dns', each, { defaultPort: DNS_PORT });
    return { host: parseIP('cluster-dns', host), port };
  });
  const elsewhere = clusterDNS.find(({ port }) => port !== DNS_PORT);
  // A resolv.conf has no ports.
  if (runtime === 'remote' && elsewhere !== undefined)
    throw invalid('cluster-dns', formatHostPort(elsewhere), `must be on port ${DNS_PORT}`);
  const rootDir = resolve(values['root-dir']);
  return {
    runtime,
    dnsServer: clusterDNS[0] === undefined ? undefined : formatHostPort(clusterDNS[0]),
    containerRuntimeEndpoint: endpoint ?? DEFAULT_ENDPOINT,
    linux: {
      clusterDNS: clusterDNS.map(({ host }) => host),
      clusterDomain: values['cluster-domain'],
      cgroupRoot: values['cgroup-root'],
      resolvConf: values['resolv-conf'],
      seccompProfileRoot: join(rootDir, 'seccomp'),
    },
  };
}

/** @throws UsageError */
function imageOptions(values: Values) {
  const [high, low] = [values['image-gc-high-threshold'], values['image-gc-low-threshold']];
  if (low >= high) throw invalid('image-gc-low-threshold', String(low), 'must be below --image-gc-high-threshold');
  return {
    imageGC: {
      highThresholdPercent: high,
      lowThresholdPercent: low,
      keepsImported: values['keep-imported-images'],
      minAgeMs: values['minimum-image-ttl-duration'],
    },
    podInfraContainerImage: values['pod-infra-container-image'],
  };
}

/** @throws UsageError */
function evictionPolicy(values: Values): EvictionPolicy {
  const parse = (flag: 'eviction-hard' | 'eviction-soft', graces?: ReadonlyMap<string, number>): Threshold[] => {
    try {
      return parseThresholds(values[flag] ?? [], graces);
    } catch (error) {
      throw invalid(flag, (values[flag] ?? []).join(), error instanceof Error ? error.message : String(error));
    }
  };
  const graces = new Map(
    (values['eviction-soft-grace-period'] ?? []).map((each) => {
      const [, signal = '', text = ''] = /^([\w.]+)=(.+)$/u.exec(each) ?? [];
      const ms = parseDuration(text);
      if (ms === undefined) throw invalid('eviction-soft-grace-period', each, 'must be SIGNAL=DURATION');
      return [signal, ms] as const;
    }),
  );
  const soft = parse('eviction-soft', graces);
  const without = soft.find(({ signal }) => !graces.has(signal));
  if (without !== undefined) throw invalid('eviction-soft', without.signal, 'needs an --eviction-soft-grace-period');
  return {
    thresholds: [...parse('eviction-hard'), ...soft],
    transitionMs: values['eviction-pressure-transition-period'],
    maxPodGraceSeconds: values['eviction-max-pod-grace-period'],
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

function nodeOptions(values: Values) {
  const nodeIP = parseIP('node-ip', values['node-ip']);
  const podCIDR = values['pod-cidr'] === '' ? undefined : values['pod-cidr'];
  if (podCIDR !== undefined && parseCidr(podCIDR)?.family !== 4)
    throw invalid('pod-cidr', podCIDR, 'must be an IPv4 CIDR');
  const runtime = runtimeOptions(values);
  return {
    nodeName: (values['hostname-override'] ?? hostname()).toLowerCase(),
    nodeIP,
    labels: parseLabels(values['node-labels']),
    taints: parseTaints(values['register-with-taints']),
    rootDir: resolve(values['root-dir']),
    address: values.address === undefined ? nodeIP : parseIP('address', values.address),
    port: values.port,
    maxPods: values['max-pods'],
    podCIDR,
    ...runtime,
    ...imageOptions(values),
    eviction: evictionPolicy(values),
    shutdown: shutdownPolicy(values),
    systemLogFolder: values['enable-system-log-handler'] && runtime.runtime !== 'hollow' ? '/var/log' : undefined,
    staticPodPath: values['pod-manifest-path'] === undefined ? undefined : resolve(values['pod-manifest-path']),
    capacity: {
      ...(runtime.runtime === 'hollow' ? hollowCapacity : {}),
      ...parseCapacity(values['node-capacity']),
    },
    statusUpdateMs: values['node-status-update-frequency'],
    path: process.env['PATH'] ?? '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  };
}

const certDirOf = (values: Values): string => values['cert-dir'] ?? join(resolve(values['root-dir']), 'pki');

async function validPair(store: CertificateStore | undefined): ReturnType<CertificateStore['read']> {
  const pair = await store?.read();
  return pair === undefined || lifeOf(pair).endMs < systemClock.now() ? undefined : pair;
}

/**
 * A parent with an IPC channel receives `{ progress }` and `{ error }` lines, and may send `{ graceSeconds }` to shorten the stop.
 * SIGINT and SIGTERM shorten it too. @returns the exit status
 */
async function runCleanup(values: Values, context: { readonly logger: Logger; readonly signal: AbortSignal }) {
  const { logger, signal } = context;
  const { kubeconfig, 'cleanup-grace-period': graceMs } = values;
  const store = values['rotate-certificates'] ? new CertificateStore(certDirOf(values), 'kubelet-client') : undefined;
  const access = { ...context, clock: systemClock, readPair: async () => await validPair(store) };
  const api =
    kubeconfig === undefined
      ? undefined
      : await followKubeconfig(kubeconfig, access).catch((error: unknown) =>
          logger.warn({ err: error }, 'cannot read the kubeconfig, stopping without the API'),
        );
  // Without its parent, nothing keeps a new kubelet from starting beside this process.
  process.on('disconnect', () => process.exit(1));
  const send = async (message: object): Promise<unknown> =>
    await new Promise((sent) => (process.send === undefined ? sent(undefined) : process.send(message, sent)));
  let sending: Promise<unknown> = Promise.resolve();
  const errors = await cleanUp({
    ...nodeOptions(values),
    runtimeVersion: '',
    clock: systemClock,
    logger,
    client: api === undefined ? undefined : new RestClient({ ...api, userAgent: 'kubelet' }),
    onShorten(shorten) {
      if (graceMs !== undefined) shorten(graceMs / 1000);
      process.on('message', ({ graceSeconds }: { readonly graceSeconds: number }) => shorten(graceSeconds));
      signal.addEventListener('abort', () => shorten(0));
    },
    report(progress) {
      logger.info({ progress }, 'cleanup');
      sending = send({ progress });
    },
  });
  for (const error of errors) {
    logger.error({ err: error }, 'cleanup failed');
    sending = send({ error });
  }
  await sending;
  return errors.length === 0 ? 0 : 1;
}

void runMain({
  name: 'kubelet',
  description: 'Runs the pods of this node.',
  flags,
  async start(values, { logger, signal }): Promise<Component> {
    if (values.cleanup) process.exit(await runCleanup(values, { logger, signal }));
    const options = nodeOptions(values);
    if (values.kubeconfig === undefined) throw new UsageError('required flag: --kubeconfig');
    const health = healthAddress(values);
    const certDir = certDirOf(values);
    const issuedStore = new CertificateStore(certDir, 'kubelet-client');
    const clientStore = values['rotate-certificates'] ? issuedStore : undefined;
    const serverStore = values['rotate-server-certificates']
      ? new CertificateStore(certDir, 'kubelet-server')
      : undefined;
    const tls = serverStore === undefined ? await readServingCertificate(values) : await storedCertificate(serverStore);
    const clientCAFile = values['client-ca-file'] ?? '';
    const clientCA = clientCAFile === '' ? undefined : await DynamicTls.ofFiles({ ca: clientCAFile });
    const context = { clock: systemClock, logger, signal };
    for (const each of [tls, clientCA]) void each?.follow(context, signal);
    const readPair = async (): ReturnType<typeof validPair> => await validPair(clientStore);
    const authenticateByWebhook = values['authentication-token-webhook'];
    const authorizeByWebhook = values['authorization-mode'] === 'Webhook';
    const { kubeconfig, 'bootstrap-kubeconfig': bootstrapKubeconfig } = values;
    if (bootstrapKubeconfig !== undefined)
      await bootstrapIdentity({
        ...context,
        kubeconfig,
        bootstrapKubeconfig,
        nodeName: options.nodeName,
        store: issuedStore,
      });
    const api = { ...(await followKubeconfig(kubeconfig, { ...context, readPair })), userAgent: 'kubelet' };
    const client = new RestClient(api);
    const rotate = (store: CertificateStore | undefined, purpose: 'client' | 'server', used?: DynamicTls): void => {
      if (store === undefined) return;
      const { nodeName, nodeIP } = options;
      const hosts = purpose === 'client' ? [] : [nodeName, nodeIP];
      const onRotated = async (): Promise<unknown> => await used?.refresh();
      const manager = { client, store, purpose, hosts, nodeName, onRotated, random: Math.random, ...context };
      void new CertificateManager(manager).run(signal);
    };
    rotate(clientStore, 'client', api.tls);
    rotate(serverStore, 'server', tls);
    const heartbeatClient = new RestClient({
      ...api,
      connections: 2,
      leavesFailingServer: true,
      timeoutMs: Math.min(options.statusUpdateMs, RENEW_MS),
    });
    const kubelet = new Kubelet({
      ...options,
      client,
      heartbeatClient,
      directApiAccess:
        options.runtime === 'process' ? { server: api.server, lowestBindablePort: lowestBindablePort() } : undefined,
      tls,
      certDir,
      clientCA,
      authenticateByWebhook,
      authorizeByWebhook,
      logger,
    });
    const healthServer =
      health === undefined ? undefined : new HealthServer({ ...health, registry: kubelet.registry, logger });
    await healthServer?.start();
    await kubelet.start();
    return {
      async [Symbol.asyncDispose]() {
        await kubelet[Symbol.asyncDispose]();
        await healthServer?.[Symbol.asyncDispose]();
        await Promise.all([client[Symbol.asyncDispose](), heartbeatClient[Symbol.asyncDispose]()]);
      },
    };
  },
});
