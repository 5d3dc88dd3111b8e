import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '@naru/testkit';
import { SilenceWatch } from '../src/silence-watch.ts';

await t.test('who waits for a member that is not there any more is told', async (t) => {
  let asked = 0;
  const silence = new SilenceWatch(async () => {
    asked++;
    return false;
  });
  const reasons: Error[] = [];
  const cancel = (reason: Error): void => {
    reasons.push(reason);
    silence.end(cancel);
  };
  silence.begin(cancel);
  await eventually(() => reasons.length === 1);
  t.equal(asked, 1);
  t.match(reasons[0], { message: /is not responding/u });
});

await t.test('who waits long for a member that is there goes on waiting', async (t) => {
  let asked = 0;
  const silence = new SilenceWatch(async () => {
    asked++;
    return true;
  });
  const cancel = (): void => void t.fail();
  silence.begin(cancel);
  await eventually(() => asked === 1);
  silence.end(cancel);
});

await t.test('an answer during the question is one too', async (t) => {
  let asked = 0;
  const silence = new SilenceWatch(async () => {
    asked++;
    await delay(50);
    silence.end(other);
    return false;
  });
  const cancel = (): void => void t.fail();
  const other = (): void => undefined;
  silence.begin(cancel);
  silence.begin(other);
  await eventually(() => asked === 1);
  await delay(100);
  silence.end(cancel);
  t.pass();
});
