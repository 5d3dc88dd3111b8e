import { join, relative } from 'node:path';
import { canLoadAppArmorProfiles } from '@naru/node';
import { redirectionOf } from '@naru/node/host-paths';
import { stringify } from 'smol-toml';
import { cniConfDirOf, cniTemplateOf, containerdSocket, pauseImageName } from '../../spec/host-runtime.ts';
import type { NodeDirectories } from '../../spec/node-directories.ts';
import { formatJson } from '../../state/json-file.ts';

interface ContainerdOptions extends NodeDirectories {
  /** False if the user's network plugin writes the CNI configuration. */
  readonly hasBuiltInNetwork: boolean;
  readonly cniPluginDir: string;
  /** Holds a hosts.toml for each configured registry. */
  readonly hostsDir: string;
  /** The credentials of registries and mirrors, by host. */
  readonly authConfigs?: Readonly<Record<string, object>>;
  /** Set if the host does not allow lowering oom_score_adj. Containers then get no lower value than containerd's own. */
  readonly restrictOomScoreAdj: boolean;
  /** Set if no cgroup can be created. containerd 2 has no such setting. */
  readonly disableCgroup?: boolean | undefined;
}

const DISABLED_PLUGINS = [
  ...['aufs', 'btrfs', 'devmapper', 'zfs'].map((each) => `io.containerd.snapshotter.v1.${each}`),
  'io.containerd.tracing.processor.v1.otlp',
  'io.containerd.internal.v1.tracing',
];

/**
 * The config.toml of a node's containerd. It keeps all state in the node's own directories, and takes the pod network from
 * `cniTemplate`. It is in version 2 of the format, which containerd 2 migrates: `bin_dir` and `enable_cdi` are gone from its own.
 */
export function containerdConfig({
  containerdDir,
  runFolder,
  privatePaths = [],
  hasBuiltInNetwork,
  cniPluginDir,
  hostsDir,
  authConfigs: configs = {},
  restrictOomScoreAdj,
  disableCgroup = false,
}: ContainerdOptions): string {
  const cdiDirs = ['/etc/cdi', '/run/cdi'].map((path) => {
    const own = redirectionOf(privatePaths, path);
    return own === undefined ? path : join(own.actual, relative(own.standard, path));
  });
  const runc = {
    runtime_type: 'io.containerd.runc.v2',
    options: { SystemdCgroup: false, Root: join(runFolder, 'runc') },
  };
  const cri = {
    sandbox_image: pauseImageName,
    stream_server_address: '127.0.0.1',
    stream_server_port: '0',
    disable_apparmor: !canLoadAppArmorProfiles(),
    disable_cgroup: disableCgroup,
    enable_cdi: true,
    cdi_spec_dirs: cdiDirs,
    enable_unprivileged_ports: true,
    enable_unprivileged_icmp: true,
    restrict_oom_score_adj: restrictOomScoreAdj,
    containerd: { default_runtime_name: 'runc', runtimes: { runc } },
    cni: {
      bin_dir: cniPluginDir,
      conf_dir: cniConfDirOf(containerdDir),
      conf_template: hasBuiltInNetwork ? cniTemplateOf(containerdDir) : '',
    },
    // containerd plans to remove `configs` in 2.7.
    registry: { config_path: hostsDir, ...(Object.keys(configs).length === 0 ? {} : { configs }) },
  };
  return stringify({
    version: 2,
    root: join(containerdDir, 'root'),
    state: join(runFolder, 'state'),
    disabled_plugins: DISABLED_PLUGINS,
    grpc: { address: containerdSocket(runFolder) },
    plugins: {
      'io.containerd.nri.v1.nri': { socket_path: join(runFolder, 'nri', 'nri.sock') },
      'io.containerd.grpc.v1.cri': cri,
    },
  });
}

/** The CNI configuration template. The kubelet fills in the pod CIDRs, unless `allocated` has them already. */
export function cniTemplate(
  containerdDir: string,
  bridgeName: string,
  pingGroupRange?: string,
  allocated: { readonly ranges?: unknown; readonly routes?: unknown } = {},
): string {
  const { ranges = [[{ subnet: '{{.PodCIDR}}' }]], routes = [{ dst: '0.0.0.0/0' }] } = allocated;
  const ipam = { type: 'host-local', dataDir: join(containerdDir, 'addresses'), ranges, routes };
  // `forceAddress` replaces the bridge's address after the pod CIDR has changed.
  const bridge = {
    type: 'bridge',
    bridge: bridgeName,
    isGateway: true,
    forceAddress: true,
    ipMasq: false,
    hairpinMode: true,
    ipam,
  };
  const portmap = { type: 'portmap', capabilities: { portMappings: true }, snat: true };
  const tuning = { type: 'tuning', sysctl: { 'net.ipv4.ping_group_range': pingGroupRange } };
  const plugins = [bridge, portmap, ...(pingGroupRange === undefined ? [] : [tuning])];
  return formatJson({ cniVersion: '0.3.1', name: 'naru', plugins });
}
