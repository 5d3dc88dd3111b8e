import { randomBytes } from 'node:crypto';
import { globSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { ProcessCluster, runProgram } from '@naru/testkit';
import { ensureRestic } from '../../scripts/programs.ts';
import { compareSides, none, type Side } from '../compare.ts';
import { print } from '../machine.ts';
import { ResultTable, type Row } from '../row.ts';

const ROUNDS = 3;
const FILES_PER_DIRECTORY = 500;
/** One file in this many changes between two backups. */
const CHANGED_ONE_IN = 100;
const TIMEOUT_MS = 3_600_000;
const KIB = 1024;
const names = ['idle', 'changed', 'busy', 'restore'];

const usage = `usage: npm run bench -- backup [--quick] [--only NAME[,NAME…]] [--files N] [--file-bytes N]

Compares \`naru backup --rotate\` of one volume with \`restic backup\` of its directory.
NAME: ${names.join(', ')}
--files, --file-bytes: the volume's size; by default 10000 files of 65536 random bytes.
--quick: one round instead of ${ROUNDS}.
`;

/** The pod appends to a file while the file `busy` exists. */
const script = 'cd "$NARU_ROOT/data"; while sleep 0.1; do if [ -e busy ]; then date >> log; fi; done';
const pod = {
  terminationGracePeriodSeconds: 1,
  containers: [
    {
      name: 'main',
      image: 'host',
      command: ['sh', '-c', script],
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
    },
  ],
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
};
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };

/** Starts the pod and its claim. @returns the volume's directory */
async function createVolume(cluster: ProcessCluster): Promise<string> {
  const items = Object.entries({ PersistentVolumeClaim: claim, Pod: pod }).map(([kind, spec]) => ({
    apiVersion: 'v1',
    kind,
    metadata: { name: 'data' },
    spec,
  }));
  await cluster.kubectlResult(['apply', '-f', '-'], {
    input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  });
  await cluster.kubectl('wait', 'pod/data', '--for=condition=Ready');
  const [volume] = globSync(join(cluster.dataDir, 'node-1', 'local-volumes', 'pvc-*'));
  if (volume === undefined) throw new Error('the claim has no directory');
  return volume;
}

function writeTree(volume: string, { files, fileBytes }: Readonly<Record<'files' | 'fileBytes', number>>): void {
  for (let i = 0; i < files; i++) {
    const path = join(volume, String(Math.floor(i / FILES_PER_DIRECTORY)), String(i));
    if (i % FILES_PER_DIRECTORY === 0) mkdirSync(dirname(path));
    writeFileSync(path, randomBytes(fileBytes));
  }
}

const filesIn = (dir: string): readonly string[] =>
  readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((each) => each.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));

/** Runs `work`. @returns its seconds, and the KiB of the files that it has added to a repository */
async function costOf(repository: string, work: () => Promise<unknown>): Promise<Record<'time' | 'added', number>> {
  const before = new Set(filesIn(repository));
  const startedMs = performance.now();
  await work();
  const time = (performance.now() - startedMs) / 1000;
  const added = filesIn(repository).filter((each) => !before.has(each));
  return { time, added: added.reduce((sum, each) => sum + statSync(each).size, 0) / KIB };
}

