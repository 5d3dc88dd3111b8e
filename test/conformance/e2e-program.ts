// Runs upstream's `e2e.test` of Kubernetes 1.20. README.md lists the files that it needs.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

/** How much of a failed test's output is kept. */
const LINES_KEPT = 300;

export const conformanceFile = (name: string): string => join(process.env['CONFORMANCE'] ?? '/opt/conformance', name);

export interface Outcome {
  readonly name: string;
  readonly result: 'PASSED' | 'FAILED' | 'not run';
  /** The end of the test's output. */
  readonly output: string;
}

/** Runs the tests with these names one after another, and yields an outcome for each. */
export async function* runE2eTests(names: readonly string[], kubeconfig: string): AsyncGenerator<Outcome> {
  if (names.length === 0) return;
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-conformance-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const child = spawn(
    conformanceFile('e2e.test'),
    [
      '--provider=skeleton',
      `--kubeconfig=${kubeconfig}`,
      `--kubectl-path=${existsSync(conformanceFile('kubectl')) ? conformanceFile('kubectl') : 'kubectl'}`,
      '--kube-api-content-type=application/vnd.kubernetes.protobuf',
      '--node-schedulable-timeout=2m',
      '--disable-log-dump',
      '--ginkgo.noColor',
      `--ginkgo.focus=${names.map((name) => RegExp.escape(name)).join('|')}`,
      '--ginkgo.skip=SKIP-NOTHING',
      `--report-dir=${join(dir, 'report')}`,
    ],
    // Some tests leave temporary directories behind.
    { stdio: ['ignore', 'pipe', 'ignore'], env: { ...process.env, TMPDIR: dir } },
  );
  const exited = once(child, 'exit');
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  stack.defer(async () => {
    process.off('exit', kill);
    kill();
    await exited;
  });
  const pending = new Set(names);
  let lines: string[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    lines = [...lines.slice(1 - LINES_KEPT), line];
    const [, result, escapedName] = /"msg":"(PASSED|FAILED) ((?:[^"\\]|\\.)*)"/u.exec(line) ?? [];
    if (escapedName === undefined) continue;
    const name = JSON.parse(`"${escapedName}"`) as string;
    if (pending.delete(name)) yield { name, result: result === 'PASSED' ? result : 'FAILED', output: lines.join('\n') };
    lines = [];
  }
  await exited;
  for (const name of pending) yield { name, result: 'not run', output: lines.join('\n') };
}
