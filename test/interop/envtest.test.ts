// A Go operator's test suite (envtest/) runs on `naru envtest`, and on etcd and kube-apiserver to show that its expectations are upstream's.
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { ensureEtcd, ensureKubectl } from '../../scripts/programs.ts';
import { compileGo, skip } from './go-compiler.ts';
import { upstreamProgram, withoutUpstream } from './upstream-programs.ts';

const TIMEOUT_MS = 400_000;

const directory = t.testdir();
const suite = join(directory, 'operator.test');

await compileGo('test', ['-c', '-vet=off', '-o', suite], { cwd: join(import.meta.dirname, 'envtest') });

async function naruAssets(...flags: readonly string[]): Promise<string> {
  const naru = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
  return (await runProgram(process.execPath, [naru, 'envtest', `--bin-dir=${directory}`, ...flags])).stdout.trimEnd();
}

async function upstreamAssets(): Promise<string> {
  const assets = join(directory, 'upstream');
  await mkdir(assets);
  await symlink(await ensureEtcd(), join(assets, 'etcd'));
  await symlink(await ensureKubectl(), join(assets, 'kubectl'));
  // Without these flags, kube-apiserver needs a default route.
  const command = `'${upstreamProgram('kube-apiserver')}' --advertise-address=127.0.0.1 --endpoint-reconciler-type=none`;
  await writeFile(join(assets, 'kube-apiserver'), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  return assets;
}

async function passes(t: Test, env: NodeJS.ProcessEnv, subtests: number): Promise<void> {
  const { stdout } = await runProgram(suite, ['-test.v'], { env: { ...process.env, ...env }, timeoutMs: TIMEOUT_MS });
  t.equal(stdout.match(/--- PASS: TestOperator\//gu)?.length, subtests, 'all subtests pass', { stdout });
}

await t.test('the suite passes on etcd and kube-apiserver', { skip: skip || withoutUpstream }, async (t) => {
  await passes(t, { KUBEBUILDER_ASSETS: await upstreamAssets() }, 5);
});

await t.test('the suite passes on naru envtest', { skip }, async (t) => {
  await passes(t, { KUBEBUILDER_ASSETS: await naruAssets() }, 5);
});

await t.test('with --controllers, workloads run, and dependents and namespaces are deleted', { skip }, async (t) => {
  await passes(t, { KUBEBUILDER_ASSETS: await naruAssets('--controllers'), CONTROLLERS: 'true' }, 7);
});