export async function benchBackup(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      quick: { type: 'boolean', default: false },
      only: { type: 'string', default: names.join() },
      files: { type: 'string', default: '10000' },
      'file-bytes': { type: 'string', default: '65536' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return void process.stdout.write(usage);
  const only = values.only.split(',');
  const size = { files: Number(values.files), fileBytes: Number(values['file-bytes']) };
  if (!only.every((each) => names.includes(each)) || !Object.values(size).every((each) => each > 0))
    throw new Error(`invalid option\n${usage}`);

  const program = await ensureRestic();
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-bench-backup-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const [credentials, password] = [join(dir, 'credentials'), randomBytes(20).toString('hex')];
  await writeFile(credentials, `RESTIC_PASSWORD=${password}\n`, { mode: 0o600 });
  const repositories = { ours: join(dir, 'naru'), theirs: join(dir, 'restic') };
  const backupFlags = [`--backup-to=${repositories.ours}`, `--backup-credentials=${credentials}`];
  const flags = ['--kv=1', '--apiservers=1', '--nodes=1', '--backup-interval=0', ...backupFlags];
  const cluster = stack.use(await ProcessCluster.start({ flags, commandTimeoutMs: TIMEOUT_MS }));
  const env = {
    RESTIC_REPOSITORY: repositories.theirs,
    RESTIC_PASSWORD: password,
    RESTIC_CACHE_DIR: join(dir, 'cache'),
  };
  const restic = async (...words: readonly string[]): Promise<unknown> =>
    await runProgram(program, ['--quiet', ...words], { env, timeoutMs: TIMEOUT_MS });
  await restic('init');
  const volume = await createVolume(cluster);

  const backUp = async (side: Side): Promise<Record<string, number>> => {
    let output = '';
    const cost = await costOf(repositories[side], async () => {
      if (side === 'theirs') return await restic('backup', volume);
      const { code, stdout, stderr } = await cluster.naruResult('backup', '--rotate');
      output = stdout + stderr;
      if (code !== 0) throw new Error(output);
      return output;
    });
    for (const [problem] of output.matchAll(/not consistent.*/gu)) print(`  ${problem}`);
    return { ...cost, pause: Number(/paused for ([\d.]+)s/u.exec(output)?.[1] ?? 0) };
  };
  /** @param change runs before each round */
  const compare = async (work: string, rounds: number, change?: () => void): Promise<readonly Row[]> => {
    const figures = await compareSides(rounds, async (side) => {
      if (side === 'ours') change?.();
      return await backUp(side);
    });
    const { time = none, added = none, pause = none } = figures;
    return [
      { work: `${work}: time`, unit: 's', ...time },
      { work: '  added to the repository', unit: 'KiB', ...added },
      ...(pause.ours === 0 ? [] : [{ work: '  pause of the pod', unit: 's', ours: pause.ours }]),
    ];
  };

  const rounds = values.quick ? 1 : ROUNDS;
  const rows = stack.use(new ResultTable({ ours: 'naru', theirs: 'restic by hand' }));
  // A day's first backup also prunes and checks the repository.
  await backUp('ours');
  rows.push(...(await compare('empty volume', rounds)));
  writeTree(volume, size);
  await runProgram('sync', ['--file-system', volume], { timeoutMs: TIMEOUT_MS });
  const files = filesIn(volume);
  const change = (): void => {
    for (const [i, path] of files.entries())
      if (i % CHANGED_ONE_IN === 0) writeFileSync(path, randomBytes(statSync(path).size));
  };
  rows.push(...(await compare(`first backup of ${files.length} files`, 1)));
  if (only.includes('idle')) rows.push(...(await compare('second backup, no change', rounds)));
  if (only.includes('changed')) rows.push(...(await compare('second backup, 1% of the files changed', rounds, change)));
  if (only.includes('busy')) {
    await writeFile(join(volume, 'busy'), '');
    rows.push(...(await compare('the same while the pod writes', rounds, change)));
  }
  if (only.includes('restore')) {
    await cluster.kubectl('delete', 'pod', 'data');
    await backUp('ours');
    await backUp('theirs');
    const restored = join(dir, 'restored');
    const restore = {
      ours: async () => await cluster.naru('volume', 'restore', 'default/data'),
      theirs: async () => await restic('restore', 'latest', `--target=${restored}`),
    };
    const { time = none } = await compareSides(1, async (side) => await costOf(repositories[side], restore[side]));
    await runProgram('diff', ['-rq', `${volume}.before-restore`, volume], { timeoutMs: TIMEOUT_MS });
    rows.push({ work: 'restore: time', unit: 's', ...time });
  }
}
