import { setImmediate } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { WriteGate } from '../src/storage/write-gate.ts';

await t.test('held writes run in order after their release, unless the client has left', async (t) => {
  const gate = new WriteGate();
  const log: string[] = [];
  const send = async (user: string, response = { closed: false }): Promise<unknown> =>
    await gate.request({ user, resource: 'pods', response, releaseSeats: () => log.push('seat') }, async () =>
      log.push(user),
    );
  gate.setRule((request) => (request?.user === 'scheduler' ? 'pass' : 'hold'));
  const left = { closed: false };
  const held = [send('ann'), t.rejects(send('bob', left), { code: 409 }), gate.reconcile(async () => log.push('own'))];
  await send('scheduler');
  await gate.drained();
  left.closed = true;
  t.equal(gate.held, 1);
  t.strictSame(log.splice(0), ['seat', 'seat', 'scheduler']);
  gate.setRule(undefined);
  await Promise.all(held);
  t.strictSame(log, ['ann', 'own']);
});

await t.test('drained waits for a write in flight, even one that fails', async (t) => {
  const gate = new WriteGate();
  const write = Promise.withResolvers<void>();
  const failed = t.rejects(
    gate.reconcile(async () => await write.promise),
    { message: 'conflict' },
  );
  const drained = gate.drained().then(() => 'drained');
  t.equal(await Promise.race([drained, setImmediate('waiting')]), 'waiting');
  write.reject(new Error('conflict'));
  await failed;
  t.equal(await drained, 'drained');
});
