// A CSI node driver that appends its calls to a file: node csi-driver.ts KUBELET_ROOT LOG [--mount]
// With --mount, a volume is a tmpfs with one file.
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GrpcServer } from '../../packages/kubelet/src/grpc/grpc-server.ts';

const [root = '', log = ''] = process.argv.slice(2);
const mounts = process.argv.includes('--mount');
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
      if (!mounts) return {};
      execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', String(targetPath)]);
      writeFileSync(join(String(targetPath), 'file'), 'from the driver');
      return {};
    },
    NodeUnpublishVolume: ({ targetPath }: Readonly<Record<string, unknown>>) => {
      if (mounts) execFileSync('umount', [String(targetPath)]);
      return logged('unpublish')();
    },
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
