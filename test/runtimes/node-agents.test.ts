// Container nodes on an ordinary host: private mounts, umask 077 and systemd-resolved. The host is a mount and a network namespace
// without a route out.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { cidrContains, parseCidr, parseIp, type Node, type Pod } from '@naru/api';
import { readMounts, removeTree, unmountTree } from '@naru/node';
import { eventually, ProcessCluster, reservePortBase } from '@naru/testkit';
import { containerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { makeBundles } from '@naru/bundler';
import { BUSYBOX_IMAGE as image, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { isUnshared, rerunUnshared } from '../containers/private-namespaces.ts';

const programs = await requireContainerd(t);
// Reserved on the host's network, because the cgroups that are named after it are host-wide.
const portBase = isUnshared() ? Number(process.env['PORT_BASE']) : (await reservePortBase()).portBase;
rerunUnshared(['--net', '--mount'], { PORT_BASE: String(portBase) });

const UPLINK = '198.51.100.1';
const deadline = { deadlineMs: 120_000 };
const root = join(import.meta.dirname, '..', '..');
const network = containerNetwork({ portBase, nodes: 2 });
const scratch = mkdtempSync(join(tmpdir(), 'naru-agents-'));
const sh = (script: string): string => execFileSync('sh', ['-ec', script], { encoding: 'utf8', cwd: scratch });

await writeBusyboxImage(join(scratch, 'image.tar'), { name: image, busybox: programs.busybox });
// An overlay on /etc, because /etc/resolv.conf may be a link into /run.
sh(`ip link set lo up; ip address add ${UPLINK}/32 dev lo
  iptables -t nat -A OUTPUT -d 127.0.0.53 -p udp --dport 53 -j DNAT --to-destination ${UPLINK}
  for each in /run /var/log; do mount -t tmpfs -o mode=755 tmpfs $each; done
  mkdir -p /run/etc/upper /run/etc/work /run/systemd/resolve layout host/from-host host/from-pod
  mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
  rm -f /etc/resolv.conf
  printf 'nameserver 127.0.0.53\\noptions edns0\\noptions timeout:2\\nsearch .\\n' > /etc/resolv.conf
  echo nameserver ${UPLINK} > /run/systemd/resolve/resolv.conf
  echo of the host > /var/log/syslog
  tar -xf image.tar -C layout`);
const internet = spawn(
  process.execPath,
  [join(import.meta.dirname, '..', 'containers', 'small-internet.ts'), UPLINK, 'layout'],
  {
    cwd: scratch,
    stdio: ['ignore', 'pipe', 'inherit'],
  },
);
await once(internet.stdout, 'data');

const privateMounts = readMounts().map(({ id }) => id);
const sharedByNaru = (): readonly string[] =>
  readMounts().flatMap(({ id, path, peerGroup }) => (peerGroup && privateMounts.includes(id) ? [path] : []));

const flags = ['--kv=1', '--apiservers=1', '--nodes=2', '--runtime=containerd'];
// Before the umask changes, because other tests read the bundles as another user.
await makeBundles(root);
const umask = process.umask(0o077);
const cluster = await ProcessCluster.start({ portBase, flags, commandTimeoutMs: 300_000 });
t.teardown(async () => {
  process.umask(umask);
  internet.kill();
  await cluster[Symbol.asyncDispose]();
  await unmountTree(scratch);
  await removeTree(scratch);
});
await cluster.naru('load', join(scratch, 'image.tar'));

function pod(name: string, spec: object = {}, container: object = {}): object {
  const containers = [{ name: 'c', image, command: ['sh', '-c', `echo ${name}; exec httpd -f`], ...container }];
  const defaults = { nodeName: 'node-1', terminationGracePeriodSeconds: 1, containers };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { ...defaults, ...spec } };
}

/** A pod with hostPath volumes, given as volume mounts whose `path` is the hostPath. It defaults to the `mountPath`. */
function agent(
  name: string,
  mounts: readonly { mountPath: string; path?: string; type?: string; [field: string]: unknown }[],
  { spec, container }: { readonly spec?: object; readonly container?: object } = {},
): object {
  const volumes = mounts.map(({ mountPath, path = mountPath, type }, i) => ({
    name: `v${i}`,
    hostPath: { path, type },
  }));
  const volumeMounts = mounts.map(({ path: _path, type: _type, ...mount }, i) => ({ name: `v${i}`, ...mount }));
  return pod(name, { volumes, ...spec }, { volumeMounts, ...container });
}

const get = async <T>(name: string): Promise<T> => JSON.parse(await cluster.kubectl('get', name, '-o', 'json')) as T;
const exec = async (name: string, script: string): Promise<string> =>
  (await cluster.kubectl('exec', name, '--', 'sh', '-ec', script)).trim();

async function start(...items: readonly object[]): Promise<void> {
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await eventually(async () => await cluster.kubectlResult(['apply', '-f', '-'], { input }), deadline);
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod', '--all', '--timeout=180s').catch(async () => {
    throw new Error(await cluster.kubectl('get', 'events', '--field-selector=type=Warning'));
  });
}

