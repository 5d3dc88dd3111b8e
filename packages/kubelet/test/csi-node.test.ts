// A running kubelet whose Node is deleted. The tests do the garbage collector's part.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { csiNodes, nodes } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { eventually, FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import { flags, toOptions } from '../src/flags.ts';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { start } from '../src/index.ts';
import { DRIVER, TestDriver } from './support/test-driver.ts';

await t.test('a Node has a CSINode, and gets its CSI drivers back when it is registered again', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'csi-node-'));
  t.teardown(() => rmSync(dir, { recursive: true, force: true }));
  const clock = new VirtualClock();
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  await using driver = await new TestDriver(join(dir, 'csi.sock')).start();
  const argv = ['--hostname-override=n1', '--container-runtime=process', '--kubeconfig=unused', `--root-dir=${dir}`];
  const options = await toOptions(parseFlags(flags, [...argv, '--node-ip=127.0.0.1', '--port=0', '--healthz-port=0']));
  await using _kubelet = await start({ ...options, api: server.access }, testEnvironment({ clock }));
  t.match(
    await eventually(async () => await client.get(csiNodes, 'n1')),
    { spec: { drivers: [] } },
    'without a driver',
  );
  await using _registration = await GrpcServer.listen(
    join(dir, 'plugins_registry', 'driver.sock'),
    { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' },
    {
      GetInfo: () => ({ type: 'CSIPlugin', name: DRIVER, endpoint: driver.endpoint, supportedVersions: ['1.0.0'] }),
      NotifyRegistrationStatus: () => ({}),
    },
  );
  const recorded = async (): Promise<void> =>
    await eventually(async () => {
      await clock.advance(1000);
      const { metadata } = await client.get(nodes, 'n1');
      assert.partialDeepStrictEqual(metadata, {
        labels: { 'disk.example.com/rack': 'r1' },
        annotations: { 'csi.volume.kubernetes.io/nodeid': `{"${DRIVER}":"id-1"}` },
      });
      assert.partialDeepStrictEqual(await client.get(csiNodes, 'n1'), {
        metadata: { ownerReferences: [{ uid: metadata.uid }] },
        spec: { drivers: [{ name: DRIVER, nodeID: 'id-1', allocatable: { count: 7 } }] },
      });
    });
  await t.resolves(recorded(), 'at registration');

  await client.delete(nodes, 'n1');
  await t.resolves(recorded(), 'before the old CSINode is collected');

  let failures = 0;
  server.reactor = ({ method, path }, response) =>
    method === 'POST' && path.endsWith('/csinodes') && failures++ < 2 && response.writeHead(500).end().writableEnded;
  await client.delete(csiNodes, 'n1');
  await client.delete(nodes, 'n1');
  await t.resolves(recorded(), 'after it is collected, and although writes fail at first');
  t.equal(failures, 3);
});
