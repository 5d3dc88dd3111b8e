// Grows each string, list and map of a pod and of a node tenfold.
import t from '@naru/testkit/tap';
import { grownFields, SeededRandom, superlinearSteps, type GrownField } from '@naru/testkit';
import { newNode, newPod } from '../fixtures.ts';
import { measureCycle } from '../growth-cycle.ts';

const SIZE = 10_000;
const random = new SeededRandom(1);
const fieldsOf = (model: string): GrownField[] => grownFields(model, random).filter(({ style }) => style !== 'invalid');

await t.test('scheduling takes linear time in the size of the pod and its neighbor', async (t) => {
  for (const field of fieldsOf('V1Pod')) {
    const slow = await superlinearSteps(SIZE, async (size, measure) => {
      await measureCycle({ pod: field.grow(newPod(), size), neighbor: field.grow(newPod(), size, size) }, measure);
    });
    t.strictSame(slow, [], field.title);
  }
});

await t.test('scheduling takes linear time in the size of the node', async (t) => {
  for (const field of fieldsOf('V1Node')) {
    const slow = await superlinearSteps(SIZE, async (size, measure) => {
      await measureCycle({ pod: newPod(), node: field.grow(newNode({ name: 'node' }), size) }, measure);
    });
    t.strictSame(slow, [], field.title);
  }
});
