import { open } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { systemClock } from '@naru/component';
import { Activity } from '../../src/time/activity.ts';

const ROUNDS = 50;

// Node does not document the resource names by which `Activity` recognizes file operations.
await t.test('the thread is not idle while a file is being opened, read or closed', async (t) => {
  using activity = new Activity(systemClock);
  // The clock's timers do not keep the process alive; a cluster's listeners do.
  using _keepAlive = setInterval(() => undefined, 1000);
  let finished = 0;
  const reading = (async () => {
    for (; finished < ROUNDS; finished++) {
      await using file = await open(import.meta.filename);
      await file.read();
    }
  })();
  await activity.idle(new AbortController().signal);
  t.equal(finished, ROUNDS);
  await reading;
});
