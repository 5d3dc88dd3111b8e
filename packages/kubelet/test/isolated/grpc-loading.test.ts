// Needs its own process, in which no other test has loaded grpc-js.
import { mkdtempDisposableSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { GrpcClient } from '../../src/grpc/grpc-client.ts';
import { GrpcServer } from '../../src/grpc/grpc-server.ts';

const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
const isLoaded = (): boolean =>
  Object.keys(createRequire(import.meta.url).cache).some((file) => file.includes('grpc-js'));

await t.test('grpc-js is loaded at the first connection, not by listening', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'naru-grpc-'));
  const path = join(directory.path, 'server.sock');
  await using _ = await GrpcServer.listen(path, service, { GetInfo: () => ({ name: 'a' }) });
  using client = new GrpcClient({ ...service, path, peer: 'plugin' });
  t.notOk(isLoaded());
  t.match(await client.call('Registration', 'GetInfo'), { name: 'a' });
  t.ok(isLoaded());
});
