/** Nodes whose pods are processes of the host. */
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { allowPortCommand, lowestBindablePort } from '@naru/node';
import { isDisabled } from '../../spec/addons.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { DNS_PORT, portOffsets } from '../../spec/ports.ts';
import { adviceLines } from '../image-advice.ts';
import { blockOf, loopbackNodeAddress, loopbackNodes, userspaceProxyFlags } from '../loopback-nodes.ts';
import { imageAdviceFlag } from '../node-processes.ts';
import type { ClusterNodes } from '../nodes.ts';
import { SEPARATE_NODES_MAX } from '../shared-nodes.ts';
import { refusedWorkloadsWarning } from './refused-workloads.ts';

/** DNS has the lowest port among the built-in Services. */
const needsRootForDns = (lowestPort: number): boolean => lowestPort > DNS_PORT;

/** Their limits on this host, for `naru doctor`. */
export function processNotes(): readonly string[] {
  const lowest = lowestBindablePort();
  return [
    'pods are host processes; images such as nginx do not run',
    ...(needsRootForDns(lowest)
      ? [`Service ports below ${lowest} refuse connections: ${allowPortCommand(DNS_PORT)}`]
      : []),
  ];
}

function notice({ hostImages, imageAdvice }: ClusterOptions, lowestPort: number): readonly string[] {
  const ofLowPorts = [
    '',
    `Service ports below ${lowestPort} refuse connections, because binding them requires root. Higher ports, NodePorts and Ingresses work;`,
    'pods reach the API at $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT and DNS at $NARU_DNS.',
    `To allow low ports for all users of this host: ${allowPortCommand(DNS_PORT)}`,
  ];
  return [
    'Runtime: process. Pods run as host processes, without isolation; images such as nginx do not run.',
    hostImages === undefined ? [] : `The commands of these images run on this host (--host-images): ${hostImages}`,
    needsRootForDns(lowestPort) ? ofLowPorts : [],
    adviceLines(imageAdvice),
  ].flat();
}

/** @param usesDnsService whether pods query the kube-dns Service, rather than cluster-dns's own unprivileged port */
export function processNodes(
  options: ClusterOptions,
  { block = blockOf(options.portBase), usesDnsService = isDisabled('cluster-dns', options) } = {},
): ClusterNodes {
  const { portBase, nodes, ipFamily = 'ipv4' } = options;
  const common = loopbackNodes('process', options, block);
  const resolver = usesDnsService ? common.network.dnsServiceIp : `${LOOPBACK}:${portBase + portOffsets.clusterDns}`;
  const kubelet = { 'container-runtime': 'process', 'cluster-dns': resolver, ...imageAdviceFlag(options) };
  return {
    ...common,
    pods: 'processes',
    settings: Array.from({ length: nodes }, (_, i) => loopbackNodeAddress(block, i + 1)).map((address, i) => ({
      address,
      kubelet,
      kubeProxy: userspaceProxyFlags(options, address, i + 1),
    })),
    hostTargets: [LOOPBACK],
    flags: { apiserver: imageAdviceFlag(options) },
    ownOptions: ['hostImages'],
    problems: [
      nodes > SEPARATE_NODES_MAX && `--nodes ${nodes}: more than ${SEPARATE_NODES_MAX} nodes require --runtime hollow`,
      ipFamily !== 'ipv4' &&
        `--ip-family ${ipFamily}: process nodes need many loopback addresses, and IPv6 has only one; use --runtime containerd, docker or hollow, or --container-runtime-endpoint`,
      ...common.problems,
    ],
    warnOfWorkloads: refusedWorkloadsWarning,
    notice: (lowestPort) => notice(options, lowestPort),
  };
}
