import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { missingConformance, conformanceFile } from './upstream-programs.ts';

/** How much of what a program said last is shown where a test failed or did not end: after a failure it tells of all pods. */
const LINES_KEPT = 300;
const program = conformanceFile('e2e.test');
const kubectl = missingConformance('kubectl') === false ? conformanceFile('kubectl') : 'kubectl';
const isSerial = (name: string): boolean => name.includes('[Serial]');

export interface Outcome {
  /** PASSED or FAILED for each test that has run. */
  readonly results: ReadonlyMap<string, string>;
  /** What the programs said last of each test that failed, or that they were at when they were ended. */
  readonly said: readonly string[];
}

interface Where {
  readonly kubeconfig: string;
  /** Aborted when the time is up: what runs then is ended, so that the report names what it waited for. */
  readonly signal: AbortSignal;
}

/** Runs the tests of these names, one after the other. */
async function runShare(names: readonly string[], where: Where & { readonly reportDir: string }): Promise<Outcome> {
  const results = new Map<string, string>();
  const said: string[] = [];
  if (names.length === 0) return { results, said };
  const focus = names.map((name) => RegExp.escape(name)).join('|');
  const child = spawn(
    program,
    [
      '--provider=skeleton',
      `--kubeconfig=${where.kubeconfig}`,
      `--kubectl-path=${kubectl}`,
      '--kube-api-content-type=application/vnd.kubernetes.protobuf',
      '--node-schedulable-timeout=2m',
      '--disable-log-dump',
      '--ginkgo.noColor',
      `--ginkgo.focus=${focus}`,
      '--ginkgo.skip=SKIP-NOTHING',
      `--report-dir=${where.reportDir}`,
    ],
    // Some tests leave temporary directories, which are then removed with the reports.
    { stdio: ['ignore', 'pipe', 'ignore'], env: { ...process.env, TMPDIR: dirname(where.reportDir) } },
  );
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  where.signal.addEventListener('abort', stop, { once: true });
  const exited = once(child, 'exit');
  let lines: string[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    lines = [...lines.slice(1 - LINES_KEPT), line];
    const result = /"msg":"(PASSED|FAILED) ((?:[^"\\]|\\.)*)"/u.exec(line);
    if (result?.[1] === undefined || result[2] === undefined) continue;
    results.set(JSON.parse(`"${result[2]}"`) as string, result[1]);
    if (result[1] === 'FAILED') said.push(lines.join('\n'));
    lines = [];
  }
  await exited;
  if (where.signal.aborted) said.push(lines.join('\n'));
  process.off('exit', stop);
  where.signal.removeEventListener('abort', stop);
  return { results, said };
}

/**
 * Runs upstream's tests of these names on a cluster. Mostly they wait, each in a namespace of its own: so several programs
 * share the list. Serial ones want the nodes for themselves and come last.
 */
export async function runConformanceTests(
  names: readonly string[],
  options: Where & { readonly programs: number },
): Promise<Outcome> {
  const report = await mkdtemp(join(tmpdir(), 'naru-conformance-'));
  const run = async (share: readonly string[], name: string): Promise<Outcome> =>
    await runShare(share, { ...options, reportDir: join(report, name) });
  const [serial, others] = [names.filter(isSerial), names.filter((name) => !isSerial(name))];
  const outcomes = await Promise.all(
    Array.from({ length: options.programs }, async (_, i) => {
      const share = others.filter((_name, at) => at % options.programs === i);
      return await run(share, String(i));
    }),
  );
  outcomes.push(await run(serial, 'serial'));
  await rm(report, { recursive: true, force: true });
  return {
    results: new Map(outcomes.flatMap((each) => [...each.results])),
    said: outcomes.flatMap((each) => each.said),
  };
}

/** The names in these lists of test/conformance. */
export async function readLists(lists: readonly string[]): Promise<readonly string[]> {
  const folder = join(import.meta.dirname, '..', 'conformance');
  const texts = await Promise.all(lists.map(async (each) => await readFile(join(folder, `${each}.txt`), 'utf8')));
  return texts.flatMap((text) => text.split('\n')).filter((line) => line !== '' && !line.startsWith('#'));
}
