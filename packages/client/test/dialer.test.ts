import { Socket } from 'node:net';
import t from '@naru/testkit/tap';
import { VirtualClock } from '@naru/testkit';
import { Dialer } from '../src/connector.ts';

const DIALS = 32;

interface Attempt {
  /** It is never connected to anything. */
  readonly socket: Socket;
  readonly complete: () => void;
}

/** Starts 32 dials at once. An attempt hangs until it is completed, unless `succeeds` accepts its number, counted from 1. */
function dialAtOnce(succeeds: (attempt: number) => boolean) {
  const clock = new VirtualClock();
  const attempts: Attempt[] = [];
  const dialer = new Dialer((_target, callback) => {
    const socket = new Socket();
    const complete = (): void => callback(null, socket);
    if (succeeds(attempts.push({ socket, complete }))) clock.after(10, complete);
    return socket;
  }, clock);
  const outcomes: string[] = [];
  for (let i = 0; i < DIALS; i++)
    dialer.dial({ hostname: '127.0.0.1', port: '0', protocol: 'https:' }, (...[error]) => {
      outcomes.push(error?.name ?? 'connected');
    });
  return { clock, attempts, outcomes };
}

const all = (outcome: string): readonly string[] => Array.from({ length: DIALS }, () => outcome);

await t.test('a server with slow handshakes gets few extra connections', async (t) => {
  let isAwake = false;
  const { clock, attempts, outcomes } = dialAtOnce(() => isAwake);
  await clock.advance(2500);
  t.equal(attempts.length, 6, 'four dials, of which only the oldest is hedged');
  isAwake = true;
  for (const { complete } of attempts.slice(0, 4)) complete();
  await clock.advance(100);
  t.strictSame(outcomes, all('connected'));
  t.equal(clock.pending, 0);
});

await t.test('hung connections do not delay later dials, and are closed', async (t) => {
  // The first four attempts hang, and then three of four up to the 32nd.
  const { clock, attempts, outcomes } = dialAtOnce((attempt) => attempt > DIALS || (attempt > 4 && attempt % 4 === 1));
  await clock.advance(9000);
  t.strictSame(outcomes, all('connected'));
  t.equal(attempts.filter(({ socket }) => socket.destroyed).length, 25);
});

await t.test('a dial fails after 10 s', async (t) => {
  const { clock, attempts, outcomes } = dialAtOnce(() => false);
  await clock.advance(9999);
  t.strictSame(outcomes, []);
  await clock.advance(1);
  t.strictSame(outcomes, all('ConnectTimeoutError'));
  t.ok(attempts.every(({ socket }) => socket.destroyed));
});
