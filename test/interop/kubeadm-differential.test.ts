// kubeadm writes certificates, kubeconfigs, manifests and a KubeletConfiguration. Our kubelet starts with that configuration, and runs our
// control plane from those manifests, with their probes. Kubernetes' scheduler and controller manager then get the same flags as ours, and
// their HTTPS ports must answer alike. All of it runs in one network namespace.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import type { Pod } from '@naru/api';
import { readKubeconfig, kubeconfigTls } from '@naru/component';
import { decodeYaml } from '@naru/component/configuration';
import { removeTree } from '@naru/node';
import { eventually, TestAuthority } from '@naru/testkit';
import { Machines } from '../containers/machines.ts';
import { upstreamProgram, withoutUpstream } from './upstream-programs.ts';

const run = promisify(execFile);
const waiting = { deadlineMs: 300_000 };
const NODE = 'control';
const packages = {
  etcd: 'kv-raft',
  'kube-apiserver': 'apiserver',
  'kube-controller-manager': 'controller-manager',
  'kube-scheduler': 'scheduler',
};
const mainOf = (name: string): string => join(import.meta.dirname, '..', '..', 'packages', name, 'src', 'main.ts');
const skip = withoutUpstream === false && process.getuid?.() !== 0 ? 'needs root' : withoutUpstream;

