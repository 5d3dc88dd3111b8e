/** A cluster's data directory is copied while it runs, and later moved. The same steps for each runtime. */
import { existsSync, globSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, runProgram, type ProcessCluster } from '@naru/testkit';

const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');

function manifests(image: string): string {
  const pod = (name: string, script: string, restartPolicy: string): object => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: {
      restartPolicy,
      terminationGracePeriodSeconds: 1,
      volumes: [{ name: 'v', persistentVolumeClaim: { claimName: 'data' } }],
      containers: [{ name: 'c', image, command: ['sh', '-c', script], volumeMounts: [{ name: 'v', mountPath: '/d' }] }],
    },
  });
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const items = [
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec },
    pod('writer', 'echo started >> d/log; exec sleep 3000', 'Always'),
    pod('done', 'echo finished', 'Never'),
  ];
  return JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
}

/** Each entry with the time of its last change. */
const snapshotOf = (dir: string): readonly string[] =>
  readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isSymbolicLink())
    .map(({ parentPath, name }) => `${join(parentPath, name)} ${statSync(join(parentPath, name)).ctimeMs}`);

/** @param original a running cluster whose only schedulable node is node-1, which has `image` */
export async function copyAndMove(t: Test, original: ProcessCluster, image: string): Promise<void> {
  const [copy, moved] = [`${original.dataDir}-copy`, `${original.dataDir}-moved`];
  const naru = async (dataDir: string, ...args: readonly string[]) =>
    await runProgram(process.execPath, [main, ...args, `--data-dir=${dataDir}`], { allowFailure: true });
  const succeed = async (dataDir: string, ...args: readonly string[]): Promise<void> => {
    const { code, stdout, stderr } = await naru(dataDir, ...args);
    if (code !== 0) throw new Error(`naru ${args.join(' ')}: ${stdout}${stderr}`);
  };
  const kubectl = async (dataDir: string, ...args: readonly string[]): Promise<string> =>
    (await runProgram('kubectl', [`--kubeconfig=${join(dataDir, 'admin.kubeconfig')}`, ...args])).stdout;
  t.teardown(async () => {
    for (const dataDir of [copy, moved]) {
      await naru(dataDir, 'reset');
      rmSync(dataDir, { recursive: true, force: true });
    }
  });

  await original.kubectlResult(['apply', '-f', '-'], { input: manifests(image) });
  await original.kubectl('wait', 'pod/done', '--for=jsonpath={.status.phase}=Succeeded', '--timeout=90s');
  const volume = await original.kubectl('get', 'pvc/data', '--output=jsonpath={.spec.volumeName}');
  const logIn = (dataDir: string): string => join(dataDir, 'node-1', 'local-volumes', volume, 'log');
  const started = async (dataDir: string, times: number): Promise<unknown> =>
    await eventually(() => readFileSync(logIn(dataDir), 'utf8') === 'started\n'.repeat(times), { deadlineMs: 90_000 });
  await started(original.dataDir, 1);

  // A paused store is copied in a consistent state. Temporary files of the other processes may vanish under cp.
  await original.naru('pause', 'kv-1');
  await runProgram('cp', ['-a', original.dataDir, copy], { allowFailure: true });
  await original.naru('resume', 'kv-1');
  // cp has duplicated the mounted volumes into their mount points, where the kubelet deletes no files.
  for (const duplicate of globSync(join(copy, 'node-1/pods/*/volumes/kubernetes.io~local-volume/*/log')))
    rmSync(duplicate);
  const processes = (): string => readFileSync(join(original.dataDir, 'processes.json'), 'utf8');
  const running = processes();
  t.match(await naru(copy, 'down'), { code: 1, stderr: /no cluster is running/u });
  t.equal((await naru(copy, 'up', '--detach')).code, 1, 'the copy does not start while the original runs');
  t.equal(await original.kubectl('exec', 'writer', '--', 'cat', 'd/log'), 'started\n');
  t.equal(processes(), running, "the original's processes are untouched");

  await original.naru('down');
  const before = snapshotOf(original.dataDir);
  for (const file of ['processes.json', 'scheduler.kubeconfig', 'pki/apiserver.crt'])
    writeFileSync(join(copy, file), '');
  await succeed(copy, 'up', '--detach');
  await started(copy, 2);
  t.equal(await kubectl(copy, 'logs', 'done'), 'finished\n');
  await kubectl(copy, 'delete', 'pod/writer', 'pod/done', 'pvc/data');
  await eventually(() => !existsSync(dirname(logIn(copy))), { deadlineMs: 90_000 });
  writeFileSync(join(copy, 'cluster.json'), '');
  await succeed(copy, 'down');
  await succeed(copy, 'reset');
  t.notOk(existsSync(copy), 'down and reset work with a damaged cluster.json');
  t.strictSame(snapshotOf(original.dataDir), before, 'the copy has changed nothing in the original');

  renameSync(original.dataDir, moved);
  await succeed(moved, 'up', '--detach');
  await started(moved, 2);
  t.equal(await kubectl(moved, 'logs', 'done'), 'finished\n', 'logs from before the move are found');
  t.notOk(existsSync(original.dataDir), 'nothing is created at the old path');
}
