// One cluster on a small disk, in a directory that other users can enter and whose path is too long for a socket.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmod, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { eventually, ProcessCluster, runProgram, type Result } from '@naru/testkit';
import { ControlClient } from '../../../packages/naru/src/supervisor/control/control-client.ts';
import { rerunUnshared } from '../../containers/private-namespaces.ts';
import { fillDisk } from '../full-disk.ts';

rerunUnshared(['--mount']);

await using place = await ProcessCluster.create();
const disk = join(place.dataDir, 'disk');
const dataDir = join(disk, "it's my projects", 'x'.repeat(100));
await mkdir(disk);
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'disk', disk]);
await mkdir(dataDir, { recursive: true, mode: 0o755 });
await chmod(place.dataDir, 0o755);
await using _disk = {
  async [Symbol.asyncDispose]() {
    await naru('reset');
    execFileSync('umount', [disk]);
  },
};
const control = new ControlClient(dataDir);
const patient = { deadlineMs: 90_000 };

/** Each command has another TMPDIR, as under cron, sudo and systemd. */
async function naru(name: string, ...args: readonly string[]): Promise<Result & { readonly output: string }> {
  const [program, ...rest] = place.command(name, ...args).slice(0, -1);
  const env = { ...process.env, TMPDIR: join(place.dataDir, randomBytes(4).toString('hex')) };
  await mkdir(env.TMPDIR);
  const result = await runProgram(program ?? '', [...rest, '--data-dir', dataDir], { env, allowFailure: true });
  return { ...result, output: result.stdout + result.stderr };
}

const up = async (...flags: readonly string[]) => await naru('up', '--detach', ...flags);
const kubectl = async (...args: readonly string[]): Promise<string> =>
  (await runProgram('kubectl', [`--kubeconfig=${dataDir}/admin.kubeconfig`, ...args])).stdout;

