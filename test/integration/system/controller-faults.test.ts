// A sample of the faults that test/robustness/controller-faults.test.ts tries on naru's own controllers.
import t from '@naru/testkit/tap';
import { startExplorer } from '../controller-faults/explore-controller.ts';
import { mainScenarios } from '../controller-faults/scenarios.ts';

/** For each scenario. A trial takes about a second of CPU time. */
const TRIALS = 3;

// A new cluster is slow until its code is optimized, so the scenarios share two.
const groups = Map.groupBy(mainScenarios, ({ needsOthers }) => needsOthers);
t.jobs = groups.size;

await Promise.all(
  Array.from(groups.values(), async (scenarios) => {
    await t.test(scenarios.map(({ controller }) => controller).join(', '), async (t) => {
      await using explorer = await startExplorer(scenarios);
      for (const scenario of scenarios) {
        const { ok, summary } = await explorer.explore(scenario, { seed: 1, budget: { trials: TRIALS } });
        t.ok(ok, scenario.name, { summary });
      }
    });
  }),
);