await t.test('a non-root container reads its files, binds port 80 and pings', async (t) => {
  const securityContext = { runAsUser: 1000, runAsGroup: 1000 };
  const volumes = [{ name: 'c', configMap: { name: 'c', items: [{ key: 'a', path: 'sub/a' }] } }];
  await start(
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'c' }, data: { a: 'one' } },
    pod('user', { securityContext, volumes }, { volumeMounts: [{ name: 'c', mountPath: '/c' }] }),
    agent('created', [{ mountPath: '/d', path: join(scratch, 'a', 'b'), type: 'DirectoryOrCreate' }]),
    pod('node-network', { hostNetwork: true }, { command: ['sleep', '3000'] }),
    pod('default-dns', { dnsPolicy: 'Default', nodeName: 'node-2' }),
  );
  const files =
    '/c/sub/a /etc/hosts /etc/hostname /etc/resolv.conf /var/run/secrets/kubernetes.io/serviceaccount/token';
  t.match(await exec('user', `cat ${files}`), /^one# Kubernetes-managed/u);
  t.match(await exec('user', 'netstat -ltn'), /:80 /u);
  const sysctls = 'cd /proc/sys/net/ipv4; cat ip_unprivileged_port_start ping_group_range';
  t.equal(await exec('user', sysctls), '0\n0\t2147483647');
  t.equal(await exec('node-network', sysctls), '1024\n1\t0', "the node's network namespace is unchanged");
  t.equal(await exec('created', 'stat -c %a /d'), '755');
  for (const each of ['admin.kubeconfig', 'pki/ca.key', 'node-1', 'logs/kubelet-1.log'])
    t.equal(statSync(join(cluster.dataDir, each)).mode & 0o027, 0, `${each} is private`);
});

await t.test('without egress, dnsPolicy: Default resolves through cluster-dns', async (t) => {
  for (const name of ['default-dns', 'node-network']) {
    const lookUp = async (): Promise<string> =>
      await exec(name, 'nslookup -type=a kubernetes.default.svc.cluster.local');
    t.match(await eventually(lookUp, deadline), containing(network.kubernetesServiceIp), name);
  }
});

await t.test("a log collector finds its own node's logs", async (t) => {
  const logs = [{ mountPath: '/var/log', readOnly: true }];
  const directories = ['/var/log/pods', '/var/log/containers'].map((mountPath) => ({ mountPath, type: 'Directory' }));
  await start(
    agent('whole', logs),
    agent('parts', [...directories, { mountPath: '/links', path: '/var/log', subPath: 'containers' }], {
      spec: { nodeName: 'node-2' },
    }),
  );
  const { metadata, status } = await get<Pod>('pod/user');
  const link = `/var/log/containers/user_default_c-${status?.containerStatuses?.[0]?.containerID?.split('://')[1]}.log`;
  t.match(await eventually(async () => await exec('whole', `cat ${link}`), deadline), /Z stdout F user$/u);
  t.equal(await exec('whole', `readlink ${link}`), `/var/log/pods/default_user_${metadata.uid}/c/0.log`);
  t.equal(await exec('whole', 'cat /var/log/syslog'), 'of the host');
  await t.rejects(exec('whole', 'touch /var/log/pods/x'), /Read-only/u);
  const ofNode2 = async (directory: string): Promise<boolean> =>
    (await exec('parts', `cat ${directory}/* | cut -d ' ' -f 4`)) === 'default-dns\nparts';
  for (const each of ['/var/log/containers', '/links']) await eventually(async () => await ofNode2(each), deadline);
  t.strictSame(readdirSync('/var/log/pods'), [], 'the host has only the mount point');
  await cluster.kubectl('delete', 'pod', 'user');
  await eventually(async () => !(await exec('whole', 'ls /var/log/containers')).includes('user_'), deadline);
});

