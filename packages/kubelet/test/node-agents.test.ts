// The node features that node agents rely on: standard paths, log links, a reachable resolver and a CNI configuration that follows the Node.
import { mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from '@naru/testkit/tap';
import type { Pod, Stored } from '@naru/api';
import { createLogger } from '@naru/component';
import { settle, VirtualClock } from '@naru/testkit';
import { LogLinks } from '../src/log/log-links.ts';
import { podLogDir } from '../src/log/log-path.ts';
import { CniConfigFile } from '../src/node/cni-config-file.ts';
import { parseResolvConf } from '../src/plan/pod-network.ts';
import { NodeMounts } from '../src/pod/node-mounts.ts';
import { nodeResolver } from '../src/pod/node-resolver.ts';
import { sharedHostPathWarnings } from '../src/pod/shared-host-paths.ts';
import { labels, type ContainerStatus, type Mount } from '../src/runtime-service.ts';
import { NodePaths } from '../src/volume/node-paths.ts';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';

const logger = createLogger({ name: 'test', level: 'error' });

await t.test("only the standard paths of a node's directories are redirected", async (t) => {
  const paths = new NodePaths({ rootDir: '/data/n' });
  const redirected = {
    '/var/lib/kubelet/': '/data/n',
    '/var/lib//kubelet/plugins/x/csi.sock': '/data/n/plugins/x/csi.sock',
    '/var/log/pods': '/data/n/pod-logs',
    '/var/log/containers/a.log': '/data/n/container-logs/a.log',
  };
  for (const [path, actual] of Object.entries(redirected)) t.equal(paths.locate(path), actual);
  for (const path of ['/', '/var/log', '/var/log/journal', '/var/log/pods2', '/var/lib/kubelet.old', '/data/n/pods'])
    t.equal(paths.locate(path), path);
  t.strictSame(paths.locateSubPath('/var', 'log/pods/a'), { directory: '/data/n/pod-logs', subPath: 'a' });
  t.equal(new NodePaths({ rootDir: '/var/lib/kubelet/n' }).locate('/var/lib/kubelet/n/a'), '/var/lib/kubelet/n/a');
  t.strictSame(new NodePaths({ rootDir: '/var/lib/kubelet', podLogsDir: '/logs' }).below('/'), []);
});

const hostPathRedirections = ['/run/agent', '/var/log', '/var/lib/kubelet/plugins'].map((standard) => ({
  standard,
  actual: `/own${standard}`,
}));

await t.test("a private directory is redirected once, and does not hide the kubelet's directories", async (t) => {
  const paths = new NodePaths({ rootDir: '/data/n', hostPathRedirections });
  const redirected = {
    '/run/agent/a': '/own/run/agent/a',
    '/var/run/agent/': '/own/run/agent',
    '/var/log/a': '/own/var/log/a',
    '/var/log/pods/a': '/data/n/pod-logs/a',
    '/var/lib/kubelet/plugins': '/data/n/plugins',
  };
  for (const [path, actual] of Object.entries(redirected))
    t.same([paths.locate(path), paths.locate(actual)], [actual, actual]);
  const below = (directory: string): readonly string[] => paths.below(directory).map(({ subPath }) => subPath);
  t.same(below('/own/var/log'), ['pods', 'containers']);
  t.same(below('/var/run'), ['agent']);
});

await t.test('only a DaemonSet that can write to a shared directory gets a warning', async (t) => {
  const paths = new NodePaths({ rootDir: '/data/n', hostPathRedirections });
  const warnings = (hostPath: { path: string; type?: string }, mount: object = {}, kind = 'DaemonSet') => {
    const container = { name: 'c', volumeMounts: [{ name: 'v', mountPath: '/v', ...mount }] };
    const metadata = { ownerReferences: [{ apiVersion: 'apps/v1', kind, name: 'o', uid: 'u', controller: true }] };
    const spec = { containers: [container], volumes: [{ name: 'v', hostPath }] };
    return sharedHostPathWarnings({ apiVersion: 'v1', kind: 'Pod', metadata, spec }, container, paths);
  };
  const state = { path: '/var/lib/state/', type: 'DirectoryOrCreate' };
  t.match(warnings(state), [/--private-host-path \/var\/lib\/state$/u]);
  t.match(warnings({ path: '/' }, { subPath: 'srv' }), [/--private-host-path \/srv$/u]);
  t.same(warnings(state, { readOnly: true }), []);
  t.same(warnings(state, {}, 'ReplicaSet'), []);
  t.same(warnings({ ...state, type: 'Socket' }), []);
  for (const path of ['/', '/dev', '/lib/modules', '/run/xtables.lock', '/var/run/agent', '/var/lib/kubelet/pods'])
    t.same(warnings({ path }), [], path);
});

await t.test('no mount is added where it would propagate to the host or hide a volume', async (t) => {
  using access = new VolumeAccess({ rootDir: '/data/n', clock: new VirtualClock() });
  const mounts = new NodeMounts(new NodePaths({ rootDir: '/data/n' }), access, logger);
  const both = { readonly: false, propagation: 'PROPAGATION_BIDIRECTIONAL' } as const;
  const added = async (...own: readonly (readonly [string, string])[]): Promise<readonly string[]> => {
    const all = own.map(([hostPath, containerPath]): Mount => ({ hostPath, containerPath, ...both }));
    return (await mounts.additionalMounts(all)).map(({ containerPath }) => containerPath);
  };
  const pods = ['/data/n/pods', '/var/lib/kubelet/pods/'] as const;
  t.strictSame(await added(pods), ['/data/n/pods']);
  t.strictSame(await added(pods, ['/data/n', '/var/lib/kubelet']), ['/data/n']);
  t.strictSame(await added(pods, ['/data', '/data']), []);
  t.strictSame(await added(['/data/n/plugins/x', '/csi'], ['/', '/host']), []);
});

await t.test('log links follow the containers, and other files stay', async (t) => {
  const directory = t.testdir({ pods: {}, links: { file: '' } });
  const [pods, links] = [join(directory, 'pods'), join(directory, 'links')];
  const container = (pod: string, id: string): ContainerStatus => {
    const logPath = join(pods, id, 'c', '0.log');
    mkdirSync(dirname(logPath), { recursive: true });
    writeFileSync(logPath, '');
    const of = { [labels.podName]: pod, [labels.podNamespace]: 'ns' };
    return { id, logPath, metadata: { name: 'c' }, labels: of } as unknown as ContainerStatus;
  };
  symlinkSync('/var/log/pods/gone/c/0.log', join(links, 'stale.log'));
  symlinkSync('/elsewhere/0.log', join(links, 'foreign.log'));
  let containers = [container('p', 'a'), container('x'.repeat(253), 'b')];
  const runtime = {
    onContainerEvent: () => () => undefined,
    listContainers: async () => containers,
    containerStatus: async () => await Promise.reject(new Error('unexpected')),
  };
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  new LogLinks({ runtime, directories: { pods, links, isRedirected: true }, clock, logger, signal }).start();
  await settle();
  t.strictSame(readdirSync(links), ['file', 'foreign.log', 'p_ns_c-a.log', `${'x'.repeat(251)}.log`]);
  t.equal(readlinkSync(join(links, 'p_ns_c-a.log')), '/var/log/pods/a/c/0.log');
  containers = [];
  await clock.advance(60_000);
  t.strictSame(readdirSync(links), ['file', 'foreign.log']);
});

await t.test("a pod's log directory has a valid name even if the pod's name is long", async (t) => {
  const metadata = { namespace: 'ns', name: 'x'.repeat(253), uid: 'uid' };
  t.equal(podLogDir('/logs', { metadata } as Stored<Pod>), `/logs/ns_${'x'.repeat(248)}_uid`);
});

await t.test('the options lines of resolv.conf accumulate, and the root domain is not searched', async (t) => {
  const text = 'options ndots:1 edns0\nsearch a\nsearch . b.\noptions ndots:2 rotate\n';
  t.strictSame(parseResolvConf(text), { servers: [], searches: ['b'], options: ['ndots:2', 'edns0', 'rotate'] });
});

await t.test('a pod gets no loopback nameserver from the host', async (t) => {
  const serversOf = (host: string, uplinks: string, more: object = {}): string => {
    const options = { resolvConf: '/etc/resolv.conf', clusterDNS: ['10.96.0.10'], hostNetwork: false, ...more };
    const read = (path: string): string =>
      (path.startsWith('/run/') ? uplinks : host).replaceAll(/\S+/gu, 'nameserver $&\n');
    return nodeResolver(options, read).servers.join(' ');
  };
  t.equal(serversOf('192.0.2.1 2001:db8::1', ''), '192.0.2.1 2001:db8::1');
  t.equal(serversOf('127.0.0.1 ::1 192.0.2.1', ''), '192.0.2.1');
  t.equal(serversOf('127.0.0.53', '192.0.2.2'), '192.0.2.2');
  t.equal(serversOf('127.0.0.53', 'fe80::1%2'), '10.96.0.10');
  t.equal(serversOf('127.0.0.53', '127.0.0.1'), '10.96.0.10');
  t.equal(serversOf('127.0.0.11', '192.0.2.2'), '10.96.0.10');
  t.equal(serversOf('127.0.0.53', '192.0.2.2', { hostNetwork: true }), '127.0.0.53');
  t.equal(serversOf('127.0.0.53', '192.0.2.2', { resolvConf: '/etc/chosen.conf' }), '127.0.0.53');
});

await t.test('the CNI configuration follows the pod CIDR', async (t) => {
  const directory = t.testdir({ net: { '10.244.1.2': 'id', '10.244.2.2': 'id' } });
  const path = join(directory, 'net.conflist');
  const config = (subnet: string): object => ({
    name: 'net',
    plugins: [{ ipam: { dataDir: directory, ranges: [[{ subnet }]] } }, { type: 'portmap' }],
  });
  const file = new CniConfigFile(path);
  file.setPodCIDR('10.244.1.0/24');
  t.strictSame(readdirSync(directory), ['net'], 'the runtime generates a missing file');
  writeFileSync(path, JSON.stringify(config('10.244.1.0/24')));
  file.setPodCIDR('10.244.2.0/24');
  t.strictSame(JSON.parse(readFileSync(path, 'utf8')), config('10.244.2.0/24'));
  const addresses = ['10.244.1.2', '10.244.2.2', '192.0.2.1', ''];
  t.strictSame(
    addresses.filter((ip) => file.isOutdated({ ip, createdAt: 0 })),
    ['10.244.1.2'],
  );
  file.setPodCIDR('10.244.2.0/24,fd00:2::/64');
  t.match(JSON.parse(readFileSync(path, 'utf8')), {
    plugins: [{ ipam: { ranges: [[{ subnet: '10.244.2.0/24' }], [{ subnet: 'fd00:2::/64' }]] } }, { type: 'portmap' }],
  });
  const single = { ip: '10.244.2.2', createdAt: 0 };
  t.ok(file.isOutdated(single), 'a sandbox from before the second family is replaced');
  t.notOk(file.isOutdated({ ...single, additionalIps: ['fd00:2::2'] }));
  t.notOk(file.isOutdated({ ...single, createdAt: Date.now() + 60_000 }), 'but a later one is not replaced forever');
  writeFileSync(path, '{}');
  t.throws(() => file.setPodCIDR('10.244.3.0/24'), /has no ipam\.ranges/u);
});

await t.test("only a pod in the host's network inherits a nameserver that is scoped to an interface", async (t) => {
  const servers = (hostNetwork: boolean): readonly string[] =>
    nodeResolver(
      { resolvConf: '/custom', clusterDNS: [], hostNetwork },
      () => 'nameserver fe80::1%3\nnameserver 192.0.2.53',
    ).servers;
  t.same(servers(true), ['fe80::1%3', '192.0.2.53']);
  t.same(servers(false), ['192.0.2.53']);
});
