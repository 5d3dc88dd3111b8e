// A CSI node driver whose volumes are directories that it bind-mounts.
import { execFile } from 'node:child_process';
import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isMountPoint, unmountTree } from '@naru/node';
import { eventually } from '@naru/testkit';
import { GrpcServer } from '../../../packages/kubelet/src/grpc/grpc-server.ts';
import { refusal, type Request } from '../../../packages/kubelet/test/support/test-driver.ts';
import type { KubeletCluster } from './kubelet-cluster.ts';

export const CSI_DRIVER = 'disk.example.com';

async function bind(source: unknown, target: unknown, options: readonly string[] = []): Promise<object> {
  const path = String(target);
  await mkdir(path, { recursive: true });
  if (!isMountPoint(path)) await promisify(execFile)('mount', ['--bind', ...options, String(source), path]);
  return {};
}

async function unbind(target: unknown): Promise<object> {
  await unmountTree(String(target));
  return {};
}

/** The file with a line for each call that changes a volume. */
export const callLogOf = (cluster: KubeletCluster, node: string, volumeId: string): string =>
  join(cluster.hostDirectoryOf(node), `${volumeId}.calls`);

/**
 * Registers the driver on a node. A volume's attribute `path` names its directory. The attributes `stage`, `publish` and `expand`
 * list the statuses of successive calls; the last one repeats.
 */
export async function startCsiDriver(cluster: KubeletCluster, node: string): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const volumes = new Map<string, Record<string, string>>();
  const scripted =
    (method: string, handle: (request: Request) => object | Promise<object>) =>
    async (request: Request): Promise<object> => {
      const { volumeId, volumeContext, capacityRange } = request as {
        volumeId: string;
        volumeContext?: Record<string, string>;
        capacityRange?: { requiredBytes: number };
      };
      const attributes = volumes.get(volumeId) ?? { ...volumeContext };
      volumes.set(volumeId, attributes);
      const [status = 'OK', ...later] = attributes[method]?.split(' ') ?? [];
      if (later.length > 0) attributes[method] = later.join(' ');
      const error = refusal(status as Parameters<typeof refusal>[0]);
      await appendFile(
        callLogOf(cluster, node, volumeId),
        `${[method, capacityRange?.requiredBytes ?? [], error.statusName].flat().join(' ')}\n`,
      );
      if (status !== 'OK') throw error;
      return await handle(request);
    };
  const service = { proto: 'csi-v1.proto', package: 'csi.v1', name: 'Node' };
  stack.use(
    await GrpcServer.listen(endpointOf(cluster, node), service, {
      NodeGetInfo: () => ({ nodeId: node }),
      NodeGetCapabilities: () => ({
        capabilities: ['STAGE_UNSTAGE_VOLUME', 'EXPAND_VOLUME', 'GET_VOLUME_STATS'].map((type) => ({ rpc: { type } })),
      }),
      NodeStageVolume: scripted('stage', async ({ volumeContext, stagingTargetPath }) => {
        const { path } = volumeContext as { readonly path?: string };
        if (path === undefined) throw new Error('no such disk');
        return await bind(path, stagingTargetPath);
      }),
      NodePublishVolume: scripted(
        'publish',
        async ({ stagingTargetPath, targetPath, readonly }) =>
          await bind(stagingTargetPath, targetPath, readonly === true ? ['-o', 'ro'] : []),
      ),
      NodeUnpublishVolume: scripted('unpublish', async ({ targetPath }) => await unbind(targetPath)),
      NodeUnstageVolume: scripted('unstage', async ({ stagingTargetPath }) => await unbind(stagingTargetPath)),
      NodeExpandVolume: scripted('expand', () => ({})),
      NodeGetVolumeStats: () => ({
        usage: [
          { unit: 'BYTES', total: 1000, used: 300, available: 700 },
          { unit: 'INODES', total: 10, used: 1, available: 9 },
        ],
      }),
    }),
  );
  stack.use(await registerDriver(cluster, node, CSI_DRIVER));
  return stack.move();
}

const endpointOf = (cluster: KubeletCluster, node: string): string => join(cluster.hostDirectoryOf(node), 'csi.sock');

/** Acts as node-driver-registrar, and resolves when the kubelet has accepted the driver under this name. */
export async function registerDriver(cluster: KubeletCluster, node: string, name: string): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const registration = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
  let isRegistered = false;
  stack.use(
    await GrpcServer.listen(join(cluster.rootOf(node), 'plugins_registry', name), registration, {
      GetInfo: () => ({ type: 'CSIPlugin', name, endpoint: endpointOf(cluster, node), supportedVersions: ['1.0.0'] }),
      NotifyRegistrationStatus: ({ pluginRegistered }) => {
        isRegistered = pluginRegistered === true;
        return {};
      },
    }),
  );
  await eventually(() => isRegistered);
  return stack.move();
}
