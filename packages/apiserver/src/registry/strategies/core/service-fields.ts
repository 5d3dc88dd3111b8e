import { semanticDeepEqual, type Service } from '@naru/api';

type ServiceSpec = NonNullable<Service['spec']>;

export const needsClusterIp = ({ type }: ServiceSpec): boolean => type !== 'ExternalName';

export function needsNodePort({ type, allocateLoadBalancerNodePorts }: ServiceSpec): boolean {
  return type === 'NodePort' || (type === 'LoadBalancer' && allocateLoadBalancerNodePorts !== false);
}

/** Load balancers probe the health check node port to learn whether a node has local endpoints. */
export function needsHealthCheckNodePort({ type, externalTrafficPolicy }: ServiceSpec): boolean {
  return type === 'LoadBalancer' && externalTrafficPolicy === 'Local';
}

/**
 * On update, copies allocated fields that the client omitted from the stored Service. Also drops fields that the new Service type
 * does not use, if the client left them unchanged.
 */
export function keepAllocatedFields(spec: ServiceSpec, old: ServiceSpec): void {
  if (needsClusterIp(spec) && needsClusterIp(old)) {
    if ((spec.clusterIP ?? '') === '' && old.clusterIP !== undefined) spec.clusterIP = old.clusterIP;
    if ((spec.clusterIPs ?? []).length === 0 && old.clusterIPs !== undefined) spec.clusterIPs = old.clusterIPs;
  }
  normalizeClusterIps(spec, old);
  if (needsNodePort(spec) && needsNodePort(old)) keepNodePorts(spec, old);
  if (needsHealthCheckNodePort(old)) keepHealthCheckNodePort(spec, old);
  dropFieldsOfOldType(spec, old);
}

/** If an update changes `clusterIP` but not `clusterIPs`, applies the change to `clusterIPs` too. */
function normalizeClusterIps(spec: ServiceSpec, old: ServiceSpec): void {
  if (semanticDeepEqual(spec.clusterIP, old.clusterIP)) return;
  if (!semanticDeepEqual(spec.clusterIPs, old.clusterIPs)) return;
  const address = spec.clusterIP ?? '';
  if (address === '') delete spec.clusterIPs;
  else spec.clusterIPs = [address];
}

const portKey = ({ protocol, port }: NonNullable<ServiceSpec['ports']>[number]): string => `${protocol}/${port}`;

function keepNodePorts(spec: ServiceSpec, old: ServiceSpec): void {
  const oldPorts = Map.groupBy(old.ports ?? [], portKey);
  const used = new Set((spec.ports ?? []).map(({ nodePort }) => nodePort ?? 0));
  for (const port of spec.ports ?? []) {
    if ((port.nodePort ?? 0) !== 0) continue;
    const nodePort = oldPorts.get(portKey(port))?.[0]?.nodePort ?? 0;
    if (nodePort !== 0 && !used.has(nodePort)) port.nodePort = nodePort;
  }
}

function keepHealthCheckNodePort(spec: ServiceSpec, { healthCheckNodePort: port }: ServiceSpec): void {
  if (port === undefined) return;
  if (!needsHealthCheckNodePort(spec)) {
    if (spec.healthCheckNodePort === port) delete spec.healthCheckNodePort;
  } else if ((spec.healthCheckNodePort ?? 0) === 0) spec.healthCheckNodePort = port;
}

function dropFieldsOfOldType(spec: ServiceSpec, old: ServiceSpec): void {
  if (spec.type === old.type) return;
  if (needsClusterIp(old) && !needsClusterIp(spec)) {
    for (const field of ['clusterIP', 'clusterIPs', 'ipFamilies', 'ipFamilyPolicy'] as const)
      if (semanticDeepEqual(spec[field], old[field])) delete spec[field];
  }
  if (needsNodePort(old) && !needsNodePort(spec)) {
    const oldPorts = Map.groupBy(old.ports ?? [], portKey);
    for (const port of spec.ports ?? []) {
      const before = oldPorts.get(portKey(port))?.find(({ name }) => name === port.name);
      if (before?.nodePort === port.nodePort) delete port.nodePort;
    }
  }
  const isExternal = spec.type === 'NodePort' || spec.type === 'LoadBalancer';
  if (!isExternal && (spec.externalIPs ?? []).length === 0 && spec.externalTrafficPolicy === old.externalTrafficPolicy)
    delete spec.externalTrafficPolicy;
  if (spec.type !== 'LoadBalancer') {
    for (const field of ['allocateLoadBalancerNodePorts', 'loadBalancerClass', 'healthCheckNodePort'] as const)
      if (spec[field] === old[field]) delete spec[field];
  }
  if (spec.type === 'ExternalName' && spec.internalTrafficPolicy === old.internalTrafficPolicy)
    delete spec.internalTrafficPolicy;
}
