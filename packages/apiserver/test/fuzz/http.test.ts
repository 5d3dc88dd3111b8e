import t from '@naru/testkit/tap';
import { SeededRandom, testEnvironment } from '@naru/testkit';
import { ApiFixture, startVirtualStore } from '../api-fixture.ts';
import { checkedStatusCodes, targetObjects } from './http-fuzz.ts';
import { malformedRequest } from './malformed-requests.ts';

const SEED = 20_261_124;
const COUNT = 250;
/** Longer than the wait for a future revision. */
const RESPONSE_MS = 5000;

await t.test('malformed requests cause no unexpected server error, and other clients are still served', async (t) => {
  await using store = await startVirtualStore();
  const environment = testEnvironment({ clock: store.clock });
  const errors = t.capture(environment.logger, 'error');
  await using api = await ApiFixture.start(store, {}, environment);
  for (const [path, body] of targetObjects()) t.equal((await api.request('POST', path, { body })).status, 201);
  const random = new SeededRandom(SEED);
  const exchanges = Array.from({ length: COUNT }, () => {
    const source = random.fork();
    const request = malformedRequest(source);
    const socket = api.connect().setEncoding('latin1');
    const exchange = { request, seed: source.seed, socket, text: '' };
    socket.on('error', () => undefined).on('data', (chunk: string) => (exchange.text += chunk));
    for (const part of request.parts) if (typeof part !== 'number') socket.write(part);
    return exchange;
  });
  await store.clock.advance(RESPONSE_MS);
  for (const exchange of exchanges) {
    const { request, seed, socket } = exchange;
    // The clock does not wait for the YAML workers.
    if (request.isWhole && exchange.text === '' && !socket.closed)
      await new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
    checkedStatusCodes(exchange.text, request, seed);
  }
  t.strictSame(
    errors().map(({ args }) => args),
    [],
  );
  const body = { metadata: { name: 'ordinary' } };
  t.equal((await api.request('POST', '/api/v1/namespaces/default/configmaps', { body })).status, 201);
  for (const { socket } of exchanges) socket.destroy();
});
