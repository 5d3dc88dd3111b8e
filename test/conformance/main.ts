// `npm run test:conformance`: the conformance tests of an e2e.test of any version, or else the recorded lists.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '@naru/component';
import { ProcessCluster } from '@naru/testkit';
import { ensureContainerd, ensurePrograms } from '../../scripts/programs.ts';
import { E2eProgram, isParallel, type Outcome } from './e2e-program.ts';

const root = join(import.meta.dirname, '..', '..');
const usage = `Usage: npm run test:conformance -- [--e2e-test FILE] [--focus REGEXP] [--parallel N] [-- FLAG...]

  --e2e-test FILE  Kubernetes' test binary. Without it, the recorded lists of 1.20 run.
  --focus REGEXP   Run only the conformance tests whose names match.
  --parallel N     With --e2e-test, how many tests run at a time, except for serial ones. (default 4)
  FLAG...          With --e2e-test, more flags for naru up, such as --registry-mirror.`;

async function runBinary(path: string, focus: RegExp, concurrency: number, upFlags: string[]): Promise<number> {
  const program = await E2eProgram.open(path);
  const all = await program.list();
  const names = all.filter((name) => focus.test(name));
  if (names.length === 0) throw new Error(`--focus matches none of the ${all.length} conformance tests`);
  if ((await ensureContainerd()) === undefined) throw new Error('container nodes need root and containerd');
  process.env['PATH'] = await ensurePrograms();
  console.log(`running ${names.length} of ${all.length} conformance tests`);

  mkdirSync(join(root, '.cache', 'logs'), { recursive: true });
  let logs: string | undefined;
  const counts = { PASSED: 0, FAILED: 0, SKIPPED: 0 };
  const report = ({ name, result, output }: Outcome): void => {
    counts[result]++;
    console.log(`${result} ${name}`);
    if (result === 'PASSED') return;
    logs ??= mkdtempSync(join(root, '.cache', 'logs', 'conformance-'));
    const log = join(logs, `${names.indexOf(name)}.log`);
    writeFileSync(log, output);
    console.log(`  log: ${log}`);
  };
  const flags = [...program.clusterFlags, '--runtime=containerd', '--egress', ...upFlags];
  await using cluster = await ProcessCluster.start({ flags });
  const { kubeconfig } = cluster;
  await program.run(names.filter(isParallel), { kubeconfig, concurrency }, report);
  await program.run(
    names.filter((name) => !isParallel(name)),
    { kubeconfig },
    report,
  );
  console.log(`${counts.PASSED} passed, ${counts.FAILED} failed, ${counts.SKIPPED} skipped, ${names.length} total`);
  return counts.PASSED === names.length ? 0 : 1;
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      'e2e-test': { type: 'string' },
      focus: { type: 'string', default: process.env['FOCUS'] ?? '' },
      parallel: { type: 'string' },
      help: { type: 'boolean' },
    },
    allowPositionals: true,
  });
  const { 'e2e-test': file, focus, parallel } = values;
  if (values.help === true) {
    console.log(usage);
    return 0;
  }
  if (file === undefined) {
    if (parallel !== undefined || positionals.length > 0) throw new Error(`--e2e-test is missing\n${usage}`);
    const args = [join(root, 'scripts', 'test.ts'), join(import.meta.dirname, 'recorded-lists.ts')];
    return spawnSync(process.execPath, args, { env: { ...process.env, FOCUS: focus }, stdio: 'inherit' }).status ?? 1;
  }
  if (!/^[1-9]\d?$/u.test(parallel ?? '4')) throw new Error('--parallel must be between 1 and 99');
  // npm changes to the package's directory.
  const path = resolve(process.env['INIT_CWD'] ?? '', file);
  return await runBinary(path, new RegExp(focus, 'u'), Number(parallel ?? 4), positionals);
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 2;
}
