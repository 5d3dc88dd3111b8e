/** The rules for the options of a start that hold for all kinds of machine, or that select one. Nodes and places add their own. */
import { UsageError } from '@naru/component';
import type { ClusterNodes } from '../nodes/nodes.ts';
import { isDisabled } from '../spec/addons.ts';
import { rangeProblems } from '../spec/address-ranges.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';
import { EGRESS_NEEDS_CONTAINERD, withoutIngress, type Problem } from '../spec/problems.ts';
import { placeCluster } from './describe-machine.ts';
import type { Placement } from './machine.ts';
import type { SavedOptions } from './saved-options.ts';

/** Which flags were given, since the options alone do not show it. */
interface Given {
  readonly kv: boolean;
  /** Whether --container-runtime-endpoint is given or saved. */
  readonly endpoint: boolean;
  /** The first registry flag. */
  readonly registryFlag: string | undefined;
}

/** Names the option that rules out a compact cluster, if there is one. */
export function compactConflict({ options: { kv, apiservers }, etcd, fixedAddress }: Placement): string | undefined {
  if (etcd !== undefined) return 'an external etcd (--etcd-servers)';
  if (fixedAddress !== undefined) return 'a control plane that is open to other machines';
  if (kv !== 1) return `${kv} store members (--kv, which is fixed when the cluster is created)`;
  return apiservers === 1 ? undefined : `${apiservers} API servers (--apiservers)`;
}

function controlPlaneProblems(placement: Placement, given: Given): readonly Problem[] {
  const { options, etcd, nodes } = placement;
  const conflict = options.compact === true && compactConflict(placement);
  const address = options.machines?.self.address ?? nodes.identity?.address;
  return [
    conflict && `a compact cluster (--compact) cannot have ${conflict}`,
    (options.backups?.repository === undefined) !== (options.backups?.credentials === undefined) &&
      '--backup-to and --backup-credentials go together; the file needs at least a line RESTIC_PASSWORD=…',
    etcd && given.kv && '--kv cannot be used with an external etcd (--etcd-servers)',
    etcd &&
      (options.machines?.self.members.length ?? 0) > 0 &&
      '--etcd-servers: this control plane is open to other machines; first back it up and restore it, which makes it one machine again',
    address &&
      options.listen !== address &&
      options.listen !== ANY_ADDRESS &&
      `--listen cannot be changed: the control plane knows this machine as ${address}`,
  ];
}

/** Flags that select different kinds of node. */
function runtimeProblems(options: SavedOptions, { endpoint, registryFlag }: Given): readonly Problem[] {
  const { runtime, hostNode, nodes, egress } = options;
  if (runtime === 'remote')
    return [
      egress === true && EGRESS_NEEDS_CONTAINERD,
      !endpoint && '--runtime remote requires --container-runtime-endpoint',
      nodes !== 1 &&
        hostNode !== true &&
        `--nodes ${nodes}: with --container-runtime-endpoint, this host is the only node; add others with \`naru join\``,
    ];
  const runsImages = runtime === 'containerd';
  return [
    hostNode && !runsImages && `--host-node cannot be used with --runtime ${runtime}`,
    registryFlag && !runsImages && `--${registryFlag} requires a runtime that runs images; see \`naru doctor\``,
    endpoint && `--container-runtime-endpoint cannot be used with --runtime ${runtime}`,
  ];
}

/** The options that only some kinds of node accept. */
function foreignOptionProblems(options: SavedOptions, { ownOptions = [] }: ClusterNodes): readonly Problem[] {
  const isForeign = (name: keyof ClusterOptions): boolean => Boolean(options[name]) && !ownOptions.includes(name);
  return [
    isForeign('nodeGroups') &&
      !(options.runtime === 'containerd' && options.nodeGroups === 'count=0') &&
      '--node-group requires --runtime hollow; --runtime containerd accepts only count=0, for autoscaled nodes',
    isForeign('hostImages') && '--host-images requires --runtime process',
    isForeign('privateHostPaths') &&
      '--private-host-path applies only to the nodes that --runtime containerd or docker creates on one machine',
  ];
}

function addonProblems(options: ClusterOptions): readonly Problem[] {
  const { loadBalancerPool, ipFamily } = options;
  return [
    loadBalancerPool &&
      ipFamily === 'ipv6' &&
      '--load-balancer-pool has IPv4 addresses, which --ip-family ipv6 cannot use',
    loadBalancerPool &&
      isDisabled('load-balancer', options) &&
      "--disable load-balancer cannot be used with a pool; remove it with --load-balancer-pool ''",
    isDisabled('ingress', options) && withoutIngress(options, '--disable ingress'),
  ];
}

/** @throws UsageError for an option that needs Linux, on another system */
export function validatePlatform({ portable, runtime, apiservers }: SavedOptions): void {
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
export function validateOptions(options: SavedOptions, given: Given): void {
  const placement = placeCluster(options);
  const { nodes, place } = placement;
  const problem = [
    ...controlPlaneProblems(placement, given),
    ...runtimeProblems(options, given),
    ...foreignOptionProblems(options, nodes),
    ...nodes.problems,
    ...rangeProblems(options, nodes.joinNetwork ?? {}, place.reservedCidrs),
    ...addonProblems(options),
    ...(place.problems?.(options) ?? []),
  ].find((each) => typeof each === 'string');
  if (problem !== undefined) throw new UsageError(problem);
}
