// Runs one scenario on two clusters, one with upstream's controller manager and scheduler and one with naru's. The resulting objects must
// be equal, except for the differences in controllers/known-differences.ts.
import { writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { ControlPlane } from './controllers/control-plane.ts';
import { knownDifferences } from './controllers/known-differences.ts';
import { observeAll, type Observed } from './controllers/observed.ts';
import { newPhases } from './controllers/scenario.ts';
import { compareAnswers, type Difference } from './differential/compare.ts';
import { explains } from './differential/known-difference.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

const PHASE_DEADLINE_MS = Number(process.env['PHASE_MS'] ?? 40_000);
const POLL_MS = 1000;
const SHOWN_MAX = 40;

function differencesOf(phase: string, ours: Observed, upstream: Observed): Difference[] {
  const keys = new Set([...ours.keys(), ...upstream.keys()]);
  return [...keys].flatMap((key) => {
    const [a = [], b = []] = [ours.get(key), upstream.get(key)];
    const request = `${phase}: ${key}`;
    const at = key.startsWith('Event ') ? 'told' : 'count';
    if (a.length !== b.length) return [{ request, at, ours: a.length, upstream: b.length }];
    return a.flatMap((each, i) => {
      const answer = (text = 'null') => ({ status: 200, headers: {}, body: JSON.parse(text) as unknown });
      return each === b[i] ? [] : compareAnswers(request, { ours: answer(each), upstream: answer(b[i]) });
    });
  });
}

const isKnown = (difference: Difference): boolean => knownDifferences.some((rule) => explains(rule, difference));

/** Waits until both clusters are stable and agree, or the deadline passes. */
async function settle(phase: string, planes: readonly [ControlPlane, ControlPlane]): Promise<readonly Difference[]> {
  const startedMs = performance.now();
  let before = '';
  for (;;) {
    const [ours, upstream] = await Promise.all([observeAll(planes[0]), observeAll(planes[1])]);
    const differences = differencesOf(phase, ours, upstream);
    const now = JSON.stringify([[...ours], [...upstream]]);
    if (now === before && differences.every(isKnown)) return differences;
    if (performance.now() - startedMs > PHASE_DEADLINE_MS) return differences;
    before = now;
    await delay(POLL_MS);
  }
}

/** Runs the scenario on two new clusters. @returns the differences */
async function allDifferences(log: (line: string) => void): Promise<readonly Difference[]> {
  await using stack = new AsyncDisposableStack();
  const start = async (side: 'ours' | 'upstream'): Promise<ControlPlane> => stack.use(await ControlPlane.start(side));
  const planes = await Promise.all([start('ours'), start('upstream')]);
  const all: Difference[] = [];
  for (const { name, changes } of await newPhases()) {
    await Promise.all(
      planes.map(async (plane) => {
        // Namespaces are created before their objects.
        for (const some of Map.groupBy(
          changes,
          ({ method, path }) => `${method} ${path.endsWith('/namespaces')}`,
        ).values())
          await Promise.all(some.map(async (change) => await plane.change(change)));
      }),
    );
    log(`${name}: ${Math.round(performance.now() / 1000)} s`);
    all.push(...(await settle(name, planes)));
  }
  return all;
}

/** The unlisted differences, and the listed ones that did not occur. */
function problemsOf(differences: readonly Difference[]): readonly string[] {
  const unlisted = differences.filter((each) => !isKnown(each)).map((each) => JSON.stringify(each));
  const unused = knownDifferences
    .filter((rule) => rule.sometimes !== true && !differences.some((difference) => explains(rule, difference)))
    .map(({ reason }) => `a listed difference did not occur: ${reason}`);
  return [...unlisted, ...unused];
}

await t.test('controllers and scheduler produce the same objects and events as upstream', { skip }, async (t) => {
  const log = (line: string): void => t.comment(line);
  const differences = await allDifferences(log);
  const file = process.env['DIFFERENCES'];
  if (file !== undefined) await writeFile(file, differences.map((each) => `${JSON.stringify(each)}\n`).join(''));
  const problems = problemsOf(differences);
  t.same(problems.slice(0, SHOWN_MAX), [], `${problems.length} problems`);
});
