// long/simulation.test.ts and `npm run sim -- --plants` check that the simulation finds these bugs.
import t from '@naru/testkit/tap';
import { plantedSource } from './planting.ts';
import { plants } from './plants.ts';

await t.test('every planted bug still applies to the source', async (t) => {
  t.equal(new Set(plants.map(({ name }) => name)).size, plants.length, 'names are unique');
  for (const plant of plants) t.ok(plantedSource(plant).includes(plant.replace), plant.name);
});
