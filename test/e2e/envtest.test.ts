// `naru envtest`, and its launchers as controller-runtime's envtest runs them. interop/envtest.test.ts does the same from Go.
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import {
  componentMain,
  eventually,
  freePort,
  runProgram,
  selfSignedCertificate,
  TestAuthority,
  type Result,
} from '@naru/testkit';

const directory = await mkdtemp(join(tmpdir(), "naru envtest's $dir-"));
const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
t.teardown(async () => {
  await dispatcher.destroy();
  await rm(directory, { recursive: true, force: true });
});

async function envtest(flags: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Result> {
  return await runProgram(process.execPath, [componentMain('naru'), 'envtest', ...flags], {
    cwd: directory,
    env: { ...process.env, XDG_CACHE_HOME: join(directory, 'cache'), ...env },
    allowFailure: true,
  });
}

async function assetsOf(flags: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await envtest(flags, env);
  if (code !== 0) throw new Error(stderr);
  return stdout.replace(/\n$/u, '');
}

/** Stands for the test process: it runs its arguments as a child, and stays their parent. */
const PARENT = ['/bin/sh', '-c', '"$@"; exit', 'parent'];

/** Starts a launcher in a process group of its own, and waits until `healthUrl` responds with 200. */
async function launch(t: Test, [program = '', ...args]: readonly string[], healthUrl: string): Promise<ChildProcess> {
  const child = spawn(program, args, { detached: true });
  let output = '';
  for (const each of [child.stdout, child.stderr]) each.on('data', (chunk) => (output += String(chunk)));
  t.teardown(() => void child.kill('SIGKILL'));
  await eventually(async () => {
    if (child.exitCode !== null) return true;
    const { statusCode, body } = await request(healthUrl, { dispatcher });
    await body.dump();
    return statusCode === 200;
  });
  if (child.exitCode !== null) throw new Error(`${program} has exited:\n${output}`);
  return child;
}

async function stops(t: Test, child: ChildProcess): Promise<void> {
  child.kill('SIGTERM');
  t.strictSame(await once(child, 'exit'), [0, null], 'SIGTERM ends the program');
  t.throws(() => process.kill(-Number(child.pid), 0), { code: 'ESRCH' }, 'the process group is empty');
}

/** Starts etcd, and writes envtest's files. `startApiserver` takes the flags that a user appends. Each launcher runs under `parent`. */
async function startPlane(t: Test, assets: string, parent: readonly string[] = []) {
  const dir = await mkdtemp(join(directory, 'plane-'));
  const etcdUrl = `http://127.0.0.1:${await freePort()}`;
  const etcdFlags = [
    `--advertise-client-urls=${etcdUrl}`,
    `--data-dir=${dir}/etcd`,
    `--listen-client-urls=${etcdUrl}`,
    // The peer URL of older versions; later ones pick a port.
    '--listen-peer-urls=http://localhost:0',
    '--unsafe-no-fsync=true',
  ];
  const etcd = await launch(t, [...parent, join(assets, 'etcd'), ...etcdFlags], `${etcdUrl}/health`);

  const [servingCa, clientCa] = [await TestAuthority.create('envtest'), await TestAuthority.create('envtest')];
  const pairs = {
    apiserver: await servingCa.issue({ subject: [{ CN: ['localhost'] }], hosts: ['127.0.0.1'] }),
    'sa-signer': await selfSignedCertificate('envtest'),
    admin: await clientCa.issue({ subject: [{ O: ['system:masters'] }, { CN: ['admin'] }] }),
  };
  for (const [name, { cert, key }] of Object.entries(pairs)) {
    await writeFile(join(dir, `${name}.crt`), cert);
    await writeFile(join(dir, `${name}.key`), key);
  }
  await writeFile(join(dir, 'client-cert-auth-ca.crt'), clientCa.cert);
  await writeFile(join(dir, 'ca.crt'), servingCa.cert);
  const port = await freePort();
  const server = `https://127.0.0.1:${port}/`;
  const flags = [
    '--allow-privileged=true',
    '--authorization-mode=RBAC',
    '--bind-address=127.0.0.1',
    `--cert-dir=${dir}`,
    `--client-ca-file=${dir}/client-cert-auth-ca.crt`,
    `--etcd-servers=${etcdUrl}`,
    `--secure-port=${port}`,
    `--service-account-issuer=${server}`,
    `--service-account-key-file=${dir}/sa-signer.crt`,
    `--service-account-signing-key-file=${dir}/sa-signer.key`,
    '--service-cluster-ip-range=10.0.0.0/24',
  ];
  const access = ['--kubeconfig=/dev/null', `--server=${server}`, '--certificate-authority=ca.crt', '--cache-dir=.'];
  return {
    etcd,
    startApiserver: async (...more: readonly string[]) =>
      await launch(t, [...parent, join(assets, 'kube-apiserver'), ...flags, ...more], `${server}healthz`),
    async kubectl(command: string, input = '') {
      const user = command.includes('--token') ? [] : ['--client-certificate=admin.crt', '--client-key=admin.key'];
      const args = [...access, ...user, ...command.split(' ')];
      return (await runProgram(join(assets, 'kubectl'), args, { cwd: dir, input })).stdout;
    },
  };
}

await t.test(
  'concurrent `naru envtest` commands print the same directory, and different options get a different one',
  async (t) => {
    const [first, ...others] = await Promise.all([assetsOf([]), assetsOf([]), assetsOf([])]);
    t.equal(dirname(first), join(directory, 'cache', 'naru', 'envtest'));
    t.strictSame(others, [first, first]);
    t.strictSame(await readdir(first), ['etcd', 'kube-apiserver', 'kubectl']);
    t.not(await assetsOf(['--controllers']), first);
    t.equal(dirname(await assetsOf(['--bin-dir=bin/k8s'])), join(directory, 'bin', 'k8s'), 'the path is absolute');
    t.equal(
      await assetsOf([], { PATH: `${first}${delimiter}${process.env['PATH']}` }),
      first,
      'the directory is the same when it is on the PATH',
    );
  },
);

await t.test('a failing command prints nothing on stdout', async (t) => {
  t.strictSame(await envtest(['--nodes=2']), { code: 2, stdout: '', stderr: 'naru: --nodes requires --controllers\n' });
  const { stderr, ...rest } = await envtest([], { XDG_CACHE_HOME: '/dev/null' });
  t.strictSame(rest, { code: 1, stdout: '' });
  t.match(stderr, /^naru: cannot write the launchers to \/dev\/null\/naru\/envtest: ENOTDIR.*--bin-dir\n$/u);
});

await t.test('the kubectl launcher runs kubectl from the PATH, or reports that it is missing', async (t) => {
  const bin = join(directory, 'programs');
  await mkdir(bin);
  const kubectl = async (): Promise<Result> =>
    await runProgram(join(await assetsOf([], { PATH: 'programs' }), 'kubectl'), ['a b'], { allowFailure: true });
  t.match(await kubectl(), { code: 127, stderr: /^kubectl was not on the PATH .*TEST_ASSET_KUBECTL/u });
  await writeFile(join(bin, 'kubectl'), '#!/bin/sh\necho "got $1"\n');
  await chmod(join(bin, 'kubectl'), 0o755);
  t.strictSame(await kubectl(), { code: 0, stdout: 'got a b\n', stderr: '' });
});

await t.test("the launchers answer envtest's probes, and report unsupported flags", async (t) => {
  const [plain, controllers] = [await assetsOf([]), await assetsOf(['--controllers'])];
  t.match((await runProgram(join(plain, 'etcd'), ['--help'])).stdout, /^\s*--unsafe-no-fsync\b/mu);
  t.match((await runProgram(join(plain, 'etcd'), ['--version'])).stdout, /^etcd Version: 3\.\d+\.\d+\n/u);
  const refusal = async (assets: string, flag: string): Promise<string> => {
    const args = ['--etcd-servers=http://127.0.0.1:0', '--bind-address=127.0.0.1', '--secure-port=0', flag];
    const { code, stderr } = await runProgram(join(assets, 'kube-apiserver'), args, { allowFailure: true });
    return `${code} ${stderr}`;
  };
  for (const assets of [plain, controllers]) {
    t.notMatch((await runProgram(join(assets, 'kube-apiserver'), ['--help'])).stdout, /^\s*--insecure-port\b/mu);
    const version = await runProgram(join(assets, 'kube-apiserver'), ['--allow_privileged=true', '--version']);
    t.match(version.stdout, /^Kubernetes v1\.\d+\.\d+\S*\n$/u);
    t.match(await refusal(assets, '--enable-admission-plugins=AlwaysDeny'), /^2 .*"AlwaysDeny" is not supported\n$/u);
  }
  t.match(await refusal(plain, '--audit-log-format=legacy'), /^2 .*--audit-log-format.*must be one of json\n$/u);
  t.match(await refusal(controllers, '--kubelet-client-key=k'), /^2 .*--kubelet-client-key cannot be used with/u);
});

await t.test('without --controllers, the launchers run only the store and the API server', async (t) => {
  const { etcd, startApiserver, kubectl } = await startPlane(t, await assetsOf([]));
  const apiserver = await startApiserver('--disable-admission-plugins=ServiceAccount');
  t.equal(await kubectl('run web --image=nginx'), 'pod/web created\n');
  t.equal(await kubectl('get nodes,serviceaccounts --output=name'), '');
  await stops(t, apiserver);
  await stops(t, etcd);
});

await t.test('the programs end when the test process is killed', async (t) => {
  const { etcd, startApiserver } = await startPlane(t, await assetsOf([]), PARENT);
  const parents = [etcd, await startApiserver()];
  const pids = parents.map(({ pid }) => Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')));
  const isRunning = (pid: number): boolean =>
    existsSync(`/proc/${pid}`) && !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  t.teardown(() => {
    for (const pid of pids.filter(isRunning)) process.kill(pid, 'SIGKILL');
  });
  t.strictSame(pids.map(isRunning), [true, true]);
  for (const each of parents) each.kill('SIGKILL');
  await t.resolves(eventually(() => assert.deepEqual(pids.filter(isRunning), [])));
});

await t.test('with --controllers, the cluster is usable once it is healthy', async (t) => {
  const { etcd, startApiserver, kubectl } = await startPlane(t, await assetsOf(['--controllers', '--nodes=2']));
  const apiserver = await startApiserver('--disable-admission-plugins=ServiceAccount');
  t.match(await kubectl('get nodes --no-headers'), /^node-1 +Ready .*\nnode-2 +Ready .*\n$/u);
  t.match(await kubectl('get --raw=/readyz?verbose'), /^\[\+\]poststarthook\/start-controllers ok$/mu);
  await kubectl('create deployment web --image=nginx --replicas=2');
  await kubectl('expose deployment web --port=80');
  await kubectl('rollout status deployment/web --timeout=100s');
  await t.resolves(kubectl('logs deployment/web'), 'the API server and the kubelets trust each other');
  await kubectl('wait endpoints/web --for=jsonpath={.subsets[0].addresses[1].ip} --timeout=100s');

  const annotations = { 'kubernetes.io/service-account.name': 'default' };
  const secret = { metadata: { name: 'token', annotations }, type: 'kubernetes.io/service-account-token' };
  await kubectl('create --filename=-', JSON.stringify({ apiVersion: 'v1', kind: 'Secret', ...secret }));
  await kubectl('wait secret/token --for=jsonpath={.data.token} --timeout=100s');
  const token = atob(await kubectl('get secret/token --output=jsonpath={.data.token}'));
  t.match(
    await kubectl(`auth whoami --token=${token}`),
    /system:serviceaccount:default:default/u,
    "a token signed with envtest's key authenticates",
  );
  await stops(t, apiserver);

  const again = await startApiserver();
  await kubectl('run mounted --image=nginx');
  await t.resolves(
    kubectl('wait pod/mounted --for=condition=Ready --timeout=100s'),
    'a pod becomes ready with ServiceAccount admission enabled',
  );
  await stops(t, etcd);
  await stops(t, again);
});
