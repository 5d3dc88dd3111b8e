/** The few fields of each object that the page draws. */
import {
  allContainers,
  amountsOf,
  controllerOf,
  isConditionTrue,
  isTerminalPhase,
  namespaceOf,
  podRequests,
  summarizePodStatus,
  wellKnownAnnotations,
  wellKnownLabels,
  type Amounts as Quantities,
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
import type { Amounts, EndpointSliceSummary, Summary } from '../protocol.ts';
import { routesOf, type ServiceLookup } from './ingress-routes.ts';
import { shorten } from './object-diff.ts';
import { podStateOf } from './pod-progress.ts';
import { rolloutOf } from './rollout.ts';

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

/** Undefined for a kind that the page does not draw. */
export function summarize(object: Stored, lookup: ServiceLookup): Summary | undefined {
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
      const { ready, total, reason } = summarizePodStatus(pod);
      return {
        ...identity,
        kind,
        state: podStateOf(pod),
        readyContainers: `${ready}/${total}`,
        status: shorten(reason),
        node: pod.spec?.nodeName ?? '',
        requests: cpuAndMemory(podRequests(isTerminalPhase(pod.status?.phase) ? undefined : pod.spec)),
      };
    }
    case 'Node': {
      const { spec, status } = object as Node;
      const ready = isConditionTrue(status?.conditions, 'Ready');
      const zone = metadata.labels?.[wellKnownLabels.zone] ?? '';
      const cordoned = spec?.unschedulable === true;
      return { ...identity, kind, ready, cordoned, zone, allocatable: amountsOfList(status?.allocatable) };
    }
    case 'Deployment':
    case 'ReplicaSet':
    case 'StatefulSet':
    case 'DaemonSet': {
      const images = allContainers((object as Deployment).spec?.template.spec).map(({ image = '' }) => image);
      return { ...identity, kind, ...rolloutOf(object), revision: revisionOf(object), images };
    }
    case 'Service':
      return { ...identity, kind, ...accessOf(object) };
    case 'EndpointSlice': {
      const service = metadata.labels?.[wellKnownLabels.serviceName] ?? '';
      return { ...identity, kind, service, endpoints: endpointsOf(object as EndpointSlice) };
    }
    case 'Ingress': {
      const hasAddress = ((object as Ingress).status?.loadBalancer?.ingress ?? []).length > 0;
      return { ...identity, kind, hasAddress, routes: routesOf(object, lookup) };
    }
    default:
      return undefined;
  }
}
