import t from '@naru/testkit/tap';
import { givenFlags, parseFlags, tlsPolicyOf, UsageError } from '@naru/component';
import { parseConfig, withOrigins, type Configured } from '../src/config.ts';
import { flags, toCleanupOptions, toOptions } from '../src/flags.ts';
import { chooseNodeIP } from '../src/node/default-node-ip.ts';

function parse(fields: object, ...argv: readonly string[]): Configured {
  const file = { apiVersion: 'kubelet.config.k8s.io/v1beta1', kind: 'KubeletConfiguration', ...fields };
  return parseConfig(JSON.stringify(file), '/etc/node', givenFlags(flags, argv));
}

const thresholdsOf = (fields: object): readonly string[] =>
  toCleanupOptions(parse({ failSwapOn: false, ...fields }).values).node.eviction?.thresholds.map(
    ({ signal, value }) => `${signal}<${value}`,
  ) ?? [];

await t.test("an empty file has Kubernetes' defaults, which are stricter than those of the flags", async (t) => {
  t.match(parse({}).values, {
    address: '0.0.0.0',
    'anonymous-auth': false,
    'authentication-token-webhook': true,
    'authorization-mode': 'Webhook',
    'cluster-domain': '',
    'container-runtime-endpoint': 'unix:///run/containerd/containerd.sock',
    'fail-swap-on': true,
  });
});

await t.test('fields become flag values', async (t) => {
  const { values, ignored } = parse({
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false, cacheTTL: '5s' } },
    authorization: { webhook: { cacheAuthorizedTTL: '6s' } },
    seccompDefault: true,
    clusterDNS: ['10.0.0.1', '10.0.0.2'],
    evictionSoft: { 'memory.available': '1Gi' },
    evictionSoftGracePeriod: { 'memory.available': '1m' },
    imageGCLowThresholdPercent: 0,
    maxPods: 7,
    podPidsLimit: 100,
    registerWithTaints: [
      { key: 'a', effect: 'NoSchedule' },
      { key: 'b', value: 'c', effect: 'NoExecute' },
    ],
    shutdownGracePeriod: '1m30s',
    systemReserved: { cpu: '100m', memory: '1Gi' },
  });
  t.match(values, {
    'anonymous-auth': true,
    'authentication-token-webhook': false,
    'authentication-token-webhook-cache-ttl': 5000,
    'authorization-webhook-cache-authorized-ttl': 6000,
    'seccomp-default': true,
    'cluster-dns': ['10.0.0.1', '10.0.0.2'],
    'eviction-soft': ['memory.available<1Gi'],
    'eviction-soft-grace-period': ['memory.available=1m'],
    'image-gc-low-threshold': 0,
    'max-pods': 7,
    'pod-max-pids': 100,
    'register-with-taints': ['a:NoSchedule', 'b=c:NoExecute'],
    'shutdown-grace-period': 90_000,
    'system-reserved': ['cpu=100m', 'memory=1Gi'],
  });
  t.same(ignored, []);
});

await t.test('zero values and null mean the default, but health port 0 disables the endpoint', async (t) => {
  const { values } = parse({ port: 0, maxPods: null, nodeStatusUpdateFrequency: '0s', address: '', healthzPort: 0 });
  t.match(values, {
    port: 10_250,
    'max-pods': 110,
    'node-status-update-frequency': 10_000,
    address: '0.0.0.0',
    'healthz-bind-address': '',
  });
  t.equal(parse({ healthzPort: 0 }, '--healthz-port=1').values['healthz-bind-address'], '127.0.0.1');
});

await t.test("relative paths start at the file's directory, and those of flags do not", async (t) => {
  const fields = { staticPodPath: '../pods', tlsCertFile: 'a', authentication: { x509: { clientCAFile: 'ca.crt' } } };
  t.match(parse({ ...fields, resolvConf: '' }, '--tls-cert-file=b').values, {
    'pod-manifest-path': '/etc/pods',
    'client-ca-file': '/etc/node/ca.crt',
    'tls-cert-file': 'b',
    'resolv-conf': '',
  });
});