async function encryptionFlag(name: string, keys: readonly string[]): Promise<string> {
  const providers = keys.map((key) => ({ secretbox: { keys: [{ name: key, secret: btoa(key.repeat(32)) }] } }));
  const resources = [{ resources: ['secrets'], providers }];
  const file = join(place.dataDir, name);
  await writeFile(
    file,
    JSON.stringify({ apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration', resources }),
  );
  return `--extra-config=apiserver.encryption-provider-config=${file}`;
}

await t.test(
  'two concurrent `naru up` commands start one cluster, and the printed commands work in a shell',
  async (t) => {
    const audit = join(place.dataDir, 'audit.json');
    await writeFile(
      audit,
      JSON.stringify({ apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules: [{ level: 'Metadata' }] }),
    );
    const flags = [
      `--port-base=${place.portBase}`,
      '--kv=1',
      '--apiservers=1',
      '--nodes=1',
      await encryptionFlag('a', ['a']),
    ];
    flags.push(`--extra-config=apiserver.audit-policy-file=${audit},apiserver.audit-log-path=-`);
    const results = await Promise.all([up(...flags), up(...flags)]);
    t.match(results, [{ code: 0 }, { code: 0 }]);
    const output = results.map((each) => each.output).join('');
    t.notMatch(output, 'killed');
    const lines = ['curl', 'export'].map((word) => new RegExp(`^  ${word} .*`, 'mu').exec(output)?.[0]);
    const { stdout } = await runProgram('sh', ['-ec', [...lines, 'kubectl get nodes -o name'].join('\n')]);
    t.match(stdout, /"NodeList"[^]*node\/node-1\n$/u);
    t.match(await up('--nodes=2'), {
      code: 0,
      stdout: /already running/u,
      stderr: /not applied.*\n {2}--nodes: 1 -> 2/u,
    });
  },
);

await t.test('other users cannot read any file that contains a credential', async (t) => {
  await kubectl('create', 'secret', 'generic', 'old', '--from-literal=k=v');
  const nobody = ['--reuid=65534', '--regid=0', '--clear-groups'];
  const find = ['find', dataDir, '-type', 'f', '-readable', '-printf', '%P '];
  const { stdout } = await runProgram('setpriv', [...nobody, ...find], { allowFailure: true, cwd: '/' });
  t.strictSame(stdout.trim().split(' ').toSorted(), ['.gitignore', 'naru.reserve', 'ownership.json', 'processes.json']);
});

await t.test(
  'a supervisor without its socket still locks the data directory, and status reports its PID',
  async (t) => {
    const { supervisorPid } = await control.status();
    const socket = join(dataDir, 'naru.sock');
    execFileSync('mv', [socket, `${socket}.moved`]);
    t.match(await naru('status'), { code: 1, stderr: containing(`is locked by process ${supervisorPid},`) });
    execFileSync('mv', [`${socket}.moved`, socket]);
  },
);

await t.test('a full disk stops only the store, which recovers when space is freed', async (t) => {
  const talk = 'while echo line; do sleep 0.05; done';
  await kubectl('run', 'talker', '--image=host', '--command', '--', 'sh', '-c', talk);
  await kubectl('wait', '--for=condition=Ready', 'pod/talker', '--timeout=90s');
  const pids = async (): Promise<unknown> =>
    (await control.status()).processes
      .filter(({ name }) => name.startsWith('apiserver') || name.startsWith('kubelet'))
      .map(({ pid }) => pid);
  const before = await pids();
  const blob = join(place.dataDir, 'blob');
  await writeFile(blob, randomBytes(900_000));
  {
    await using _full = await fillDisk(disk);
    for (const name of ['a', 'b', 'c'])
      await kubectl('create', 'configmap', name, `--from-file=${blob}`).catch(() => undefined);
    // The member exits, unless the last block of its log has room for the alarm.
    await eventually(
      async () =>
        ((await control.status()).processes[0]?.restarts ?? 0) > 2 ||
        (await naru('status')).output.includes('alarm NOSPACE'),
      patient,
    );
    t.match((await naru('status')).stderr, /^the disk of .* is full/u);
  }
  await eventually(async () => await kubectl('create', 'configmap', `after-${Date.now()}`), patient);
  t.strictSame(await pids(), before);
  const logged = async (): Promise<number> => (await kubectl('logs', 'talker')).length;
  const length = await logged();
  await eventually(async () => (await logged()) > length, patient);
  t.equal(await kubectl('get', 'pod', 'talker', '-o=jsonpath={..restartCount}'), '0');
});

await t.test('`down` works on a full disk, and `up` reports the full disk', async (t) => {
  {
    await using _full = await fillDisk(disk);
    t.match(await naru('down'), { code: 0, stdout: /stopped\n$/u });
  }
  await using _full = await fillDisk(disk);
  t.match(await up(), { code: 1, stderr: /^naru: the disk of .* is full[^\n]*\n$/u });
});

await t.test('a change that a component rejects, or that makes data unreadable, is not saved', async (t) => {
  const saved = await readFile(join(dataDir, 'cluster.json'), 'utf8');
  t.match(await up('--extra-config=kubelet.max-pod=50'), { code: 2, stderr: /unknown flag: --max-pod/u });
  for (const flag of [
    '--extra-config=',
    await encryptionFlag('b', ['b']),
    '--extra-config=apiserver.etcd-prefix=/other',
  ])
    t.match(await up(flag), { code: 1, stderr: /would make \d+ stored objects? unreadable/u }, flag);
  t.equal(await readFile(join(dataDir, 'cluster.json'), 'utf8'), saved);
});

await t.test('a component that cannot start is reported immediately, with its error and the remedy', async (t) => {
  const { code, output } = await up('--timeout=10m', '--extra-config=scheduler.config=/absent');
  t.equal(code, 1);
  t.match(
    output,
    /scheduler exited \(exit status 2\); its last error: .*\/absent[^]*--extra-config scheduler.config-\n/u,
  );
});

await t.test('a later --extra-config keeps earlier settings, and an encryption key can be rotated', async (t) => {
  const { code, stdout } = await up(
    '--extra-config=kubelet.max-pods=50,scheduler.config-',
    await encryptionFlag('ba', ['b', 'a']),
  );
  t.equal(code, 0);
  t.match(stdout, containing('changed --extra-config kubelet.max-pods: (not set) -> 50\n'));
  t.equal(await kubectl('get', 'secret', 'old', '-o=jsonpath={.data.k}'), btoa('v'));
  t.match(await readFile(join(dataDir, 'cluster.json'), 'utf8'), /audit-log-path/u);
  await rm(join(dataDir, 'logs'), { recursive: true });
  t.match(await naru('restart', 'scheduler'), { code: 0 }, 'a process starts even if its log cannot be opened');
});
