/** Derives a machine from its saved options. The same options always yield the same machine. */
import { join } from 'node:path';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { hollowNodes } from '../nodes/hollow/hollow-nodes.ts';
import { controlPlaneHostNodes, workerNodes } from '../nodes/host/host-nodes.ts';
import { namespaceNodes } from '../nodes/namespaces/namespace-nodes.ts';
import { nodeProcesses } from '../nodes/node-processes.ts';
import type { ClusterNodes } from '../nodes/nodes.ts';
import { processNodes } from '../nodes/process/process-nodes.ts';
import { dockerPlace } from '../places/docker/docker-place.ts';
import { localPlace, type Place } from '../places/place.ts';
import { rootlessPlace } from '../places/rootless/rootless-place.ts';
import { files } from '../spec/data-dir-layout.ts';
import { identityFiles } from '../spec/join-options.ts';
import { passedSettings } from '../spec/option-rows.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS, ANY_DUAL_STACK_ADDRESS, portOffsets } from '../spec/ports.ts';
import { configure, withApiServers } from '../spec/process-spec.ts';
import { exposedMembers, initialMembers, memberAt, remoteMembers } from '../spec/store-members.ts';
import { describePlacement } from './control-plane-processes.ts';
import type { Placement, ControlPlane, Worker } from './machine.ts';
import type { SavedJoinOptions, SavedOptions } from './saved-options.ts';

function placeOf({ rootless, launcher }: SavedOptions): Place {
  if (rootless !== undefined) return rootlessPlace(rootless.cgroups);
  return launcher === undefined ? localPlace : dockerPlace(launcher);
}

function nodesOf(options: SavedOptions, place: Place): ClusterNodes {
  const { runtime, machine: identity, hostRuntime, hostNode, portable } = options;
  if (runtime === 'remote' || identity !== undefined)
    return controlPlaneHostNodes(options, { identity, hostRuntime, lacksNodeRange: hostNode === true });
  if (runtime === 'containerd') return namespaceNodes(options, place);
  return runtime === 'hollow' ? hollowNodes(options, { isPortable: portable === true }) : processNodes(options);
}

const distinct = (...all: readonly (string | undefined)[]): string[] => [
  ...new Set(all.filter((each) => each !== undefined)),
];

function membersOf(options: ClusterOptions): Pick<Placement, 'members' | 'remoteMembers'> {
  const { etcd, machines } = options;
  if (etcd !== undefined) return { members: [], remoteMembers: [] };
  if (machines === undefined)
    return { members: initialMembers(options).map((each) => memberAt(LOOPBACK, each)), remoteMembers: [] };
  return { members: exposedMembers(machines.self), remoteMembers: machines.others.flatMap(remoteMembers) };
}

/** Accepts any options, so that a cluster can be stopped whatever was saved. `validateOptions` has the rules for a start. */
export function placeCluster(options: SavedOptions): Placement {
  const { dataDir, portBase, listen, machines, extraConfig = [] } = options;
  const place = placeOf(options);
  const nodes = nodesOf(options, place);
  const { hostAddress, hostIpv6 } = nodes;
  const apiserverPort = portBase + portOffsets.apiserver;
  const advertiseAddress = options.ipFamily === 'ipv6' ? hostIpv6 : hostAddress;
  const hasChosenAddress = extraConfig.some((each) => /^apiserver\.(?:bind|advertise)-address=/u.test(each));
  const ingressPorts = { http: portBase + portOffsets.ingressHttp, https: portBase + portOffsets.ingressHttps };
  return {
    ...nodes.network,
    ...membersOf(options),
    options,
    place,
    nodes,
    etcd: options.etcd,
    pki: join(dataDir, files.pki),
    apiserverPort,
    apiserverMetricsPort: portBase + portOffsets.apiserverMetrics,
    server: `https://${LOOPBACK}:${apiserverPort}`,
    componentServer: `https://${hostAddress ?? LOOPBACK}:${apiserverPort}`,
    recordDir: join(dataDir, 'store'),
    expectsJoinedNodes: nodes.joinNetwork !== undefined && listen !== undefined,
    // With --host-node, the first machine follows the host's address for as long as it is the only one.
    fixedAddress: machines?.self.address ?? (options.hostNode === true ? undefined : options.machine?.address),
    bindAddresses: {
      apiserver: distinct(...(listen === ANY_ADDRESS ? [listen] : [LOOPBACK, hostAddress, listen]), hostIpv6),
      clusterDns: distinct(advertiseAddress, hostAddress ?? LOOPBACK).join(),
      ingress: listen === ANY_ADDRESS ? ANY_DUAL_STACK_ADDRESS : LOOPBACK,
      metricsServer: LOOPBACK,
      health: LOOPBACK,
    },
    ...(!place.isOnHostNetwork && { publishedIngressPorts: ingressPorts }),
    advertiseAddress,
    apiserverAddresses: hasChosenAddress ? [] : nodes.apiserverAddresses,
  };
}

export const describeCluster = (options: SavedOptions): ControlPlane => describePlacement(placeCluster(options));

/** A machine's options include those that select its kind, but only this directory may read them. */
export const savedOptionsOf = ({ options }: Pick<ControlPlane, 'options'>): SavedOptions => options as SavedOptions;

/** The machine that results from other options. It is of the same kind. */
export const reconfigure = (controlPlane: ControlPlane, changes: Partial<ClusterOptions>): ControlPlane =>
  describeCluster({ ...savedOptionsOf(controlPlane), ...changes });

export function describeWorker(options: SavedJoinOptions): Worker {
  const { dataDir, nodeName: node, labels, extraConfig = [] } = options;
  const nodes = workerNodes(options, options.hostRuntime);
  const [settings] = nodes.settings;
  const kubelet = {
    'bootstrap-kubeconfig': join(dataDir, identityFiles.bootstrap),
    'rotate-certificates': 'true',
    'rotate-server-certificates': 'true',
    'client-ca-file': join(dataDir, identityFiles.authority),
    'root-dir': join(dataDir, 'node'),
    ...settings.kubelet,
  };
  const processes = nodeProcesses({ ...settings, kubelet, node, suffix: '', dataDir, labels })
    .map((spec) => configure(withApiServers(spec, dataDir), passedSettings(options)))
    .map((spec) => configure(spec, extraConfig));
  return { hasControlPlane: false, options, place: localPlace, nodes, processes };
}
