/** `explore()` from the installed package: it passes examples/operator, and finds the bugs that are planted in copies of it. */
import assert from 'node:assert/strict';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import type { ExploreReport } from '@naru/naru';
import { plantedBugs, type Edit, type PlantedBug } from './planted-bugs.ts';

/** Runs Node in a directory as the project's user. @returns its stdout */
type RunNode = (directory: string, args: readonly string[]) => Promise<string>;

/** The variants that run at once. A failing trial spends most of its time waiting for the operator. */
const JOBS = 2;
const NODE_TEST = ['--test', '--test-reporter=tap'];
const ALL_PASSED = /^# pass [1-9]\d*\n# fail 0\n# cancelled 0\n# skipped 0\n/mu;
/** Without the file for vitest, which the project's own run of vitest would pick up. */
const FILES = [
  'crds',
  'src',
  'ferry.yaml',
  'rbac.yaml',
  'find-bug.mjs',
  'test/explore.test.ts',
  'test/node.test.ts',
  'test/operator-tests.ts',
];

/** @returns the directory of an edited copy of the example, which uses the project's packages */
export async function writeVariant(project: string, name: string, edits: readonly Edit[]): Promise<string> {
  const directory = join(project, 'variants', name.replaceAll(' ', '-'));
  for (const file of FILES) await cp(join(project, file), join(directory, file), { recursive: true });
  for (const [file, before, after] of edits) {
    const parts = (await readFile(join(directory, file), 'utf8')).split(before);
    assert.equal(parts.length, 2, `${file} must contain this text once: ${before}`);
    await writeFile(join(directory, file), parts.join(after));
  }
  return directory;
}

async function findsBug(t: Test, node: RunNode, project: string, bug: PlantedBug): Promise<void> {
  const { name, edits, steps, fault, difference } = bug;
  const directory = await writeVariant(project, name, edits);
  t.match(await node(directory, [...NODE_TEST, 'test/node.test.ts']), ALL_PASSED, 'the ordinary tests pass');
  const options = { steps, faults: [fault.type], budget: { failures: 1 } };
  const stdout = await node(directory, ['find-bug.mjs', JSON.stringify(options)]);
  const { found, replayed } = JSON.parse(stdout) as { found: ExploreReport; replayed?: ExploreReport };
  for (const [what, report] of Object.entries({ exploration: found, replay: replayed })) {
    const [failure] = report?.failures ?? [];
    t.match(
      { ok: report?.ok, fault: failure?.replay, differences: failure?.differences.join('\n') },
      { ok: false, fault, differences: difference },
      `the ${what} reports the fault and the resulting difference`,
      { summary: report?.summary },
    );
  }
  t.equal(replayed?.trials, 1, 'the replay is one trial');
}

/** @param project a copy of the example and of `installed-library/`, with its packages installed */
export async function testInstalledExplore(t: Test, project: string, node: RunNode): Promise<void> {
  const file = 'test/explore.test.ts';
  const unbudgeted = await writeVariant(project, 'no budget', [[file, 'budget: { trials: 10 },', '']]);
  // It takes longest, so it starts first. As the first subtest, it would hold back the others' output.
  const example = node(unbudgeted, [...NODE_TEST, file]).catch(String);
  t.jobs = JOBS;
  await Promise.all(
    plantedBugs.map(
      async (bug) =>
        await t.test(`${bug.name} passes the ordinary tests, and is found and replayed`, async (t) => {
          await findsBug(t, node, project, bug);
        }),
    ),
  );
  t.match(await example, ALL_PASSED, 'the example passes every trial');
}
