import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';
import { eventually } from '@naru/testkit';
import { HangDetector } from '../src/hang-detector.ts';

await t.test('who waits for a member that is not there any more is told', async (t) => {
  let asked = 0;
  const hangDetector = new HangDetector(async () => {
    asked++;
    return false;
  });
  const reasons: Error[] = [];
  const cancel = (reason: Error): void => {
    reasons.push(reason);
    hangDetector.end(cancel);
  };
  hangDetector.begin(cancel);
  await eventually(() => reasons.length === 1);
  t.equal(asked, 1);
  t.match(reasons[0], { message: /is not responding/u });
});

await t.test('who waits long for a member that is there goes on waiting', async (t) => {
  let asked = 0;
  const hangDetector = new HangDetector(async () => {
    asked++;
    return true;
  });
  const cancel = (): void => void t.fail();
  hangDetector.begin(cancel);
  await eventually(() => asked === 1);
  hangDetector.end(cancel);
});

await t.test('an answer during the question is one too', async (t) => {
  let asked = 0;
  const hangDetector = new HangDetector(async () => {
    asked++;
    await delay(50);
    hangDetector.end(other);
    return false;
  });
  const cancel = (): void => void t.fail();
  const other = (): void => undefined;
  hangDetector.begin(cancel);
  hangDetector.begin(other);
  await eventually(() => asked === 1);
  await delay(100);
  hangDetector.end(cancel);
  t.pass();
});
