import { SeededRandom } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Cluster } from './cluster.ts';
import { wipeMember } from './nemesis.ts';
import { runScenario } from './scenario.ts';
import { Traffic } from './traffic.ts';
import { Undo } from './undo.ts';

// The robustness tests must find these deliberately planted bugs. To try others: `npm run robustness -- --plant NAME`.

interface Hunt {
  readonly finds: RegExp;
  readonly faults: readonly string[];
  /** The number of seeds within which the bug must be found. */
  readonly budget: number;
}

const hunts: Readonly<Record<string, Hunt>> = {
  'deliver-half-a-revision': {
    finds: /was reported as|no watcher received|atomic/u,
    faults: ['lateWatcher', 'nothing'],
    budget: 2,
  },
  'read-before-it-is-applied': { finds: /not linearizable/u, faults: ['nothing', 'slowDisk'], budget: 2 },
};

for (const [plant, { finds, faults, budget }] of Object.entries(hunts))
  await t.test(`${plant} is found within ${budget} seeds`, async (t) => {
    let problems: readonly string[] = [];
    let seed = 0;
    while (seed < budget && !finds.test(problems.join('\n')))
      ({ problems } = await runScenario({ seed: ++seed, plant, faults, faultMs: [2500, 3500], pauseMs: 15 }));
    t.match(problems.join('\n'), finds, `seed ${seed}`);
    t.comment(`seed ${seed}: ${problems.find((each) => finds.test(each))?.slice(0, 800)}`);
  });

// Without the rest of a scenario, which would wait in vain for the split cluster to recover.
await t.test('bootstrap-again-after-a-wipe splits the cluster', async (t) => {
  const plant = 'bootstrap-again-after-a-wipe';
  await using cluster = await Cluster.launch({ size: 3, namespaces: false, plant }, new Undo());
  const load = { clients: 2, grpcClients: 0, readers: 0, keys: 5, pauseMs: 25 };
  const traffic = new Traffic({ seed: 1, urls: () => cluster.urls, ...load });
  try {
    await t.rejects(wipeMember({ cluster, traffic, random: new SeededRandom(1) }), { message: /^split: /u });
  } finally {
    await traffic.stop();
  }
});
