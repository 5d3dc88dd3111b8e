/** A CSI driver and a device plugin, which the kubelet reaches over gRPC. */
import { writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { GrpcClient } from '../../../packages/kubelet/src/grpc/grpc-client.ts';
import { GrpcServer } from '../../../packages/kubelet/src/grpc/grpc-server.ts';
import { DRIVER, TestDriver } from '../../../packages/kubelet/test/support/test-driver.ts';
import type { Installation } from './installation.ts';

const RESOURCE = 'example.com/camera';

async function startCsiDriver(rootDir: string, stack: AsyncDisposableStack): Promise<void> {
  const driver = stack.use(await new TestDriver(join(rootDir, '..', '..', 'csi.sock')).start());
  const { publish, endpoint } = driver;
  driver.publish = (path) => {
    publish(path);
    writeFileSync(join(path, 'note'), 'published\n');
  };
  const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
  stack.use(
    await GrpcServer.listen(join(rootDir, 'plugins_registry', 'csi.sock'), service, {
      GetInfo: () => ({ type: 'CSIPlugin', name: DRIVER, endpoint, supportedVersions: ['1.0.0'] }),
      NotifyRegistrationStatus: () => ({}),
    }),
  );
}

async function startDevicePlugin(rootDir: string, stack: AsyncDisposableStack): Promise<void> {
  const [dir, service] = [
    join(rootDir, 'device-plugins'),
    { proto: 'device-plugin-v1beta1.proto', package: 'v1beta1' },
  ];
  const stop = new AbortController();
  const stopped = once(stop.signal, 'abort');
  stack.use(
    await GrpcServer.listen(
      join(dir, 'camera.sock'),
      { ...service, name: 'DevicePlugin' },
      {
        async *ListAndWatch() {
          yield { devices: [{ ID: 'cam-1', health: 'Healthy' }] };
          await stopped;
        },
        Allocate: () => ({ containerResponses: [{ envs: { CAMERAS: 'cam-1' } }] }),
      },
    ),
  );
  stack.defer(() => stop.abort());
  using kubelet = new GrpcClient({ ...service, path: join(dir, 'kubelet.sock'), peer: 'kubelet' });
  await kubelet.call('Registration', 'Register', {
    version: 'v1beta1',
    endpoint: 'camera.sock',
    resourceName: RESOURCE,
  });
}

export async function testNodePlugins(t: Test, installation: Installation): Promise<void> {
  await using stack = new AsyncDisposableStack();
  // The kubelet runs as another user, and must be able to connect to the plugins' sockets.
  stack.adopt(process.umask(0), (previous) => void process.umask(previous));
  const rootDir = join(installation.dir, '.naru', 'node-1');
  await startCsiDriver(rootDir, stack);
  await startDevicePlugin(rootDir, stack);
  await eventually(async () => (await installation.field('csinode node-1', '.spec.drivers[0].name')) === DRIVER);
  await installation.apply(`
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: { name: ${DRIVER} }
spec: { attachRequired: false, volumeLifecycleModes: [Ephemeral] }
---
apiVersion: v1
kind: Pod
metadata: { name: plugged }
spec:
  restartPolicy: Never
  volumes: [{ name: disk, csi: { driver: ${DRIVER} } }]
  containers:
    - name: main
      image: host
      command: [sh, -c, 'echo $CAMERAS; cat $NARU_ROOT/disk/note']
      resources: { limits: { ${RESOURCE}: 1 } }
      volumeMounts: [{ name: disk, mountPath: /disk }]`);
  await installation.sh('kubectl wait --for=jsonpath={.status.phase}=Succeeded pod/plugged --timeout=120s');
  t.equal(await installation.sh('kubectl logs plugged'), 'cam-1\npublished\n');
  await installation.sh('kubectl delete pod plugged');
}