await t.test('a flag replaces its field, even with its default value; feature gates are merged', async (t) => {
  const fields = { maxPods: 7, clusterDNS: ['10.0.0.1'], featureGates: { A: true, B: true } };
  const { values } = parse(fields, '--max-pods=110', '--cluster-dns=10.0.0.2', '--feature-gates=B=false');
  t.same([values['max-pods'], values['cluster-dns']], [110, ['10.0.0.2']]);
  t.same(values['feature-gates'], ['A=true', 'B=true', 'B=false']);
  const other = parse({ containerRuntimeEndpoint: 'unix:///a' }, '--container-runtime=hollow').values;
  t.same([toCleanupOptions(other).runtime.name, other['fail-swap-on']], ['hollow', false]);
});

await t.test(
  'hard eviction thresholds replace the defaults unless they are merged; 0% and 100% disable one',
  async (t) => {
    t.equal(thresholdsOf({}).length, 5);
    t.same(thresholdsOf({ evictionHard: {} }), []);
    const evictionHard = { 'memory.available': '1Gi', 'nodefs.available': '100%', 'imagefs.available': '0%' };
    t.same(thresholdsOf({ evictionHard }), ['memory.available<1Gi']);
    t.same(thresholdsOf({ evictionHard, mergeDefaultEvictionSettings: true }), [
      'memory.available<1Gi',
      'nodefs.inodesFree<5%',
      'imagefs.inodesFree<5%',
    ]);
  },
);

await t.test('disk pressure may evict small pods too, unless --spare-small-pods is given', async (t) => {
  const sparesSmallPods = (...argv: readonly string[]) =>
    toCleanupOptions(parseFlags(flags, argv)).node.eviction?.sparesSmallPods;
  t.same([sparesSmallPods(), sparesSmallPods('--spare-small-pods')], [false, true]);
});

await t.test('the settings for log rotation and parallel pulls apply, with the rules of Kubernetes', async (t) => {
  const optionsOf = (fields: object, ...argv: readonly string[]) =>
    toCleanupOptions(parse({ failSwapOn: false, ...fields }, ...argv).values).runtime;
  const logs = {
    containerLogMaxSize: '1Mi',
    containerLogMaxFiles: 2,
    containerLogMaxWorkers: 3,
    containerLogMonitorInterval: '4s',
  };
  t.match(optionsOf(logs), { logRotation: { maxBytes: 1 << 20, maxFiles: 2, maxWorkers: 3, intervalMs: 4000 } });
  t.match(optionsOf(logs, '--container-log-max-size=-1'), { logRotation: { maxBytes: Infinity } });
  for (const [fields, maxParallelPulls] of [
    [{}, 1],
    [{ maxParallelImagePulls: 3 }, 3],
    [{ serializeImagePulls: false }, Infinity],
  ] as const)
    t.match(optionsOf(fields), { maxParallelPulls });
  for (const [fields, message] of [
    [{ serializeImagePulls: true, maxParallelImagePulls: 2 }, /cannot be larger than 1/u],
    [{ maxParallelImagePulls: 0 }, /at least 1/u],
    [{ containerLogMaxFiles: 1 }, /at least 2/u],
    [{ containerLogMaxSize: '10 MB' }, /must be a quantity/u],
    [{ containerLogMonitorInterval: '1s' }, /at least 3s/u],
  ] as const)
    t.throws(() => optionsOf(fields), { name: 'UsageError', message });
});

await t.test('unknown and unimplemented fields are reported, unless they ask for nothing new', async (t) => {
  const { ignored } = parse({
    failSwapon: false,
    'authentication.anonymous.enabled': true,
    syncFrequency: '60s',
    fileCheckFrequency: '1s',
    cpuManagerPolicy: 'static',
    cpuCFSQuota: false,
    memorySwap: { swapBehavior: 'LimitedSwap' },
    topologyManagerPolicy: 'none',
    readOnlyPort: 0,
    httpCheckFrequency: '0s',
    crashLoopBackOff: {},
  });
  t.same(ignored, [
    'failSwapon',
    '"authentication.anonymous.enabled"',
    'fileCheckFrequency',
    'cpuManagerPolicy',
    'cpuCFSQuota',
    'memorySwap.swapBehavior',
  ]);
});

