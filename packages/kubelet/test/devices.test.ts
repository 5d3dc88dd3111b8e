import { EventEmitter, once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t from '@naru/testkit/tap';
import type { Container, Pod, Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import { FastForwardClock } from '@naru/testkit';
import { DeviceManager } from '../src/devices/device-manager.ts';
import { GrpcClient } from '../src/grpc/grpc-client.ts';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { chooseDevices, deviceCandidates, type DeviceRequest } from '../src/plan/device-allocation.ts';

const RESOURCE = 'example.com/camera';

await t.test('free, healthy devices are allocated in upstream’s order', (t) => {
  const of = (more: Partial<DeviceRequest>): DeviceRequest => {
    const none = { allocated: [], reusable: [], inUse: new Set<string>() };
    return { resource: 'r', required: 2, healthy: ['a', 'b', 'c'], ...none, ...more };
  };
  const chosen = (more: Partial<DeviceRequest>, preferred: readonly string[] = []): readonly string[] | undefined => {
    const choice = deviceCandidates(of(more));
    return choice === undefined ? undefined : chooseDevices(choice, preferred);
  };
  t.same(chosen({}), ['a', 'b']);
  t.same(chosen({}, ['c', 'x']), ['c', 'a']);
  t.same(
    chosen({ reusable: ['c'], inUse: new Set(['c']) }),
    ['c', 'a'],
    'devices of a finished init container are reused first',
  );
  t.same(chosen({ reusable: ['c', 'b'], inUse: new Set(['a', 'b', 'c']) }), ['c', 'b']);
  t.equal(
    chosen({ allocated: ['a', 'b'], inUse: new Set(['a', 'b', 'c']) }),
    undefined,
    'a container that has its devices gets no others',
  );
  for (const [more, message] of [
    [{ inUse: new Set(['a', 'b']) }, 'requested number of devices unavailable for r. Requested: 2, Available: 1'],
    [{ healthy: [] }, 'no healthy devices present; cannot allocate unhealthy devices r'],
    [
      { allocated: ['x', 'y'] },
      'previously allocated devices are no longer healthy; cannot allocate unhealthy devices r',
    ],
    [{ allocated: ['a'] }, 'changed request for resource "r" from 1 to 2'],
  ] as const)
    t.throws(() => deviceCandidates(of(more)), { message });
  t.end();
});

type Device = readonly [id: string, health: string];

/** A plugin whose devices a test chooses. */
class TestPlugin implements AsyncDisposable {
  readonly calls: unknown[] = [];
  readonly #dir: string;
  readonly #server: GrpcServer;
  #devices: readonly Device[] = [];
  #changed = Promise.withResolvers<void>();

  private constructor(dir: string, server: GrpcServer) {
    this.#dir = dir;
    this.#server = server;
  }

  static async start(dir: string, devices: readonly Device[]): Promise<TestPlugin> {
    const service = { proto: 'device-plugin-v1beta1.proto', package: 'v1beta1', name: 'DevicePlugin' };
    const server = await GrpcServer.listen(join(dir, 'camera.sock'), service, {
      ListAndWatch: () => plugin.#list(),
      GetPreferredAllocation: ({ containerRequests }) => {
        plugin.calls.push(containerRequests);
        return { containerResponses: [{ deviceIDs: ['cam-2'] }] };
      },
      Allocate: ({ containerRequests }) => {
        const [{ devicesIds }] = containerRequests as [{ devicesIds: string[] }];
        const path = `/dev/${devicesIds[0]}`;
        return {
          containerResponses: [
            {
              envs: { CAMERAS: devicesIds.join(',') },
              mounts: [{ containerPath: '/opt/driver', hostPath: '/usr/lib/driver', readOnly: true }],
              devices: [{ containerPath: '/dev/video0', hostPath: path, permissions: 'rw' }],
              annotations: { 'example.com/cameras': String(devicesIds.length) },
              cdiDevices: [{ name: `example.com/camera=${devicesIds[0]}` }],
            },
          ],
        };
      },
      PreStartContainer: ({ devicesIds }) => {
        plugin.calls.push(devicesIds);
        return {};
      },
    });
    const plugin = new TestPlugin(dir, server);
    plugin.#devices = devices;
    return plugin;
  }

  async register(version = 'v1beta1', resourceName = RESOURCE): Promise<void> {
    using client = new GrpcClient({
      path: join(this.#dir, 'kubelet.sock'),
      proto: 'device-plugin-v1beta1.proto',
      package: 'v1beta1',
      peer: 'kubelet',
    });
    const options = { preStartRequired: true, getPreferredAllocationAvailable: true };
    await client.call('Registration', 'Register', { version, endpoint: 'camera.sock', resourceName, options });
  }

  set devices(devices: readonly Device[]) {
    this.#devices = devices;
    const changed = this.#changed;
    this.#changed = Promise.withResolvers();
    changed.resolve();
  }

  async *#list(): AsyncGenerator<object> {
    for (;;) {
      const { promise } = this.#changed;
      yield { devices: this.#devices.map(([ID, health]) => ({ ID, health })) };
      await promise;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server[Symbol.asyncDispose]();
  }
}

const container = (name: string, count?: number): Container => ({
  name,
  image: 'i',
  ...(count === undefined ? {} : { resources: { limits: { [RESOURCE]: String(count) } } }),
});
const podOf = (uid: string, containers: Container[], initContainers: Container[] = []): Stored<Pod> => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: uid, uid },
  spec: { containers, initContainers },
});

await t.test('devices of a plugin are allocated, and allocations survive a kubelet restart', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'devices-'));
  t.teardown(() => rmSync(dir, { recursive: true, force: true }));
  const active = new Set<string>();
  const clock = new FastForwardClock();
  let hasAllPods = true;
  const activePods = (): Set<string> | undefined => (hasAllPods ? active : undefined);
  const changes = new EventEmitter();
  const options = { dir, activePods, onChange: () => void changes.emit('change'), clock, logger: silentLogger() };
  /** Waits until the manager reports these counts. */
  const counts = async (manager: DeviceManager, capacity: number, allocatable: number): Promise<void> => {
    while (!isDeepStrictEqual(manager.counts[RESOURCE], { capacity, allocatable })) await once(changes, 'change');
  };
  const pod = podOf('one', [container('main', 1), container('other')], [container('init', 2)]);
  {
    await using manager = new DeviceManager(options);
    await manager.start();
    await using plugin = await TestPlugin.start(dir, [
      ['cam-1', 'Healthy'],
      ['cam-2', 'Healthy'],
      ['cam-3', 'Unhealthy'],
    ]);
    await t.rejects(plugin.register('v1alpha'), { message: /requested API version "v1alpha" is not supported/u });
    await t.rejects(plugin.register('v1beta1', 'cpu'), { message: 'the ResourceName "cpu" is invalid' });
    await plugin.register();
    await counts(manager, 3, 2);

    active.add('one');
    await manager.allocate(pod);
    t.match(plugin.calls, [[{ availableDeviceIDs: ['cam-1', 'cam-2'], allocationSize: 2 }]]);
    const [access, ...more] = await manager.prepare(pod, container('main', 1));
    t.match(access, {
      envs: { CAMERAS: 'cam-2' },
      devices: [{ hostPath: '/dev/cam-2', containerPath: '/dev/video0', permissions: 'rw' }],
      mounts: [{ readOnly: true }],
      cdiDevices: [{ name: 'example.com/camera=cam-2' }],
    });
    t.same(more, []);
    t.same(plugin.calls.at(-1), ['cam-2'], 'PreStartContainer is called before each start');
    t.same(await manager.prepare(pod, container('other')), []);
    await t.rejects(manager.allocate(podOf('two', [container('main', 1)])), {
      message: `requested number of devices unavailable for ${RESOURCE}. Requested: 1, Available: 0`,
    });

    plugin.devices = [['cam-1', 'Healthy']];
    await counts(manager, 1, 1);
  }
  mkdirSync(join(dir, 'cache'));
  const pluginFiles = [join(dir, 'cache', 'file'), join(dir, 'camera.conf')];
  for (const file of pluginFiles) writeFileSync(file, '');
  await using manager = new DeviceManager(options);
  await manager.start();
  t.ok(
    pluginFiles.every((file) => existsSync(file)),
    'only sockets are removed',
  );
  t.notOk(existsSync(join(dir, 'camera.sock')), 'plugins see that they have to register again');
  t.same(manager.counts, { [RESOURCE]: { capacity: 0, allocatable: 0 } });
  t.equal((await manager.prepare(pod, container('main', 1))).length, 1, 'the allocation is restored');
  await t.rejects(manager.allocate(podOf('two', [container('main', 1)])), {
    message: `cannot allocate unregistered device ${RESOURCE}`,
  });
  const requestMappings = [{ containerName: 'main', resourceName: RESOURCE, requestName: 'r' }];
  const status = { extendedResourceClaimStatus: { resourceClaimName: 'c', requestMappings } };
  await t.resolves(
    manager.allocate({ ...podOf('dra', [container('main', 1)]), status }),
    'a resource that comes from a ResourceClaim needs no plugin',
  );
  {
    await using plugin = await TestPlugin.start(dir, [['cam-2', 'Healthy']]);
    await plugin.register();
    await counts(manager, 1, 1);
    active.clear();
    hasAllPods = false;
    await t.rejects(
      manager.allocate(podOf('static', [container('main', 1)])),
      /Available: 0/u,
      'nothing is freed before all pods are known',
    );
    hasAllPods = true;
    await manager.allocate(podOf('two', [container('main', 1)]));
  }
  await counts(manager, 1, 0);
  clock.skip(6 * 60_000);
  t.same(manager.counts[RESOURCE], { capacity: 0, allocatable: 0 });
});
