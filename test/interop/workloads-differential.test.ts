// Runs random scripts against naru's and upstream's controller manager and scheduler, which must settle in the same states.
import t from '@naru/testkit/tap';
import { testSeeds } from '@naru/testkit/scale';
import { withoutUpstream as skip } from './upstream-programs.ts';
import type { Outcome } from './workloads/comparison.ts';
import { startComparison } from './workloads/live-clusters.ts';
import { randomScript } from './workloads/random-script.ts';
import type { Script } from './workloads/script.ts';
import { shortScripts } from './workloads/short-scripts.ts';
import { shrink } from './workloads/shrink.ts';

const SEEDS = 200;
/** A script mostly waits, so up to this many run at once. */
const CONCURRENCY = 80;
/** Shrinking takes minutes, and failures often share their cause. */
const SHRUNK_MAX = 3;

await t.test('workloads settle as they do with upstream', { skip }, async (t) => {
  await using stack = new AsyncDisposableStack();
  const compare = await startComparison(stack);
  const seeds = testSeeds(SEEDS).values();
  const outcomes: (Outcome & { readonly seed: number; readonly script: Script })[] = [];
  const runSeeds = async (): Promise<void> => {
    for (const seed of seeds) {
      const script = randomScript(seed);
      const outcome = await compare(script);
      outcomes.push({ ...outcome, seed, script });
      t.ok(
        outcome.failure === undefined,
        `seed ${seed}: ${script.kind}, ${outcome.steps} of ${script.steps.length} steps`,
      );
    }
  };
  const runShortScripts = shortScripts.map(async ({ title, script, about, expected }) => {
    const { failure, lines } = await compare(script);
    t.same([failure, lines.filter((line) => line.startsWith(about))], [undefined, expected], title);
  });
  await Promise.all([...runShortScripts, ...Array.from({ length: CONCURRENCY }, runSeeds)]);

  t.comment(`${outcomes.reduce((sum, { agreed }) => sum + agreed, 0)} settled states were equal`);
  for (const [reason, all] of Map.groupBy(
    outcomes.flatMap(({ known }) => known),
    (each) => each.reason,
  ))
    t.comment(`${all.length} times: ${reason}`);
  const failed = outcomes.filter(({ failure }) => failure !== undefined).toSorted((a, b) => a.steps - b.steps);
  const reports = failed.map(async ({ seed, script, steps, failure }, i) => {
    t.comment(`seed ${seed}: ${JSON.stringify(script)}\n${failure}`);
    if (i >= SHRUNK_MAX) return;
    const fails = async (each: Script): Promise<boolean> => {
      const outcome = await compare(each).catch(() => undefined);
      // The runner ends a file that is silent for long.
      t.comment(`seed ${seed}: tried ${each.steps.length} steps`);
      return outcome?.failure !== undefined;
    };
    const short = await shrink({ ...script, steps: script.steps.slice(0, steps) }, fails);
    t.comment(`seed ${seed}, shrunk: ${JSON.stringify(short)}\n${(await compare(short)).failure ?? 'this run agreed'}`);
  });
  await Promise.all(reports);
});
