// The registry flags on a real containerd. The hosts are network namespaces without a route out.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import type { Pod } from '@naru/api';
import { removeTree } from '@naru/node';
import { eventually } from '@naru/testkit';
import { CertificateAuthority } from '../../packages/naru/src/pki/certificate-authority.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { startMachines } from '../containers/machines.ts';

const run = promisify(execFile);
const DEADLINE_MS = 180_000;
const programs = await requireContainerd(t);

const DROP_IN = `[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.other]
runtime_type = "io.containerd.runc.v2"
`;

const { machines, dir, portBase } = await startMachines(t, ['control', 'joined']);

await t.test('nodes pull from mirrors, insecure registries and private CAs', async (t) => {
  await using stack = new AsyncDisposableStack();
  const control = machines.addressOf('control');
  const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('control', ...args);

  await mkdir(join(dir, 'layout'));
  await writeBusyboxImage(join(dir, 'image.tar'), { name: 'any:1', busybox: programs.busybox });
  await run('tar', ['-xf', 'image.tar', '-C', 'layout'], { cwd: dir });
  const ca = await CertificateAuthority.create('registry-ca', Date.now());
  const { cert, key } = await ca.issue(
    { commonName: 'r', hosts: ['localhost', control], usages: ['server'] },
    Date.now(),
  );
  const files = { 'ca.crt': ca.pem.cert, 'tls.crt': cert, 'tls.key': key, 'drop-in.toml': DROP_IN };
  for (const [name, text] of Object.entries(files)) await writeFile(join(dir, name), text);
  const serve = async (address: string, tls: readonly string[] = [], login?: string): Promise<void> => {
    const program = [
      process.execPath,
      join(import.meta.dirname, '..', 'containers', 'small-internet.ts'),
      address,
      'layout',
      ...tls,
    ];
    const child = spawn('nsenter', [`--net=/run/netns/${machines.namespaceOf('control')}`, ...program], {
      cwd: dir,
      env: { ...process.env, LOGIN: login },
    });
    stack.defer(() => void child.kill());
    await once(child.stdout, 'data');
  };
  await serve('127.0.0.1:5000');
  for (const address of ['127.0.0.1:5001', '127.0.0.1:5002', `${control}:5003`, `${control}:5004`])
    await serve(address, ['tls.crt', 'tls.key']);
  const [ownLogin, mirrorLogin] = ['me:first "secret"', 'robot:second-secret'];
  const [registry, mirror, stranger] = [`${control}:5005`, `${control}:5006`, `${control}:5007`];
  for (const [address, login] of [
    [registry, ownLogin],
    [mirror, mirrorLogin],
    [stranger, ownLogin],
  ] as const)
    await serve(address, [], login);
  const auths = { [registry]: { auth: btoa(ownLogin) }, [mirror]: { auth: btoa(mirrorLogin) } };
  await writeFile(join(dir, 'config.json'), JSON.stringify({ auths }));

  const flags = [
    '--registry-mirror=docker.io=http://localhost:4999,docker.io=http://localhost:5000',
    `--registry-mirror=quay.example=https://localhost:5001,joined.example=https://${control}:5003`,
    `--registry-mirror=private.example=http://${mirror},${registry}=http://${stranger},${stranger}=http://${stranger}`,
    `--insecure-registry=localhost:5000,localhost:5002,${registry}`,
    '--registry-credentials=config.json',
    `--registry-ca=localhost:5001=ca.crt,${control}:5003=ca.crt`,
    '--containerd-config=drop-in.toml',
  ];
  const cluster = ['--kv=1', '--apiservers=1', '--nodes=1', '--runtime=containerd', `--port-base=${portBase}`];
  const own = join(dir, 'control', 'containerd-1', 'certs.d');
  await mkdir(join(own, 'own.example'), { recursive: true });
  await writeFile(join(own, 'own.example', 'hosts.toml'), '[host."http://localhost:5000"]\n');
  await mkdir(join(own, 'docker.io'));
  await t.rejects(machines.naru('control', 'up', ...cluster, `--listen=${control}`, ...flags), {
    code: 2,
    stderr: /docker\.io is configured both by a flag and in/u,
  });
  t.notMatch((await readdir('/run/netns')).join(), `naru-${portBase}-`, 'the refused start leaves no namespaces');
  await removeTree(join(own, 'docker.io'));
  // The options are saved with the contents of their files.
  for (const name of ['ca.crt', 'drop-in.toml', 'config.json']) await rm(join(dir, name));
  await machines.naru('control', 'up', '--detach');
  const [, , ...words] = (await machines.naru('control', 'token', 'create')).trim().split(' ');
  await machines.naru('joined', 'join', ...words, '--detach', '--node-name=joined');

  const pulls = {
    'second-mirror': ['node-1', 'busybox:1'],
    'plain-http': ['node-1', 'localhost:5000/a:1'],
    'private-ca': ['node-1', 'localhost:5001/a:1'],
    'mirror-with-ca': ['node-1', 'quay.example/a:1'],
    'unverified-tls': ['node-1', 'localhost:5002/a:1'],
    'own-hosts-file': ['node-1', 'own.example/a:1'],
    'handler-of-drop-in': ['node-1', 'busybox:1', 'other'],
    'inherited-mirror': ['joined', 'joined.example/a:1'],
    'registry-login': ['joined', `${registry}/a:1`],
    'mirror-login': ['joined', 'private.example/a:1'],
    'no-login': ['joined', `${stranger}/a:1`],
    untrusted: ['joined', `${control}:5004/a:1`],
  };
  const items = [
    { apiVersion: 'node.k8s.io/v1', kind: 'RuntimeClass', metadata: { name: 'other' }, handler: 'other' },
    ...Object.entries(pulls).map(([name, [nodeName, image, runtimeClassName]]) => {
      const containers = [{ name: 'c', image, imagePullPolicy: 'Always', command: ['true'] }];
      const spec = { nodeName, runtimeClassName, restartPolicy: 'Never', containers };
      return { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec };
    }),
  ];
  await writeFile(join(dir, 'pods.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await eventually(async () => await kubectl('apply', '-f', 'pods.json'), { deadlineMs: DEADLINE_MS });
  const outcomes = await eventually(
    async () => {
      const pods = (JSON.parse(await kubectl('get', 'pods', '-o', 'json')) as { items: readonly Pod[] }).items;
      const entries = pods.map(({ metadata, status }) => {
        const { terminated, waiting } = status?.containerStatuses?.[0]?.state ?? {};
        const outcome =
          terminated?.reason ?? (waiting?.reason?.includes('Pull') === true ? waiting.message : undefined);
        if (outcome === undefined) throw new Error(`${metadata?.name}: ${JSON.stringify(status)}`);
        return [metadata?.name ?? '', outcome] as const;
      });
      return Object.fromEntries(entries);
    },
    { deadlineMs: DEADLINE_MS },
  );
  const failures: Readonly<Record<string, RegExp>> = {
    untrusted: /x509/u,
    'no-login': /401 Unauthorized|no basic auth credentials/u,
  };
  for (const name of Object.keys(pulls)) t.match(outcomes[name], failures[name] ?? /^Completed$/u, name);
  const visible =
    'cat control/logs/* joined/logs/*; ps -eo args; find control joined -type f -perm /o=r -name "*.toml" -exec cat {} +';
  const shown =
    (await machines.within('control', 'sh', '-c', visible)) +
    (await kubectl('get', 'configmaps,events', '-A', '-o=yaml'));
  t.notMatch(shown, /first \\*"secret|second-secret/u, 'no password is in a log, a command line or a readable file');
});