await t.test('mounts propagate in both directions', async (t) => {
  t.strictSame(sharedByNaru(), [], 'mount propagation is unchanged until a pod needs it');
  const path = join(scratch, 'host');
  await start(
    agent('follows', [{ mountPath: '/d', path, mountPropagation: 'HostToContainer' }], {
      spec: { nodeName: 'node-2' },
    }),
    agent('mounts', [{ mountPath: '/d', path, mountPropagation: 'Bidirectional' }], {
      container: { securityContext: { privileged: true } },
    }),
  );
  sh('mount -t tmpfs tmpfs host/from-host; echo host > host/from-host/file');
  await exec('mounts', 'mount -t tmpfs tmpfs /d/from-pod; echo pod > /d/from-pod/file');
  t.equal(await exec('follows', 'cat /d/*/file'), 'host\npod');
  t.equal(sh('cat host/from-pod/file'), 'pod\n');
  sh('umount host/from-host host/from-pod');
});

await t.test('a CSI driver works with the standard paths in its manifest', async (t) => {
  const calls = join(scratch, 'calls');
  const programFiles = ['/lib', '/lib64', '/usr', root, dirname(dirname(process.execPath))].filter((each) =>
    existsSync(each),
  );
  const mounts = [
    ...Array.from(new Set(programFiles), (mountPath) => ({ mountPath })),
    { mountPath: calls, type: 'FileOrCreate' },
    { mountPath: '/var/lib/kubelet/plugins_registry', type: 'Directory' },
    { mountPath: '/var/lib/kubelet/pods', type: 'Directory', mountPropagation: 'Bidirectional' },
  ];
  const command = [process.execPath, join(import.meta.dirname, 'csi-driver.ts'), '/var/lib/kubelet', calls, '--mount'];
  const driver = 'disk.example.com';
  await start(
    {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'CSIDriver',
      metadata: { name: driver },
      spec: { attachRequired: false, volumeLifecycleModes: ['Ephemeral'] },
    },
    agent('driver', mounts, { container: { command, securityContext: { privileged: true } } }),
    pod('reader', { volumes: [{ name: 'v', csi: { driver } }] }, { volumeMounts: [{ name: 'v', mountPath: '/d' }] }),
  );
  t.equal(await exec('reader', 'cat /d/file'), 'from the driver');
  await cluster.kubectl('delete', 'pod', 'reader');
  t.equal(readFileSync(calls, 'utf8'), 'unpublish\n');
});

await t.test('pods get addresses from the new CIDR of a deleted node', async (t) => {
  await cluster.kubectl('delete', 'pod', 'parts', 'follows', 'driver', 'created', 'whole', 'node-network');
  const podCIDR = async (): Promise<string> => (await get<Node>('node/node-2')).spec?.podCIDR ?? '';
  const recovers = async (change: () => Promise<unknown>): Promise<void> => {
    const former = await podCIDR();
    await change();
    await eventually(async () => {
      const [text, { status }] = [await podCIDR(), await get<Pod>('pod/default-dns')];
      const [cidr, address] = [parseCidr(text), parseIp(status?.podIP ?? '')];
      if (text === former || cidr === undefined || address === undefined || !cidrContains(cidr, address)) return false;
      return await exec('mounts', `timeout 2 wget -qO- http://${status?.podIP}/etc/hostname | grep default-dns`);
    }, deadline);
    t.notMatch(sh(`ip -n ${network.nodes[1]?.namespace} route`), former, 'the former CIDR is free for another node');
  };
  await recovers(async () => await cluster.kubectl('delete', 'node', 'node-2'));
  await recovers(async () => {
    await cluster.naru('kill', 'node-2');
    t.not(sharedByNaru().length, 0, 'node-1 still needs shared mounts');
    await cluster.kubectl('delete', 'node', 'node-2');
    await cluster.naru('restart', 'node-2');
  });
});

await t.test("down restores the propagation of the host's mounts", async (t) => {
  await cluster.kubectl('delete', 'pod', 'default-dns');
  await cluster.naru('down');
  t.strictSame(sharedByNaru(), []);
  t.strictSame(
    readdirSync('/run').filter((each) => each.startsWith('naru')),
    [],
  );
});

await t.test("with egress, image pulls and dnsPolicy: Default reach systemd-resolved's servers", async (t) => {
  await cluster.up(['--egress', '--insecure-registry=registry.example']);
  await start(pod('pulled', { dnsPolicy: 'Default' }, { image: 'registry.example/busybox:1' }));
  t.equal(await exec('pulled', 'cat /etc/resolv.conf'), `nameserver ${UPLINK}\noptions edns0 timeout:2`);
  t.match(await exec('pulled', 'nslookup -type=a site.example'), new RegExp(`site.example\\s+Address: ${UPLINK}`, 'u'));
});
