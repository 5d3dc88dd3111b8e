import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodes } from '@naru/api';
import { RestClient } from '@naru/client';
import { DynamicTls, silentLogger } from '@naru/component';
import { FakeApiServer, selfSignedCertificate, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { hollowNodeOptions, Kubelet } from '../src/index.ts';
import { TestNode } from './support/test-node.ts';

await t.test('a disposed kubelet leaves no timer', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  // Short, because it holds a Unix socket.
  const rootDir = mkdtempSync(join(tmpdir(), 'kubelet-'));
  t.teardown(() => rmSync(rootDir, { recursive: true }));
  const clock = new VirtualClock();
  const { cert, key } = await selfSignedCertificate('n1');
  const settings = hollowNodeOptions('n1');
  {
    await using kubelet = new Kubelet({
      ...settings,
      client,
      heartbeatClient: client,
      rootDir,
      runtime: { ...settings.runtime, name: 'process', path: '/bin' },
      tls: new DynamicTls({ cert, key }),
      clientCA: new DynamicTls({ ca: cert }),
      logger: silentLogger(),
      clock,
      random: () => 0.5,
    });
    await kubelet.start();
    await clock.advance(1000);
    t.equal((await client.get(nodes, 'n1')).metadata.name, 'n1');
    t.ok(clock.pending > 0);
  }
  t.equal(clock.pending, 0);
});

await t.test('workers that wait for a hook or a grace period stop without killing their containers', async (t) => {
  await using node = new TestNode();
  const sleep = { sleep: { seconds: 20 } };
  const containers = (name: string, lifecycle = {}) => [{ name, image: 'host', command: ['x'], lifecycle }];
  node.runtime.programs['stubborn'] = {};
  await node.start();
  node.create('starting', { containers: containers('starting', { postStart: sleep }) });
  node.create('hooked', { containers: containers('hooked', { preStop: sleep }) });
  node.create('stubborn', { containers: containers('stubborn') });
  await node.clock.advance(1000);
  node.delete('hooked');
  node.delete('stubborn');
  await node.clock.advance(1000);
  const { workers } = node;
  const calls = [...node.runtime.calls];
  await node.stop();
  // Virtual time stands still, so this would hang if a worker still waited for a timer.
  await workers[Symbol.asyncDispose]();
  t.same(node.runtime.calls, calls);
  t.same(
    (await node.runtime.listContainers()).map(({ state }) => state),
    Array.from({ length: 3 }, () => 'CONTAINER_RUNNING'),
  );
  t.notOk(node.events.includes('FailedPreStopHook'));
});
