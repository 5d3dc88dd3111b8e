/** Container nodes without root, in the namespaces of RootlessKit. */
import { slirp } from '../../spec/address-ranges.ts';
import { HOST_NAME } from '../../spec/host-name.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { loopbackServerOf, type Problem } from '../../spec/problems.ts';
import type { Place, UserNamespaces } from '../place.ts';
import type { CgroupSource } from '../../host/delegated-cgroup.ts';
import { clusterRoot, isInNamespaces } from './namespace-processes.ts';
import { prepareNamespaces } from './namespace-setup.ts';
import { fixedPorts, prepareLauncher, stopNamespaces } from './rootlesskit.ts';

/** A socket's path has at most 107 bytes. RootlessKit's and the kubelets' sockets are in the data directory. */
export const DATA_DIR_BYTES_MAX = 70;

function problems({ dataDir, listen, etcd, backups }: ClusterOptions): readonly Problem[] {
  const local = loopbackServerOf(etcd);
  return [
    Buffer.byteLength(dataDir) > DATA_DIR_BYTES_MAX &&
      `--data-dir: ${dataDir} is too long for the sockets in it; choose a path of at most ${DATA_DIR_BYTES_MAX} bytes`,
    listen && '--listen with --runtime containerd requires root; without root, ports are served on 127.0.0.1 only',
    /^(?!\/).*[/@:](?:localhost|127(?:\.\d+){3}|\[::1\])(?:[:/]|$)/u.test(backups?.repository ?? '') &&
      '--backup-to: without root, a cluster with --runtime containerd cannot reach localhost; use another address of this host',
    backups?.repository?.startsWith('sftp:') === true &&
      "--backup-to: without root, a cluster with --runtime containerd cannot use SFTP, because ssh would look for root's keys",
    local &&
      `--etcd-servers: without root, a cluster with --runtime containerd cannot reach ${local}; use another address of this host`,
  ];
}

export const rootlessPlace = (cgroups: CgroupSource): Place => ({
  isOnHostNetwork: false,
  namespaces: {
    ports: fixedPorts,
    launcher: async (cluster, env) => await prepareLauncher(cluster, cgroups, env),
    fileLauncher: ['rootlesskit'],
    prepare: async (cluster, logger, env) => await prepareNamespaces(cluster, cgroups, logger, env),
    root: clusterRoot,
    stop: stopNamespaces,
  },
  lacksCgroups: cgroups === 'none',
  // The supervisor adds it to /etc/hosts in its mount namespace.
  hostTarget: HOST_NAME,
  reservedCidrs: slirp.cidr,
  problems,
  notice: [
    'Without root, this host reaches pods only through the ingress and NodePorts on localhost, or kubectl port-forward.',
    ...(cgroups === 'none'
      ? ['CPU and memory limits are not enforced, and pod usage is not measured; `naru doctor` shows the remedy.']
      : []),
  ],
});

/** The namespaces of a place, if it has any and this process is outside them. */
export const namespacesToEnter = (place: Place | undefined, env: NodeJS.ProcessEnv): UserNamespaces | undefined =>
  isInNamespaces(env) ? undefined : place?.namespaces;
