// Every fault at every write and watch event of seven controllers.
import t from '@naru/testkit/tap';
import { startExplorer } from '../integration/controller-faults/explore-controller.ts';
import { furtherScenarios, mainScenarios } from '../integration/controller-faults/scenarios.ts';

/** A trial waits for most of its time. */
const CONCURRENCY = 3;

await t.test('no fault changes the result of a scenario', async (t) => {
  const queue = [...mainScenarios, ...furtherScenarios].values();
  const work = async (): Promise<void> => {
    for (const scenario of queue) {
      await using explorer = await startExplorer([scenario]);
      const { ok, summary } = await explorer.explore(scenario, {
        // The runner ends a file that prints nothing for some minutes.
        onProgress: ({ done, planned }) =>
          done % 25 === 0 && t.comment(`${scenario.name}: ${done} of ${planned} trials`),
      });
      t.ok(ok, scenario.name, { summary });
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
});
