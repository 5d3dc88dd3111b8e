import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { runProgram } from '@naru/testkit';
import { ensureClientGo } from '../../scripts/programs.ts';
import { checkoutOf } from '../../scripts/earlier-commit.ts';
import { print } from '../machine.ts';
import type { BenchOptions } from '../options.ts';
import type { Row } from '../row.ts';
import type { Exploration } from './explore-process.ts';
import { plantedBugs } from './subject.ts';
import type { Figures } from './test-process.ts';

const root = join(import.meta.dirname, '..', '..');
const BUILD_TIMEOUT_MS = 900_000;
const QUICK_TRIALS = 12;
/** A trial waits for most of its time, so there are more clusters than the two cores of the published figures. */
const CLUSTERS = 3;

/** @returns the path of the executable, in `dir` */
async function buildDatabaseOperator(dir: string): Promise<string> {
  const toolchain = await ensureClientGo();
  if (toolchain === undefined) throw new Error('Go and client-go cannot be fetched; that needs micromamba and apt');
  const program = join(dir, 'database-operator');
  const build = ['build', '-o', program, join(import.meta.dirname, 'database-operator', 'main.go')];
  await runProgram(toolchain.go, build, { env: toolchain.env, timeoutMs: BUILD_TIMEOUT_MS });
  return program;
}

async function explore(exploration: Exploration): Promise<Figures> {
  const args = [join(import.meta.dirname, 'explore-process.ts'), JSON.stringify(exploration)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  print(`  ${exploration.checkout === root ? 'this' : 'the other'} commit, ${exploration.bug ?? 'no bug'}: ${stdout}`);
  return JSON.parse(stdout) as Figures;
}

interface Compared {
  /** A row's figures. */
  readonly of: (name: string) => Required<Pick<Row, 'ours' | 'theirs'>>;
  readonly program: string;
}

/** Explores once on this commit, and once on the other if there is one. */
async function compare(
  exploration: Pick<Exploration, 'subject' | 'bug' | 'trials'>,
  dir: string,
  commit: string | undefined,
): Promise<Compared> {
  const program = exploration.subject === 'database' ? await buildDatabaseOperator(dir) : '';
  const other = commit === undefined ? undefined : await checkoutOf(commit);
  const ours = await explore({ ...exploration, program, checkout: root });
  const theirs = other === undefined ? {} : await explore({ ...exploration, program, checkout: other });
  return { of: (name) => ({ ours: ours[name] ?? Number.NaN, theirs: theirs[name] ?? Number.NaN }), program };
}

/** One exploration already averages over about a hundred trials, so there are no rounds. */
export async function measurePlan(
  subject: Exploration['subject'],
  dir: string,
  { quick, commit }: BenchOptions,
): Promise<readonly Row[]> {
  const exploration = { subject, trials: quick ? QUICK_TRIALS : undefined };
  const { of, program } = await compare(exploration, dir, commit);
  const parallel = await explore({ ...exploration, program, checkout: root, clusters: CLUSTERS });
  const target = quick || commit === undefined ? {} : ({ must: { kind: 'at most', ratio: 0.33 } } as const);
  const work = `explore() of the ${subject} operator, ${quick ? `${QUICK_TRIALS} trials` : 'whole plan'}`;
  return [
    { work, unit: 's', ...of('seconds') },
    {
      work: `  on ${CLUSTERS} clusters, where the commit can`,
      unit: 's',
      ...of('seconds'),
      ours: parallel['seconds'] ?? Number.NaN,
      ...target,
    },
    { work: '  CPU time of the test process', unit: 's', ...of('cpuSeconds') },
    { work: '  trials whose fault happened', unit: 'trials', ...of('trials') },
  ];
}

export async function measureBugs(
  subject: Exploration['subject'],
  dir: string,
  { commit }: BenchOptions,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const bug of plantedBugs[subject]) {
    const { of } = await compare({ subject, bug }, dir, commit);
    rows.push(
      { work: `the bug ${bug} in the ${subject} operator`, unit: 'found', ...of('found') },
      { work: '  until it is found, or the plan ends', unit: 's', ...of('seconds') },
    );
  }
  return rows;
}
