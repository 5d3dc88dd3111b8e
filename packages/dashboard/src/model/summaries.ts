/** The few fields of each object that the page draws. */
import {
  allContainers,
  amountsOf,
  controllerOf,
  isConditionTrue,
  namespaceOf,
  podRequests,
  wellKnownAnnotations,
  wellKnownLabels,
  type Amounts as Quantities,
  type DaemonSet,
  type Deployment,
  type EndpointSlice,
  type Ingress,
  type KubeObject,
  type Node,
  type Pod,
  type ResourceList,
  type Service,
  type Stored,
} from '@naru/api';
import type { Amounts, EndpointSliceSummary, Summary, WorkloadSummary } from '../protocol.ts';
import { podStateOf } from './pod-progress.ts';

export const revisionOf = ({ metadata }: KubeObject): number =>
  Number(metadata.annotations?.[wellKnownAnnotations.deploymentRevision]) || 0;

function cpuAndMemory(quantities: Quantities): Amounts {
  return { milliCpu: quantities.get('cpu')?.milliValue() ?? 0, memoryBytes: quantities.get('memory')?.value() ?? 0 };
}

export const amountsOfList = (list: ResourceList | undefined): Amounts => cpuAndMemory(amountsOf(list));

export function endpointsOf({ endpoints }: EndpointSlice): EndpointSliceSummary['endpoints'] {
  return (endpoints ?? []).map(({ addresses, conditions, targetRef }) => ({
    address: addresses[0] ?? '',
    ready: conditions?.ready !== false,
    ...(targetRef?.uid === undefined ? {} : { podUid: targetRef.uid }),
  }));
}

function replicasOf(object: KubeObject): Pick<WorkloadSummary, 'desired' | 'ready' | 'updated'> {
  if (object.kind === 'DaemonSet') {
    const {
      desiredNumberScheduled = 0,
      numberReady = 0,
      updatedNumberScheduled = 0,
    } = (object as DaemonSet).status ?? {};
    return { desired: desiredNumberScheduled, ready: numberReady, updated: updatedNumberScheduled };
  }
  const { spec, status } = object as Deployment;
  return { desired: spec?.replicas ?? 1, ready: status?.readyReplicas ?? 0, updated: status?.updatedReplicas ?? 0 };
}

/** Clients reach a headless Service by its DNS name, and at the ports of its pods. */
function accessOf({ metadata, spec }: Service): { readonly type: string; readonly addresses: readonly string[] } {
  const { type = 'ClusterIP', clusterIP = '', externalName, ports = [] } = spec ?? {};
  const isHeadless = clusterIP === 'None';
  const host = isHeadless ? `${metadata.name}.${metadata.namespace}` : (externalName ?? clusterIP);
  const addresses = ports.map(({ port, targetPort = port, nodePort }) => {
    const address = `${host.includes(':') ? `[${host}]` : host}:${isHeadless ? targetPort : port}`;
    return nodePort === undefined ? address : `${address} (NodePort ${nodePort})`;
  });
  return { type: isHeadless ? 'Headless' : type, addresses: ports.length === 0 ? [host] : [...new Set(addresses)] };
}

function routesOf({ spec }: Ingress) {
  const paths = (spec?.rules ?? []).flatMap(({ host = '*', http }) =>
    (http?.paths ?? []).map(({ path = '/', backend }) => ({ host, path, service: backend.service?.name ?? '' })),
  );
  const fallback = spec?.defaultBackend?.service?.name;
  return fallback === undefined ? paths : [...paths, { host: '*', path: '/', service: fallback }];
}

/** Undefined for a kind that the page does not draw. */
export function summarize(object: Stored): Summary | undefined {
  const { kind, metadata } = object;
  const owner = controllerOf(object)?.uid;
  const identity = {
    uid: metadata.uid,
    namespace: namespaceOf(object),
    name: metadata.name,
    createdMs: Date.parse(String(metadata.creationTimestamp)) || 0,
    ...(owner === undefined ? {} : { owner }),
  };
  switch (kind) {
    case 'Pod': {
      const pod = object as Pod;
      const requests = cpuAndMemory(podRequests(pod.spec));
      return { ...identity, kind, state: podStateOf(pod), node: pod.spec?.nodeName ?? '', requests };
    }
    case 'Node': {
      const { status } = object as Node;
      const ready = isConditionTrue(status?.conditions, 'Ready');
      const zone = metadata.labels?.[wellKnownLabels.zone] ?? '';
      return { ...identity, kind, ready, zone, allocatable: amountsOfList(status?.allocatable) };
    }
    case 'Deployment':
    case 'ReplicaSet':
    case 'StatefulSet':
    case 'DaemonSet': {
      const images = allContainers((object as Deployment).spec?.template.spec).map(({ image = '' }) => image);
      return { ...identity, kind, ...replicasOf(object), revision: revisionOf(object), images };
    }
    case 'Service':
      return { ...identity, kind, ...accessOf(object) };
    case 'EndpointSlice': {
      const service = metadata.labels?.[wellKnownLabels.serviceName] ?? '';
      return { ...identity, kind, service, endpoints: endpointsOf(object as EndpointSlice) };
    }
    case 'Ingress':
      return { ...identity, kind, routes: routesOf(object) };
    default:
      return undefined;
  }
}
