/** Nodes whose pods are simulated. */
import { HOLLOW_NODES_MAX } from '@naru/api';
import { hollowMaxPods, hollowNodeIps, LOOPBACK, overflowPodCidr } from '@naru/embedded/cluster-defaults';
import type { ClusterOptions } from '../../spec/options.ts';
import { portOffsets } from '../../spec/ports.ts';
import { withoutIngress, type Problem } from '../../spec/problems.ts';
import { adviceLines } from '../image-advice.ts';
import { blockOf, loopbackNodeAddress, loopbackNodes, userspaceProxyFlags } from '../loopback-nodes.ts';
import type { RuntimeSettings } from '../node-processes.ts';
import type { ClusterNodes } from '../nodes.ts';
import { allGroups, autoscaledNodes, nodeCount, savedGroups, SEPARATE_NODES_MAX } from '../shared-nodes.ts';

/** Up to this many nodes of a portable cluster have processes of their own. Each takes a port of the cluster's range. */
const PORTABLE_NODES_MAX = portOffsets.last - portOffsets.kubeletHealth + 1;
/** From this many nodes on, their processes take more memory than the control plane. */
const MANY_NODES = 10;

function problems(options: ClusterOptions): readonly Problem[] {
  const { localVolumeDir } = options;
  const total = nodeCount(options);
  return [
    ...savedGroups(options).map((group) => typeof group === 'string' && `--node-group: ${group}`),
    total > HOLLOW_NODES_MAX && `a cluster has at most ${HOLLOW_NODES_MAX} nodes, not ${total}`,
    withoutIngress(options, 'hollow nodes'),
    localVolumeDir && '--local-volume-dir cannot be used with hollow nodes, which store no volumes',
  ];
}

/** @param isPortable on macOS, all processes listen on 127.0.0.1, and no two on one port */
export function hollowNodes(options: ClusterOptions, { isPortable }: { readonly isPortable: boolean }): ClusterNodes {
  const { portBase, nodes, nodeGroups, ipFamily = 'ipv4' } = options;
  const block = blockOf(portBase);
  const common = loopbackNodes('hollow', options, block);
  // With IPv6 they must share its one loopback address.
  const sharesProcess =
    nodeGroups !== undefined || nodes > (isPortable ? PORTABLE_NODES_MAX : SEPARATE_NODES_MAX) || ipFamily !== 'ipv4';
  const kubelet = { 'container-runtime': 'hollow', 'max-pods': String(hollowMaxPods(nodeCount(options))) };
  const settingsOf = (i: number): RuntimeSettings => {
    const address = loopbackNodeAddress(block, i);
    if (!isPortable) return { address, kubelet, kubeProxy: userspaceProxyFlags(options, address, i) };
    const kubeletHealthPort = portBase + portOffsets.kubeletHealth + i - 1;
    // A kube-proxy would have to bind the Services' addresses.
    return { address: LOOPBACK, kubelet: { ...kubelet, port: '0' }, kubeProxy: undefined, kubeletHealthPort };
  };
  return {
    ...common,
    pods: 'simulated',
    settings: Array.from({ length: sharesProcess ? 0 : nodes }, (_, i) => settingsOf(i + 1)),
    shared: {
      ...autoscaledNodes(options),
      ...(sharesProcess && { groups: allGroups(options) }),
      // Separate kubelets may take all of their ports, and a hollow cluster has no ingress.
      ...(isPortable && { address: LOOPBACK, healthPort: portBase + portOffsets.ingressHealth }),
    },
    hostIpv6: ipFamily === 'ipv6' ? hollowNodeIps(ipFamily) : undefined,
    flags: { 'controller-manager': ipFamily === 'ipv6' ? {} : { 'overflow-cluster-cidr': overflowPodCidr(block) } },
    ownOptions: ['nodeGroups'],
    problems: [...common.problems, ...problems(options)],
    notice: () =>
      [
        'Runtime: hollow. Pods are reported as Running, but nothing is executed.',
        nodes >= MANY_NODES && !isPortable && !sharesProcess
          ? `Each node has two processes. With --nodes 0 --node-group count=${nodes}, all share one.`
          : [],
        adviceLines(options.imageAdvice),
      ].flat(),
  };
}