/** Runs kubeadm's offline phases with `root` as its root directory, and moves the absolute paths in their output below it. */
async function generate(machines: Machines, root: string): Promise<void> {
  const apiVersion = 'kubeadm.k8s.io/v1beta4';
  const documents = [
    {
      apiVersion,
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: machines.addressOf(NODE) },
      nodeRegistration: { name: NODE, criSocket: 'unix:///run/absent.sock' },
    },
    {
      apiVersion,
      kind: 'ClusterConfiguration',
      kubernetesVersion: 'v1.34.3',
      // The first node CIDR of this range is the Service range.
      networking: { podSubnet: '127.96.0.0/16', serviceSubnet: '127.96.0.0/24' },
    },
  ];
  await writeFile(join(root, 'kubeadm.yaml'), documents.map((each) => JSON.stringify(each)).join('\n---\n'));
  for (const phase of ['certs all', 'kubeconfig all', 'etcd local', 'control-plane all', 'kubelet-start']) {
    const flags = ['--config=/kubeadm.yaml', `--rootfs=${root}`];
    await machines.within(NODE, upstreamProgram('kubeadm'), 'init', 'phase', ...phase.split(' '), ...flags);
  }
  const manifests = join(root, 'etc/kubernetes/manifests');
  const files = (await readdir(manifests)).map((name) => join(manifests, name));
  for (const file of [...files, join(root, 'var/lib/kubelet/config.yaml')])
    await writeFile(file, (await readFile(file, 'utf8')).replaceAll(/(?<=[= ])\/(?:etc|usr|var)\//gu, `${root}$&`));
}

/** curl's arguments for each kind of client. */
async function credentials(root: string, tokens: Readonly<Record<string, string>>): Promise<Record<string, string[]>> {
  const pair = async (name: string, { cert = '', key = '' }): Promise<string[]> => {
    await writeFile(join(root, `${name}.pem`), `${cert}\n${key}`);
    return ['--cert', join(root, `${name}.pem`)];
  };
  const of = async (name: string): Promise<string[]> => {
    const path = join(root, `etc/kubernetes/${name}.conf`);
    return await pair(name, await kubeconfigTls(path, await readKubeconfig(path)));
  };
  const proxy = join(root, 'etc/kubernetes/pki/front-proxy-client');
  const asProxy = ['--cert', `${proxy}.crt`, '--key', `${proxy}.key`];
  const asMonitor = ['-H', 'X-Remote-User: monitor', '-H', 'X-Remote-Group: system:monitoring'];
  const foreign = await (
    await TestAuthority.create('other')
  ).issue({ subject: [{ O: ['system:masters'] }, { CN: ['x'] }] });
  return {
    anonymous: [],
    'system:masters': await of('super-admin'),
    'a node': await of('kubelet'),
    'another CA': await pair('foreign', foreign),
    'a front proxy': [...asProxy, ...asMonitor],
    'a front proxy without a user': asProxy,
    'proxy headers from a node': [...(await of('kubelet')), ...asMonitor],
    ...Object.fromEntries(Object.entries(tokens).map(([name, token]) => [name, ['--oauth2-bearer', token]])),
  };
}

await t.test("naru's components run from kubeadm's files", { skip }, async (t) => {
  await using stack = new AsyncDisposableStack();
  const root = await mkdtemp(join(tmpdir(), 'naru-kubeadm-'));
  stack.defer(async () => await removeTree(root));
  const machines = stack.use(await Machines.start(root, [NODE]));
  await generate(machines, root);
  await mkdir(join(root, 'bin'));
  for (const [program, name] of Object.entries(packages)) {
    const script = `#!/bin/sh\nexec '${process.execPath}' '${mainOf(name)}' "$@"\n`;
    await writeFile(join(root, 'bin', program), script, { mode: 0o755 });
  }

  const network = `--net=/run/netns/${machines.namespaceOf(NODE)}`;
  const env = { ...process.env, PATH: `${join(root, 'bin')}:${process.env['PATH']}` };
  const start = (...command: readonly string[]): (() => string) => {
    const child = spawn('nsenter', [network, ...command], { env, stdio: ['ignore', 'pipe', 'pipe'] });
    const exited = once(child, 'exit');
    let output = '';
    for (const each of [child.stdout, child.stderr]) each.on('data', (chunk: Buffer) => (output += chunk.toString()));
    stack.defer(async () => {
      child.kill('SIGKILL');
      await exited;
    });
    return () => output;
  };
  const conf = (name: string): string => join(root, `etc/kubernetes/${name}.conf`);
  const [, written = ''] =
    /"(.*)"/u.exec(await readFile(join(root, 'var/lib/kubelet/kubeadm-flags.env'), 'utf8')) ?? [];
  const kubelet = [
    process.execPath,
    mainOf('kubelet'),
    // The arguments of kubeadm's systemd unit. The first node has no bootstrap kubeconfig.
    `--bootstrap-kubeconfig=${conf('bootstrap-kubelet')}`,
    `--kubeconfig=${conf('kubelet')}`,
    `--config=${join(root, 'var/lib/kubelet/config.yaml')}`,
    ...written.split(' '),
    `--root-dir=${join(root, 'var/lib/kubelet')}`,
    '--container-runtime=process',
    '--host-images=*',
    '--eviction-hard=',
  ];
  stack.defer(async () => {
    await run('nsenter', [network, ...kubelet, '--cleanup', '--cleanup-grace-period=0']);
  });
  const kubeletLog = start(...kubelet);

  const kubectl = async (...args: readonly string[]): Promise<string> =>
    await machines.within(NODE, 'kubectl', `--kubeconfig=${conf('super-admin')}`, ...args);
  // `kubeadm init` creates this binding, through which the API server may call kubelets.
  const binding = ['clusterrolebinding', 'admins', '--clusterrole=cluster-admin', '--group=kubeadm:cluster-admins'];
  await eventually(async () => await kubectl('create', ...binding), waiting);
  const pods = await eventually(async () => {
    const { items } = JSON.parse(await kubectl('get', 'pods', '-A', '-o=json')) as { readonly items: readonly Pod[] };
    const ready = items.filter(({ status }) => status?.containerStatuses?.[0]?.ready === true);
    if (ready.length < 4) throw new Error(JSON.stringify(items.map(({ status }) => status)));
    return ready;
  }, waiting).catch((error: unknown) => {
    t.comment(kubeletLog());
    throw error;
  });
  t.same(
    pods.map(({ metadata }) => metadata?.name),
    Object.keys(packages).map((name) => `${name}-${NODE}`),
    'the control plane passes its startup and readiness probes',
  );
  t.notMatch(kubeletLog(), /unsupported fields/u, 'the kubelet ignores no field');

  const get = async (url: string, args: readonly string[] = []): Promise<string> => {
    const output = await machines.within(NODE, 'curl', '-sk', '--noproxy', '*', '-w', '\n%{http_code}', ...args, url);
    const [, body = '', code = ''] = /^(.*)\n(\d+)$/su.exec(output) ?? [];
    return code === '200' || !body.startsWith('{')
      ? code
      : `${code} ${JSON.stringify(Object.entries(JSON.parse(body) as object).toSorted(([a], [b]) => a.localeCompare(b)))}`;
  };
  const passed = await eventually(async () => {
    const metrics = await kubectl('get', '--raw', `/api/v1/nodes/${NODE}/proxy/metrics/probes`);
    const found = [...metrics.matchAll(/^prober_probe_total\{container="([^"]+)".*"Liveness",result="successful"/gmu)];
    return found.length === 4 && found.map(([, name = '']) => name).toSorted();
  }, waiting);
  t.same(passed, Object.keys(packages), 'the control plane passes its liveness probes');
  t.equal(await get('https://127.0.0.1:10250/pods'), '401', 'the kubelet rejects anonymous requests');
  t.equal(await get('http://127.0.0.1:10248/healthz'), '200');
  const podCIDR = await eventually(
    async () => (await kubectl('get', 'node', NODE, '-o=jsonpath={.spec.podCIDR}')) || false,
    waiting,
  );
  t.equal(podCIDR, '127.96.1.0/24', 'the pod CIDR avoids the Service range');

  await kubectl('create', 'serviceaccount', 'monitor');
  await kubectl(
    'create',
    'clusterrolebinding',
    'monitor',
    '--clusterrole=system:monitoring',
    '--serviceaccount=default:monitor',
  );
  await kubectl('create', 'serviceaccount', 'other');
  const clients = await credentials(root, {
    'a token with permission': (await kubectl('create', 'token', 'monitor')).trim(),
    'a token without permission': (await kubectl('create', 'token', 'other')).trim(),
    'an invalid token': 'invalid',
  });
  const answers = async (port: number): Promise<Record<string, string>> => {
    const found: Record<string, string> = {};
    for (const [name, args] of Object.entries(clients))
      for (const path of ['/healthz', '/metrics'])
        found[`${name} ${path}`] = await get(`https://127.0.0.1:${port}${path}`, args);
    return found;
  };
  for (const [program, port, ...more] of [
    ['kube-scheduler', 10_259],
    ['kube-controller-manager', 10_257, `--flex-volume-plugin-dir=${join(root, 'plugins')}`],
  ] as const) {
    const manifest = await readFile(join(root, `etc/kubernetes/manifests/${program}.yaml`), 'utf8');
    const [, ...flags] = (decodeYaml(manifest).value as Pod).spec?.containers[0]?.command ?? [];
    const log = start(upstreamProgram(program), ...flags, ...more, `--secure-port=${port + 100}`);
    await eventually(
      async () => (await get(`https://127.0.0.1:${port + 100}/metrics`, clients['a front proxy'])) === '200',
      waiting,
    ).catch((error: unknown) => {
      t.comment(log());
      throw error;
    });
    const ours = await answers(port);
    t.strictSame(ours, await answers(port + 100), `${program} responds like upstream's`);
    t.match(ours, {
      'anonymous /healthz': '200',
      'anonymous /metrics': /^403 /u,
      'a token with permission /metrics': '200',
    });
  }
});
