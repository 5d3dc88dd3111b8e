import t from '@naru/testkit/tap';
import { VirtualClock } from '@naru/testkit';
import { HangDetector } from '../src/hang-detector.ts';

/** A detector with one pending request, whose probes get their result from `probe`. */
function pendingRequest(probe: (clock: VirtualClock) => Promise<boolean>) {
  const clock = new VirtualClock();
  const seen = { probes: 0, reasons: [] as string[] };
  const detector = new HangDetector(async () => {
    seen.probes++;
    return await probe(clock);
  }, clock);
  const cancel = ({ message }: Error): void => {
    seen.reasons.push(message);
    detector.end(cancel);
  };
  detector.begin(cancel);
  return { clock, detector, seen };
}

await t.test('a request to an unresponsive member is canceled after one probe', async (t) => {
  const { clock, seen } = pendingRequest(async () => false);
  await clock.advance(999);
  t.equal(seen.probes, 0);
  await clock.advance(10_000);
  t.same(seen, { probes: 1, reasons: ['the member is not responding'] });
  t.equal(clock.pending, 0, 'an idle detector has no timer');
});

await t.test('a slow request to a responsive member keeps waiting', async (t) => {
  const { clock, detector, seen } = pendingRequest(async () => true);
  await clock.advance(3000);
  t.same(seen, { probes: 3, reasons: [] });
  detector[Symbol.dispose]();
  t.equal(clock.pending, 0);
});

await t.test('a response that arrives during a failing probe keeps the other requests waiting', async (t) => {
  const { clock, detector, seen } = pendingRequest(async (time) => await time.sleep(100).then(() => false));
  const other = (): void => undefined;
  detector.begin(other);
  await clock.advance(1050);
  detector.end(other);
  await clock.advance(500);
  t.same(seen, { probes: 1, reasons: [] });
});
