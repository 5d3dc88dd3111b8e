// The launchers of `naru envtest` and upstream's binaries get the same command lines. Each ends before a server starts.
import { basename, join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { componentMain, runProgram } from '@naru/testkit';
import { ensureEtcd } from '../../scripts/programs.ts';
import { upstreamProgram, withoutUpstream as skip } from './upstream-programs.ts';

const naru = [componentMain('naru'), 'envtest', `--bin-dir=${t.testdir()}`];
const assets = (await runProgram(process.execPath, naru)).stdout.trimEnd();

const common = [
  '',
  '--version=T',
  '--',
  '-- --version',
  '-',
  'word',
  '--no-such-flag',
  '---version',
  '--version=x',
  '-h',
];

async function outcomeOf(program: string, line: string): Promise<string> {
  const args = ['--version', ...line.split(' ').filter((each) => each !== '')];
  const { code, stdout } = await runProgram(program, args, { allowFailure: true });
  if (code !== 0) return 'refused';
  return /^(?:Kubernetes v|etcd Version: |version\.Info\{Major:")(?=\d)/u.exec(stdout)?.[0] ?? 'help';
}

/** Upstream refuses the lines of `onlyNaru`, which work because all of naru's components share one syntax. */
async function compare(
  t: Test,
  upstream: string,
  { same, onlyNaru }: Readonly<Record<'same' | 'onlyNaru', readonly string[]>>,
): Promise<void> {
  const ours = join(assets, basename(upstream));
  for (const line of [...common, ...same]) t.equal(await outcomeOf(ours, line), await outcomeOf(upstream, line), line);
  for (const line of onlyNaru) {
    t.equal(await outcomeOf(upstream, line), 'refused', line);
    t.not(await outcomeOf(ours, line), 'refused', line);
  }
}

await t.test('the kube-apiserver launcher parses flags as Kubernetes 1.34 does', { skip }, async (t) => {
  await compare(t, upstreamProgram('kube-apiserver'), {
    same: [
      '--version=raw',
      '--help=true',
      '--help=false',
      '--cert-dir --help',
      '--cert-dir',
      '--allow_privileged=True',
      '--allow-privileged=yes',
      '--allow-privileged false',
      '--secure_port 0x10',
      '--secure-port=6_443',
      '--secure-port=',
      '-v2',
      '-v=2',
      '-v 2',
      '--api-audiences="a,b",c',
    ],
    onlyNaru: ['-allow-privileged', '--secure-port=1e3', '--request-timeout=5000', '--help --no-such-flag'],
  });
});

await t.test('the etcd launcher parses flags as etcd does', async (t) => {
  await compare(t, await ensureEtcd(), {
    same: [
      '-version',
      '-help',
      '--help --no-such-flag',
      '--name --help',
      '-unsafe-no-fsync=TRUE',
      '--snapshot-count=10_000',
    ],
    onlyNaru: ['--data_dir=x', '--version=raw'],
  });
});
