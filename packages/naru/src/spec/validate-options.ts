/** The rules for the options of a start. Pure. */
import { HOLLOW_NODES_MAX } from '@naru/api';
import { UsageError } from '@naru/component';
import { isWithin } from '@naru/node/host-paths';
import { isDisabled } from './addons.ts';
import { rangeProblems } from './address-ranges.ts';
import { CONTAINER_NODES_MAX } from './container-network.ts';
import { chosenPrivatePaths } from './node-directories.ts';
import type { ClusterOptions, EtcdOptions } from './options.ts';
import { ANY_ADDRESS } from './ports.ts';
import { nodeCount, savedGroups, SEPARATE_NODES_MAX } from './shared-nodes.ts';

/** A socket's path has at most 107 bytes. RootlessKit's and the kubelets' sockets are in the data directory. */
const ROOTLESS_DATA_DIR_BYTES_MAX = 70;

/** Which flags were given, since the options alone do not show it. */
interface Given {
  readonly kv: boolean;
  /** Whether --container-runtime-endpoint is given or saved. */
  readonly endpoint: boolean;
  /** The first registry flag. */
  readonly registryFlag: string | undefined;
}

/** A rule's message if it is broken. */
type Problem = string | false | undefined;

/** The first of etcd's URLs that only this host's network namespace reaches. */
export const loopbackServerOf = (etcd: EtcdOptions | undefined): string | undefined =>
  etcd?.servers.find((each) => /^(?:localhost|127\..*|\[::1\])$/u.test(new URL(each).hostname));

/** Names the option that rules out a compact cluster, if there is one. */
export function compactConflict({
  kv,
  apiservers,
  etcd,
  hostNode,
  machine,
  machines,
}: ClusterOptions): string | undefined {
  if (etcd !== undefined) return 'an external etcd (--etcd-servers)';
  if ((machine !== undefined && hostNode !== true) || machines !== undefined)
    return 'a control plane that is open to other machines';
  if (kv !== 1) return `${kv} store members (--kv, which is fixed when the cluster is created)`;
  return apiservers === 1 ? undefined : `${apiservers} API servers (--apiservers)`;
}

function storeProblems(options: ClusterOptions, given: Given): readonly Problem[] {
  const conflict = options.compact === true && compactConflict(options);
  const hasMembers = (options.machines?.self.members.length ?? 0) > 0;
  const withEtcd = [
    given.kv && '--kv cannot be used with an external etcd (--etcd-servers)',
    hasMembers &&
      '--etcd-servers: this control plane is open to other machines; first back it up and restore it, which makes it one machine again',
  ];
  return [
    conflict && `a compact cluster (--compact) cannot have ${conflict}`,
    ...(options.etcd === undefined ? [] : withEtcd),
  ];
}

function nodeProblems(
  { runtime, nodes, egress }: ClusterOptions,
  { endpoint, registryFlag }: Given,
): readonly Problem[] {
  const unusedEndpoint = endpoint && `--container-runtime-endpoint cannot be used with --runtime ${runtime}`;
  const withoutContainerd = [
    egress === true && "--egress requires --runtime containerd; the other runtimes already use the host's network",
    registryFlag && `--${registryFlag} requires a runtime that runs images; see \`naru doctor\``,
  ];
  const byRuntime = {
    containerd: [
      nodes > CONTAINER_NODES_MAX &&
        `--nodes ${nodes}: --runtime containerd supports at most ${CONTAINER_NODES_MAX} nodes`,
      unusedEndpoint,
    ],
    remote: [
      ...withoutContainerd,
      !endpoint && '--runtime remote requires --container-runtime-endpoint',
      nodes !== 1 &&
        `--nodes ${nodes}: with --container-runtime-endpoint, this host is the only node; add others with \`naru join\``,
    ],
    process: [...withoutContainerd, unusedEndpoint],
    hollow: [...withoutContainerd, unusedEndpoint],
  };
  return byRuntime[runtime];
}

function sharedNodeProblems(options: ClusterOptions): readonly Problem[] {
  const { runtime, nodes, nodeGroups } = options;
  if (runtime !== 'hollow')
    return [
      nodeGroups &&
        !(runtime === 'containerd' && nodeGroups === 'count=0') &&
        '--node-group requires --runtime hollow; --runtime containerd accepts only count=0, for autoscaled nodes',
      nodes > SEPARATE_NODES_MAX && `--nodes ${nodes}: more than ${SEPARATE_NODES_MAX} nodes require --runtime hollow`,
    ];
  const total = nodeCount(options);
  return [
    ...savedGroups(options).map((group) => typeof group === 'string' && `--node-group: ${group}`),
    total > HOLLOW_NODES_MAX && `a cluster has at most ${HOLLOW_NODES_MAX} nodes, not ${total}`,
  ];
}

