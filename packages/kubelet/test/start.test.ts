import t from 'tap';
import { nodes, pods } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { eventually, FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import { flags, toOptions } from '../src/flags.ts';
import { start, type StartOptions } from '../src/index.ts';

await using server = new FakeApiServer();
const api = { server: await server.start(), bearerToken: 'token' };
await using client = new RestClient(api);

async function hollowNode(rootDir: string): Promise<StartOptions> {
  const argv = [
    '--hostname-override=n1',
    '--container-runtime=hollow',
    '--pod-cidr=10.1.0.0/24',
    '--kubeconfig=unused',
  ];
  const values = parseFlags(flags, [...argv, '--port=0', '--healthz-port=0', `--root-dir=${rootDir}`]);
  return { ...(await toOptions(values)), api };
}

await t.test('a kubelet runs in-process on a virtual clock, and leaves no timer on it', async (t) => {
  const clock = new VirtualClock(Date.now());
  {
    await using _ = await start(await hollowNode(t.testdir()), testEnvironment({ clock }));
    await client.create(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'web', namespace: 'default' },
      spec: { nodeName: 'n1', containers: [{ name: 'main', image: 'web' }] },
    });
    await eventually(async () => {
      await clock.advance(100);
      return (await client.get(pods, 'web', { namespace: 'default' })).status?.phase === 'Running';
    });
    t.equal((await client.get(nodes, 'n1')).metadata.name, 'n1');
    t.ok(clock.pending > 0);
  }
  t.equal(clock.pending, 0);
});

await t.test('a start that fails reports its cause, and leaves no timer', async (t) => {
  const clock = new VirtualClock(Date.now());
  const options = { ...(await hollowNode(t.testdir())), port: Number(new URL(api.server).port) };
  await t.rejects(start(options, testEnvironment({ clock })), { code: 'EADDRINUSE' });
  t.equal(clock.pending, 0);
});
