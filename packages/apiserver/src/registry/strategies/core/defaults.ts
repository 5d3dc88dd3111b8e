/** Defaults of Services and other core kinds that contain no pod spec; upstream's pkg/apis/core/v1/defaults.go. */
import {
  setVolumeSourceDefaults,
  type Endpoints,
  type Namespace,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Secret,
  type Service,
  type UnstructuredObject,
} from '@naru/api';

type Resources = Record<string, string>;

const DEFAULT_CLIENT_IP_TIMEOUT_SECONDS = 10_800;

export function setServiceDefaults(service: Service): void {
  const spec = (service.spec ??= {});
  spec.sessionAffinity ||= 'None';
  if (spec.sessionAffinity === 'None') delete spec.sessionAffinityConfig;
  else if (spec.sessionAffinity === 'ClientIP') {
    spec.sessionAffinityConfig ??= {};
    spec.sessionAffinityConfig.clientIP ??= {};
    spec.sessionAffinityConfig.clientIP.timeoutSeconds ??= DEFAULT_CLIENT_IP_TIMEOUT_SECONDS;
  }
  spec.type ||= 'ClusterIP';
  for (const port of spec.ports ?? []) {
    port.protocol ||= 'TCP';
    if (port.targetPort === undefined || port.targetPort === 0 || port.targetPort === '') port.targetPort = port.port;
  }
  const isExternal =
    spec.type === 'NodePort' ||
    spec.type === 'LoadBalancer' ||
    (spec.type === 'ClusterIP' && (spec.externalIPs ?? []).length > 0);
  if (isExternal) spec.externalTrafficPolicy ||= 'Cluster';
  if (spec.type !== 'ExternalName') spec.internalTrafficPolicy ??= 'Cluster';
  if (spec.type !== 'LoadBalancer') return;
  spec.allocateLoadBalancerNodePorts ??= true;
  for (const ingress of service.status?.loadBalancer?.ingress ?? [])
    if ((ingress.ip ?? '') !== '') ingress.ipMode ??= 'VIP';
}

export function setEndpointsDefaults(object: Endpoints): void {
  for (const subset of object.subsets ?? []) for (const port of subset.ports ?? []) port.protocol ||= 'TCP';
}

export function setEndpointSliceDefaults(object: UnstructuredObject): void {
  for (const endpoint of (object['endpoints'] ?? []) as { conditions?: object }[]) endpoint.conditions ??= {};
  for (const port of (object['ports'] ?? []) as { name?: string; protocol?: string }[]) {
    port.name ??= '';
    port.protocol ??= 'TCP';
  }
}

export function setNamespaceDefaults(namespace: Namespace): void {
  const { metadata } = namespace;
  (namespace.status ??= {}).phase ||= 'Active';
  // This label lets selectors match a namespace by name.
  const name = metadata.name ?? '';
  if (name !== '') metadata.labels = { ...metadata.labels, 'kubernetes.io/metadata.name': name };
}

/** The `status.nodeInfo` fields, which are empty strings until the kubelet reports them. */
const unknownNode = {
  machineID: '',
  systemUUID: '',
  bootID: '',
  kernelVersion: '',
  osImage: '',
  containerRuntimeVersion: '',
  kubeletVersion: '',
  kubeProxyVersion: '',
  operatingSystem: '',
  architecture: '',
};

export function setNodeDefaults(object: Node): void {
  const status = (object.status ??= {});
  status.daemonEndpoints ??= {};
  status.daemonEndpoints.kubeletEndpoint ??= { Port: 0 };
  status.nodeInfo = { ...unknownNode, ...status.nodeInfo };
  if (status.allocatable === undefined && status.capacity !== undefined) status.allocatable = { ...status.capacity };
}

export function setSecretDefaults(secret: Secret): void {
  secret.type ||= 'Opaque';
  // `stringData` is write-only: it is merged into `data`, overwriting existing keys.
  if (secret.stringData === undefined) return;
  const data: Record<string, string> = { ...secret.data };
  for (const [key, value] of Object.entries(secret.stringData)) data[key] = Buffer.from(value).toString('base64');
  secret.data = data;
  delete secret.stringData;
}

export function setPersistentVolumeDefaults(volume: PersistentVolume): void {
  const spec = (volume.spec ??= {});
  (volume.status ??= {}).phase ||= 'Pending';
  spec.persistentVolumeReclaimPolicy ||= 'Retain';
  spec.volumeMode ??= 'Filesystem';
  setVolumeSourceDefaults(spec);
}

export function setPersistentVolumeClaimDefaults(object: object): void {
  const claim = object as PersistentVolumeClaim;
  const [spec, status] = [(claim.spec ??= {}), (claim.status ??= {})];
  spec.volumeMode ??= 'Filesystem';
  status.phase ||= 'Pending';
}

export function setLimitRangeDefaults(object: UnstructuredObject): void {
  const spec = object['spec'] as
    | {
        limits?: {
          type: string;
          max?: Resources;
          default?: Resources;
          defaultRequest?: Resources;
          min?: Resources;
        }[];
      }
    | undefined;
  for (const limit of spec?.limits ?? []) {
    if (limit.type !== 'Container') continue;
    if (limit.max !== undefined) limit.default = { ...limit.max, ...limit.default };
    const request = { ...limit.min, ...limit.default, ...limit.defaultRequest };
    if (Object.keys(request).length > 0) limit.defaultRequest = request;
  }
}
