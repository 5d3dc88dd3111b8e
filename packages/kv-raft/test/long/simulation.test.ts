// More seeds than the default suite runs. `npm run sim -- --seed N` repeats one.
import { randomInt } from 'node:crypto';
import t from '@naru/testkit/tap';
import { checkFixedSeeds } from '../simulation/fixed-seeds.ts';
import { huntPlants } from '../simulation/hunt.ts';
import { plants } from '../simulation/plants.ts';
import { Simulation } from '../simulation/simulation.ts';

const RANDOM_SEEDS = 20;
/** Bugs that need more seeds are left to `npm run sim -- --plants`. */
const PLANT_SEEDS_MAX = 15;

await t.test('no invariant is violated under the faults of fixed seeds', async (t) => {
  await checkFixedSeeds(t, 10);
});

await t.test('no invariant is violated under the faults of random seeds', async (t) => {
  for (let i = 0; i < RANDOM_SEEDS; i++) {
    const seed = randomInt(2 ** 32);
    await t.resolves(new Simulation({ seed }).run(), `seed ${seed}`);
  }
});

await t.test('the simulation finds planted bugs', async (t) => {
  const quick = plants.filter(({ budget }) => budget <= PLANT_SEEDS_MAX);
  t.ok(quick.length >= 12);
  await huntPlants(quick, {
    jobs: 2,
    onHunt: ({ plant, found, seeds, how }) => t.ok(found, `${plant}: ${seeds} seeds, ${how}`),
  });
});
