// A CSI node driver whose volumes are directories that it bind-mounts.
import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isMountPoint, unmountTree } from '@naru/node';
import { eventually } from '@naru/testkit';
import { GrpcServer } from '../../../packages/kubelet/src/grpc/grpc-server.ts';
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

/** Registers the driver on a node. A volume's attribute `path` names its directory. */
export async function startCsiDriver(cluster: KubeletCluster, node: string): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const endpoint = join(cluster.hostDirectoryOf(node), 'csi.sock');
  const service = { proto: 'csi-v1.proto', package: 'csi.v1', name: 'Node' };
  stack.use(
    await GrpcServer.listen(endpoint, service, {
      NodeGetInfo: () => ({ nodeId: node }),
      NodeGetCapabilities: () => ({ capabilities: [{ rpc: { type: 'STAGE_UNSTAGE_VOLUME' } }] }),
      NodeStageVolume: async ({ volumeContext, stagingTargetPath }) => {
        const { path } = volumeContext as { readonly path?: string };
        if (path === undefined) throw new Error('no such disk');
        return await bind(path, stagingTargetPath);
      },
      NodePublishVolume: async ({ stagingTargetPath, targetPath, readonly }) =>
        await bind(stagingTargetPath, targetPath, readonly === true ? ['-o', 'ro'] : []),
      NodeUnpublishVolume: async ({ targetPath }) => await unbind(targetPath),
      NodeUnstageVolume: async ({ stagingTargetPath }) => await unbind(stagingTargetPath),
    }),
  );
  const registration = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
  let isRegistered = false;
  stack.use(
    await GrpcServer.listen(join(cluster.rootOf(node), 'plugins_registry', 'disk.sock'), registration, {
      GetInfo: () => ({ type: 'CSIPlugin', name: CSI_DRIVER, endpoint, supportedVersions: ['1.0.0'] }),
      NotifyRegistrationStatus: ({ pluginRegistered }) => {
        isRegistered = pluginRegistered === true;
        return {};
      },
    }),
  );
  await eventually(() => isRegistered);
  return stack.move();
}
