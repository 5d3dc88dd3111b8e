import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { nodes, pods } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags, systemClock } from '@naru/component';
import { FakeApiServer, selfSignedCertificate, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { flags, hollowNodesOf, toOptions } from '../src/flags.ts';
import { hollowNodeOptions, start, type StartOptions } from '../src/index.ts';

await using server = new FakeApiServer();
const api = server.access;
await using client = new RestClient(api);

async function hollowNode(rootDir: string, ...more: readonly string[]): Promise<StartOptions> {
  const argv = [
    '--hostname-override=n1',
    '--container-runtime=hollow',
    '--pod-cidr=10.1.0.0/24',
    '--kubeconfig=unused',
    ...more,
  ];
  const values = parseFlags(flags, [...argv, '--port=0', '--healthz-port=0', `--root-dir=${rootDir}`]);
  return { ...(await toOptions(values)), api };
}

await t.test('a kubelet runs in-process on a virtual clock, and leaves no timer on it', async (t) => {
  const clock = new VirtualClock();
  {
    await using _ = await start(await hollowNode(t.testdir()), testEnvironment({ clock }));
    await client.create(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'web', namespace: 'default' },
      spec: { nodeName: 'n1', containers: [{ name: 'main', image: 'web' }] },
    });
    await clock.advance(1000);
    t.equal((await client.get(pods, 'web', { namespace: 'default' })).status?.phase, 'Running');
    t.equal((await client.get(nodes, 'n1')).metadata.name, 'n1');
    t.ok(clock.pending > 0);
  }
  t.equal(clock.pending, 0);
});

await t.test('a hollow node uses no file of its host, and leaves no timer for the pods that wait', async (t) => {
  const clock = new VirtualClock();
  const dir = t.testdir();
  const options = {
    ...hollowNodeOptions('n3'),
    rootDir: join(dir, 'root'),
    network: { nodeIP: '127.0.0.1', podCIDR: '10.3.0.0/24' },
  };
  const main = { name: 'main', image: 'web' };
  const specs = {
    volume: {
      containers: [{ ...main, volumeMounts: [{ name: 'v', mountPath: '/v' }] }],
      volumes: [{ name: 'v', secret: { secretName: 'absent' } }],
    },
    image: { containers: [{ ...main, image: 'registry.invalid/web' }] },
  };
  {
    await using _ = await start(
      { ...options, api, tls: await selfSignedCertificate('n3') },
      testEnvironment({ clock }),
    );
    for (const [name, spec] of Object.entries(specs)) {
      const metadata = { name, namespace: 'default' };
      await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...spec, nodeName: 'n3' } });
      await clock.advance(1000);
      t.ok((await client.get(pods, name, { namespace: 'default' })).status?.containerStatuses, name);
    }
    t.match((await client.get(nodes, 'n3')).status?.nodeInfo, { architecture: 'amd64', osImage: 'naru hollow node' });
  }
  t.equal(clock.pending, 0);
  t.same(readdirSync(dir), []);
});

await t.test('a start that fails reports its cause, and leaves no timer', async (t) => {
  const clock = new VirtualClock();
  await using taken = createServer().listen(0, '127.0.0.1');
  await once(taken, 'listening');
  const base = await hollowNode(t.testdir());
  const options = { ...base, server: { ...base.server, port: (taken.address() as AddressInfo).port } };
  await t.rejects(start(options, testEnvironment({ clock })), { code: 'EADDRINUSE' });
  t.equal(clock.pending, 0);
});

await t.test('the flags that restrict the kubelet API take effect', async (t) => {
  const restrictions = [
    '--enable-debugging-handlers=false',
    '--authentication-token-webhook',
    '--anonymous-auth',
    '--tls-cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384',
  ];
  const options = { ...(await hollowNode(t.testdir(), ...restrictions)), nodeName: 'n2' };
  await using _ = await start(options, testEnvironment({ clock: systemClock }));
  await settle();
  const port = (await client.get(nodes, 'n2')).status?.daemonEndpoints?.kubeletEndpoint?.Port;
  const get = async (path: string, connect: object = {}, headers: string[] = []): Promise<number> => {
    const dispatcher = new Agent({ connect: { rejectUnauthorized: false, ...connect } });
    t.teardown(async () => await dispatcher.destroy());
    return (await request(`https://127.0.0.1:${port}${path}`, { dispatcher, headers })).statusCode;
  };
  for (const path of ['/logs/', '/containerLogs/a/b/c', '/exec/a/b/c', '/attach/a/b/c', '/portForward/a/b'])
    t.equal(await get(path), 405, path);
  const padding = Array.from({ length: 3000 }, () => ['a', 'b']).flat();
  t.equal(await get('/healthz', {}, [...padding, 'authorization', 'Bearer wrong']), 401, 'no header is dropped');
  t.equal(await get('/metrics/slis', {}), 200);
  t.equal(await get('/healthz', { minVersion: 'TLSv1.3' }), 200);
  t.equal(await get('/healthz', { maxVersion: 'TLSv1.2', ciphers: 'AES256' }), 200);
  await t.rejects(get('/healthz', { maxVersion: 'TLSv1.2', ciphers: 'AES128' }), /handshake failure/u);
});

await t.test('--hollow-nodes refuses the flags that describe one node', async (t) => {
  const base = [
    '--container-runtime=hollow',
    '--port=0',
    '--hollow-nodes=count=1;count=1',
    '--hollow-nodes=count=1,name=a',
  ];
  const nodesWith = (...more: readonly string[]) => hollowNodesOf(parseFlags(flags, [...base, ...more]));
  t.same(
    nodesWith()?.map(({ name }) => name),
    ['node-1', 'node-2', 'a-1'],
  );
  t.throws(() => nodesWith('--container-runtime=process'), /needs --container-runtime=hollow/u);
  t.throws(() => nodesWith('--port=10250'), /needs --port=0/u);
  t.throws(() => nodesWith('--hostname-override=a'), /--hostname-override cannot be used with --hollow-nodes/u);
  t.throws(() => nodesWith('--hollow-nodes=count=5000'), /at most 5000 nodes/u);
});
