// A CSI node driver that mounts nothing and appends its calls to a file: node csi-driver.ts KUBELET_ROOT LOG
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { GrpcServer } from '../../packages/kubelet/src/grpc/grpc-server.ts';

const [root = '', log = ''] = process.argv.slice(2);
const endpoint = join(root, 'plugins_registry', '.csi.sock');
const logged = (line: string) => (): object => {
  appendFileSync(log, `${line}\n`);
  return {};
};

process.on('SIGTERM', () => {
  logged('driver-ended')();
  process.exit();
});
await GrpcServer.listen(
  endpoint,
  { proto: 'csi-v1.proto', package: 'csi.v1', name: 'Node' },
  {
    NodeGetInfo: () => ({ nodeId: 'n' }),
    NodeGetCapabilities: () => ({ capabilities: [{ rpc: { type: 'STAGE_UNSTAGE_VOLUME' } }] }),
    NodeStageVolume: () => ({}),
    NodePublishVolume: ({ targetPath }: Readonly<Record<string, unknown>>) => {
      mkdirSync(String(targetPath), { recursive: true });
      return {};
    },
    NodeUnpublishVolume: logged('unpublish'),
    NodeUnstageVolume: logged('unstage'),
  },
);
await GrpcServer.listen(
  join(root, 'plugins_registry', 'disk.sock'),
  { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' },
  {
    GetInfo: () => ({ type: 'CSIPlugin', name: 'disk.example.com', endpoint, supportedVersions: ['1.0.0'] }),
    NotifyRegistrationStatus: () => ({}),
  },
);
