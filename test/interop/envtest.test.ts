// A Go operator's test suite (envtest/) runs on `naru envtest`, and on etcd and kube-apiserver to show that its expectations are upstream's.
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { ensureClientGo, ensureEtcd, ensureKubectl } from '../../scripts/programs.ts';
import { upstreamProgram, withoutUpstream } from './upstream-programs.ts';

const TIMEOUT_MS = 400_000;

const toolchain = await ensureClientGo();
const skip = toolchain === undefined && 'Go and client-go cannot be fetched; that needs micromamba and apt';
const directory = t.testdir();
const suite = join(directory, 'operator.test');

if (toolchain !== undefined) {
  // The compiler flags are those of client-go.test.ts, so that both share the build cache.
  const build = ['test', '-c', '-vet=off', '-gcflags=all=-N -l', '-o', suite];
  const cwd = join(import.meta.dirname, 'envtest');
  await runProgram(toolchain.go, build, { cwd, env: toolchain.env, timeoutMs: TIMEOUT_MS });
}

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
