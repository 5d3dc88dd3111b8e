import { setImmediate as nextTurn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { TurnBarrier } from '@naru/component';

await t.test('tasks that are woken by separate callbacks of one event loop turn resume in lockstep', async (t) => {
  const barrier = new TurnBarrier();
  for (let round = 0; round < 2; round++) {
    const steps: string[] = [];
    const task = async (name: string): Promise<void> => {
      await nextTurn();
      await barrier.wait();
      steps.push(`${name} decodes`);
      await Promise.resolve();
      steps.push(`${name} validates`);
    };
    await Promise.all([task('a'), task('b')]);
    t.same(steps, ['a decodes', 'b decodes', 'a validates', 'b validates']);
  }
});
