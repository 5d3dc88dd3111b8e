import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import type { ListenerPlan } from '../src/plan/listener-plan.ts';
import { UdpService } from '../src/userspace/udp-service.ts';

const address = '127.0.0.1';

await t.test('an idle UDP flow lasts 30 s, and 120 s once it is a stream, as in conntrack', async (t) => {
  await using backend = createSocket('udp4');
  backend.on('message', (message, from) => {
    if (String(message) === 'ping') backend.send(message, from.port, from.address);
  });
  await once(backend.bind(0, address), 'listening');
  const clock = new VirtualClock();
  const plan = { backends: [{ key: 'backend', address, port: backend.address().port }] } as unknown as ListenerPlan;
  const service = new UdpService(plan, { clock, logger: silentLogger() });
  t.teardown(() => service.close());
  service.update(plan);
  const port = await service.listen({ address, port: 0, reusePort: false });
  await using client = createSocket('udp4');
  const exchange = async (): Promise<void> => {
    client.send('ping', port, address);
    await once(client, 'message');
  };
  const flowsAfter = async (seconds: number): Promise<number> => {
    await clock.advance(seconds * 1000);
    return service.connections;
  };

  await exchange();
  await exchange();
  t.same([await flowsAfter(29), await flowsAfter(2)], [1, 0], 'a short exchange');
  await exchange();
  await clock.advance(3000);
  await exchange();
  t.same([await flowsAfter(119), await flowsAfter(2)], [1, 0], 'a stream');
  for (const ms of [0, 3000]) {
    await clock.advance(ms);
    client.send('unanswered', port, address);
    await once(backend, 'message');
  }
  t.same([await flowsAfter(29), await flowsAfter(2)], [1, 0], 'a flow without a reply is no stream');
});
