// Every fault at every write and watch event of six controllers.
import t from 'tap';
import { startExplorer } from '../integration/controller-faults/explore-controller.ts';
import { furtherScenarios, mainScenarios } from '../integration/controller-faults/scenarios.ts';

for (const scenario of [...mainScenarios, ...furtherScenarios])
  await t.test(scenario.name, async (t) => {
    await using explorer = await startExplorer([scenario]);
    const { ok, summary } = await explorer.explore(scenario);
    t.ok(ok, 'no fault changes the result', { summary });
  });