/** Services and pods keep their addresses, so a cluster can only gain a secondary family. */
export function canChangeFamily(
  { ipFamily: from = 'ipv4' }: Pick<ClusterOptions, 'ipFamily'>,
  { ipFamily: to = 'ipv4' }: Pick<ClusterOptions, 'ipFamily'>,
): boolean {
  return from === to || (from === 'ipv4' && to === 'dual');
}

function familyProblems({ ipFamily = 'ipv4', runtime, loadBalancerPool }: ClusterOptions): readonly Problem[] {
  return [
    ipFamily !== 'ipv4' &&
      runtime === 'process' &&
      `--ip-family ${ipFamily}: process nodes need many loopback addresses, and IPv6 has only one; use --runtime containerd, docker or hollow, or --container-runtime-endpoint`,
    ipFamily === 'ipv6' &&
      loadBalancerPool &&
      '--load-balancer-pool has IPv4 addresses, which --ip-family ipv6 cannot use',
  ];
}

function addonProblems(options: ClusterOptions): readonly Problem[] {
  const { runtime, cni, privateHostPaths, machine, dataDir } = options;
  const overlapping = chosenPrivatePaths(options).find((each) => isWithin(dataDir, each) || isWithin(each, dataDir));
  return [
    isDisabled('load-balancer', options) &&
      options.loadBalancerPool &&
      "--disable load-balancer cannot be used with a pool; remove it with --load-balancer-pool ''",
    options.ingressProxy &&
      (runtime === 'hollow' || isDisabled('ingress', options)) &&
      `--ingress-proxy ${options.ingressProxy} needs the ingress, which does not run with ${runtime === 'hollow' ? 'hollow nodes' : '--disable ingress'}; use --ingress-proxy built-in`,
    cni === 'none' &&
      (runtime === 'process' || runtime === 'hollow') &&
      '--cni none requires a runtime that runs images; see `naru doctor`',
    options.hostImages && runtime !== 'process' && '--host-images requires --runtime process',
    options.localVolumeDir &&
      runtime === 'hollow' &&
      '--local-volume-dir cannot be used with hollow nodes, which store no volumes',
    privateHostPaths &&
      (runtime !== 'containerd' || machine !== undefined) &&
      '--private-host-path applies only to the nodes that --runtime containerd or docker creates on one machine',
    overlapping && `--private-host-path ${overlapping} overlaps the data directory ${dataDir}`,
  ];
}

function machineProblems({
  machine,
  machines,
  nodes,
  listen,
  hostNode,
  runtime,
  egress,
}: ClusterOptions): readonly Problem[] {
  const address = machines?.self.address ?? machine?.address;
  return [
    hostNode &&
      (runtime === 'process' || runtime === 'hollow') &&
      `--host-node cannot be used with --runtime ${runtime}`,
    hostNode && egress === false && "--egress=false cannot be used with --host-node: the node uses the host's network",
    machine &&
      nodes !== 1 &&
      `--nodes ${nodes}: ${hostNode ? 'with --host-node, this host' : 'a machine that has joined'} is one node; add others with \`naru join\``,
    address &&
      listen !== address &&
      listen !== ANY_ADDRESS &&
      `--listen cannot be changed: the control plane knows this machine as ${address}`,
  ];
}

function rootlessProblems({ dataDir, listen, etcd }: ClusterOptions): readonly Problem[] {
  const local = loopbackServerOf(etcd);
  return [
    Buffer.byteLength(dataDir) > ROOTLESS_DATA_DIR_BYTES_MAX &&
      `--data-dir: ${dataDir} is too long for the sockets in it; choose a path of at most ${ROOTLESS_DATA_DIR_BYTES_MAX} bytes`,
    listen && '--listen with --runtime containerd requires root; without root, ports are served on 127.0.0.1 only',
    local &&
      `--etcd-servers: without root, a cluster with --runtime containerd cannot reach ${local}; use another address of this host`,
  ];
}

/** @throws UsageError for an option that needs Linux, on another system */
export function validatePlatform({ portable, runtime, apiservers }: ClusterOptions): void {
  if (portable !== true) return;
  if (runtime !== 'hollow')
    throw new UsageError(
      `--runtime ${runtime} requires Linux; use --runtime hollow, or --runtime docker to run images`,
    );
  if (apiservers > 1)
    throw new UsageError(
      `--apiservers ${apiservers}: API servers can share a port only on Linux; use --apiservers 1, or --runtime docker`,
    );
}

/** @throws UsageError for the first rule that the options break */
export function validateOptions(options: ClusterOptions, given: Given): void {
  const problem = [
    ...storeProblems(options, given),
    ...machineProblems(options),
    ...nodeProblems(options, given),
    ...sharedNodeProblems(options),
    ...familyProblems(options),
    ...rangeProblems(options),
    ...addonProblems(options),
    ...(options.rootless === undefined ? [] : rootlessProblems(options)),
  ].find((each) => typeof each === 'string');
  if (problem !== undefined) throw new UsageError(problem);
}
