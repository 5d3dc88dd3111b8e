import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { text } from 'node:stream/consumers';
import t from '@naru/testkit/tap';
import { silentLogger, systemClock } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';
import type { ListenerPlan } from '../src/plan/listener-plan.ts';
import { portsOf } from '../src/userspace/node-port-claim.ts';
import { UserspaceProxier } from '../src/userspace/userspace-proxier.ts';

const address = '127.0.0.1';

async function listen(answer: string): Promise<{ readonly server: Server; readonly port: number }> {
  const server = createServer((socket) => socket.end(answer)).listen(0, address);
  await once(server, 'listening');
  t.teardown(() => void server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

/** A proxier whose NodePort leads to a backend that answers with `name`. */
async function proxy(
  name: string,
  port: number,
  options: Partial<ConstructorParameters<typeof UserspaceProxier>[0]> = {},
) {
  const backend = await listen(name);
  const ignore = (): void => undefined;
  const proxier = new UserspaceProxier({
    clock: systemClock,
    logger: silentLogger(),
    onBindFailure: ignore,
    onRejected: (_service, error) => t.error(error),
    ...options,
  });
  const backends = [{ key: `${address}:${backend.port}`, address, port: backend.port }];
  const plan = {
    key: `TCP/${address}:${port}`,
    kind: 'nodePort',
    protocol: 'TCP',
    servicePort: 'default/web',
    address,
    port,
    backends,
  };
  proxier.apply('default/web', [plan as unknown as ListenerPlan]);
  return proxier;
}

await t.test('a NodePort is shared with the successor of its kube-proxy, and with no other', async (t) => {
  const { server, port } = await listen('unused');
  const answers = async (name: string): Promise<boolean> => (await text(connect(port, address))) === name;
  await once(server.close(), 'close');
  await using _first = await proxy('first', port);
  await eventually(async () => await answers('first'));
  await using _second = await proxy('second', port, { isInherited: await portsOf(process.pid) });
  for (const name of ['second', 'first']) await eventually(async () => await answers(name));
  const clock = new VirtualClock();
  const failures: Error[] = [];
  await using _other = await proxy('other cluster', port, {
    clock,
    isInherited: await portsOf(process.ppid),
    onBindFailure: (_owner, _plan, error) => void failures.push(error),
  });
  await eventually(async () => {
    await clock.advance(1000);
    return failures.length > 0;
  });
  t.match(failures, [{ code: 'EADDRINUSE' }]);
});
