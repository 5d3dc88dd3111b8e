/** Presents the route tables to nginx and HAProxy. */
import type { SecretCertificates } from './certificates.ts';
import type { ClusterRouting } from './cluster-routing.ts';
import type { GatewayRouting } from './gateway-routing.ts';
import type { Site } from './native/plan.ts';
import type { GatewayPort } from './plan/gateway/gateway-service.ts';
import type { Scheme } from './plan/model/route.ts';

interface Sources {
  readonly routing: ClusterRouting;
  readonly gateways: GatewayRouting;
  readonly certificates: SecretCertificates;
}

export function sharedSite(scheme: Scheme, { routing, gateways, certificates }: Sources): Site {
  const isEncrypted = scheme === 'https';
  return {
    name: scheme,
    isEncrypted,
    hostnames: () => [...routing.table.hostnames(), ...(gateways.sharedPort(isEncrypted)?.allHostnames() ?? [])],
    pathsOf: (host) => routing.pathsOf(host, isEncrypted),
    match: (request) => routing.match(request),
    certificateFor: (name) => certificates.fileOf(routing.secretFor(name)),
  };
}

export function gatewaySite(gateway: string, port: GatewayPort, { gateways, certificates }: Sources): Site {
  return {
    name: `gateway ${gateway} ${port.name}`,
    isEncrypted: port.isEncrypted,
    publicPort: port.port,
    hostnames: () => gateways.tableOf(gateway, port)?.allHostnames() ?? [],
    pathsOf: (host) => gateways.tableOf(gateway, port)?.pathsOf(host),
    match: (request) => gateways.tableOf(gateway, port)?.match(request),
    certificateFor: (name) => certificates.fileOf(gateways.ownSecretFor(gateway, port, name)),
  };
}