await t.test('an invalid file is refused with the name of the field', async (t) => {
  for (const [fields, message] of [
    [{ kind: 'Pod' }, /expected KubeletConfiguration/u],
    [{ maxPods: '7' }, /maxPods: must be an integer/u],
    [{ authentication: true }, /authentication: must be an object/u],
    [{ systemReserved: { cpu: 1 } }, /systemReserved\.cpu: must be a string/u],
    [{ imageMinimumGCAge: '2 days' }, /imageMinimumGCAge: must be a duration/u],
    [{ port: 70_000 }, /at most 65535 \(in the configuration file, port sets --port\)/u],
    [{ authorization: { mode: 'RBAC' } }, /authorization\.mode sets --authorization-mode/u],
    [{ registerNode: false }, /registerNode: only true is supported/u],
    [{ enableServer: false }, /enableServer: only true is supported/u],
  ] as const)
    t.throws(() => parse(fields), { name: 'UsageError', message });
  const { origins } = parse({ clusterDNS: ['x'], maxPods: 7 }, '--max-pods=1');
  t.match(withOrigins(new UsageError('--cluster-dns, --max-pods'), origins), {
    message: /\(in the configuration file, clusterDNS sets --cluster-dns\)$/u,
  });
});

await t.test("the node's IP is that of its name, or else of the default route's interface", async (t) => {
  const interfaces = {
    lo: ['127.0.0.1', '::1'],
    eth0: ['169.254.0.2', '192.0.2.1', '2001:db8::1'],
    eth1: ['198.51.100.1', 'fe80::1', '2001:db8:1::1'],
  };
  const route = (name: string, metric: number, mask = '00000000'): string =>
    `${name}\t00000000\t010200C0\t0003\t0\t0\t${metric}\t${mask}\t0\t0\t0`;
  const zero = '0'.repeat(32);
  const route6 = (name: string, metric: string, length = '00'): string =>
    `${zero} ${length} ${zero} 00 ${zero} ${metric} 00000001 00000000 00000003     ${name}`;
  const IPv4 = [route('eth1', 0, '00000080'), route('eth1', 600), route('eth0', 100)].join('\n');
  const IPv6 = [route6('eth0', '00000000', '01'), route6('eth0', '00000400'), route6('eth1', '000000ff')].join('\n');
  const choose = (family: 'IPv4' | 'IPv6', resolved: string[], routes = { IPv4, IPv6 }): string | undefined =>
    chooseNodeIP({ resolved, interfaces, routes }, family);
  t.equal(choose('IPv4', ['2001:db8::1', '198.51.100.1']), '198.51.100.1');
  t.equal(choose('IPv6', ['198.51.100.1', '2001:db8::1']), '2001:db8::1');
  t.equal(choose('IPv4', ['127.0.0.1', '203.0.113.1']), '192.0.2.1');
  t.equal(choose('IPv6', ['::1', 'fe80::1']), '2001:db8:1::1');
  t.equal(choose('IPv4', [], { IPv4: '', IPv6 }), '2001:db8:1::1', 'the family is only a preference');
  t.equal(choose('IPv4', [], { IPv4: '', IPv6: route6('lo', 'ffffffff') }), undefined);
});

await t.test('a dual-stack --node-ip cannot include an unspecified address', async (t) => {
  for (const pair of ['192.0.2.1,::', '0.0.0.0,2001:db8::1'])
    await t.rejects(toOptions(parseFlags(flags, [`--node-ip=${pair}`])), {
      message: /cannot include 0\.0\.0\.0 or ::/u,
    });
});

await t.test("cipher suites are given by Go's names", async (t) => {
  const suites = [
    'TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256',
    'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256',
    'TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA',
    'TLS_RSA_WITH_AES_256_GCM_SHA384',
    'TLS_AES_128_GCM_SHA256',
  ];
  t.same(tlsPolicyOf({ 'tls-min-version': 'VersionTLS12', 'tls-cipher-suites': suites }), {
    minVersion: 'TLSv1.2',
    ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305:ECDHE-RSA-AES256-SHA:AES256-GCM-SHA384',
  });
  t.same(tlsPolicyOf({ 'tls-min-version': 'VersionTLS12', 'tls-cipher-suites': ['TLS_AES_128_GCM_SHA256'] }), {
    minVersion: 'TLSv1.3',
  });
  t.throws(
    () => tlsPolicyOf({ 'tls-min-version': 'VersionTLS12', 'tls-cipher-suites': ['AES256-SHA'] }),
    /unknown or unsupported cipher suite/u,
  );
});
