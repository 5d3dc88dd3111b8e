// Every fault at every write and watch event of seven controllers.
import t from '@naru/testkit/tap';
import { startExplorer } from '../integration/controller-faults/explore-controller.ts';
import { furtherScenarios, mainScenarios } from '../integration/controller-faults/scenarios.ts';

for (const scenario of [...mainScenarios, ...furtherScenarios])
  await t.test(scenario.name, async (t) => {
    await using explorer = await startExplorer([scenario]);
    const { ok, summary } = await explorer.explore(scenario, {
      // The runner ends a file that prints nothing for some minutes.
      onProgress: ({ done, planned }) => done % 25 === 0 && t.comment(`${done} of ${planned} trials`),
    });
    t.ok(ok, 'no fault changes the result', { summary });
  });
