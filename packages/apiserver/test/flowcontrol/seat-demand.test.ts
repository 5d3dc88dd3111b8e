import t from '@naru/testkit/tap';
import { newTicket, QueueSet } from '../../src/flowcontrol/queuing/queue-set.ts';

await t.test('the average, deviation and peak of seat demand cover only the current period', async (t) => {
  const set = new QueueSet(10, { queueLengthLimit: 1 }, 0);
  const wide = newTicket(4, [0]);
  set.enqueue(newTicket(1, [0]), 0);
  set.enqueue(wide, 0);
  set.finish(wide, 50);
  t.same(set.takeDemand(100), { average: 3, deviation: 2, high: 5 });
  t.same(set.takeDemand(200), { average: 1, deviation: 0, high: 1 });
});
